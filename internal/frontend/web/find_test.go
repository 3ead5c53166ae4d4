package web_test

import (
	"strings"
	"testing"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/pinset"
)

func TestPagesListFoundAndChangedFiles(t *testing.T) {
	a, root := withAlbum(1)
	file := api.Link{Name: "2019/<b>.txt", Size: 5}
	a.found = []items.Found{
		{Item: "Papers", File: &file, Versions: []int{1, 2, 3, 7}, Pin: api.VersionRef{CID: root}},
		{Item: "Letters", Unread: "no copy is online", Versions: []int{1}},
	}
	a.diff = items.VersionDiff{From: 2, To: 4, Counts: pinset.FileChanges{Moved: 1}, Files: []items.FileChange{{Change: "moved", File: file, From: "<i>.txt"}}}

	get := getter(t, a)
	for address, texts := range map[string][]string{
		"/web/items?search=txt":           {"/web/find?search=txt", "Search inside items"},
		"/web/find?search=txt":            {"Papers/2019/&lt;b&gt;.txt", "version 1-3,7", root + "?file=2019", "searched in full: <bdi>Letters"},
		"/web/items/" + root + "/changes": {"Changes in version 4", "version 2: 1 file moved", "2019/&lt;b&gt;.txt", "moved from &lt;i&gt;.txt"},
	} {
		_, page := get(address)
		for _, want := range texts {
			if !strings.Contains(page, want) {
				t.Errorf("%s lacks %q", address, want)
			}
		}
	}
}
