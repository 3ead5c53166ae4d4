//go:build secondtier

package peers_test

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

// expectFound compares the results of a search with lines such as "Photos/a.jpg 1-2", in any order.
func expectFound(t *testing.T, c *restclient.Client, q items.FindQuery, want ...string) {
	t.Helper()
	lacking := map[string]bool{}
	for _, line := range want {
		lacking[line] = true
	}
	for f, err := range c.Stream(t.Context(), items.FindFiles, q) {
		daemontest.NoError(t, err)
		line := f.Path() + " " + f.VersionRanges()
		if f.File == nil {
			line += " unread"
		}
		if !lacking[line] {
			t.Errorf("%+v finds %q", q, line)
		}
		delete(lacking, line)
	}
	if len(lacking) > 0 {
		t.Errorf("%+v does not find %v", q, lacking)
	}
}

func TestFindAndDiffWithoutACopyWhileAFriendIsOff(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 0, nil)
		r.World.SimulatedDAG = nil
		asker, holder, friend := r.Join(nil), r.Join(nil), r.Join(nil)
		first := addAlbum(t, "Photos", daemontest.NamedFiles("1.jpg", "2.jpg"), holder)
		second := addTo(t, holder, first, "", "3.jpg")
		other := addAlbum(t, "Letters", daemontest.NamedFiles("4.jpg"), friend)
		awaitVersions(t, asker, first, 2)
		awaitVersions(t, asker, other, 1)
		time.Sleep(time.Minute)
		expectFound(t, asker.Client, items.FindQuery{Pattern: "JPG"}, "Photos/1.jpg 2", "Photos/2.jpg 2", "Photos/3.jpg 2", "Letters/4.jpg 1")

		r.End(friend)
		time.Sleep(time.Minute)
		began := time.Now()
		expectFound(t, asker.Client, items.FindQuery{Pattern: "[134].*", AllVersions: true}, "Photos/1.jpg 1-2", "Photos/3.jpg 2", "Letters 1 unread")
		if took := time.Since(began); took > 5*time.Second {
			t.Errorf("the search has waited for %v", took)
		}

		diff := daemontest.Must(asker.Call(t.Context(), items.DiffVersions, items.DiffQuery{FileQuery: items.FileQuery{CID: second}}))
		if diff.Counts != (pinset.FileChanges{Added: 1}) || diff.Files[0].File.Name != "3.jpg" {
			t.Errorf("diff = %+v, want that 3.jpg was added", diff)
		}
	})
}

func TestBoundTokenFindsOnlyItsOwnersFiles(t *testing.T) {
	t.Parallel()
	r := daemontest.NewOverTCP(t, 0, nil)
	r.World.SimulatedDAG = nil
	p := r.Join(map[string]string{"api.listen": "127.0.0.1:0"})
	private := addAlbum(t, "Private", daemontest.NamedFiles("diary.txt"), p)
	newer := addTo(t, p, private, "", "more.txt")
	var own cid.Cid
	upload := files.NewMapDirectory(map[string]files.Node{"site": daemontest.NamedFiles("index.txt")})
	for added, err := range p.Daemon.Cluster().Add(t.Context(), upload, pinset.AddOptions{}, pinset.Pin{Name: "site", Owner: "app"}) {
		daemontest.NoError(t, err)
		own = added.CID
	}

	// The socket would give full access, whatever the token.
	base, _, _ := strings.Cut(daemontest.Must(p.LoginLinks(t.Context()))[0], "/web/")
	app := restclient.New(base, daemontest.Must(p.AddToken(t.Context(), api.Token{Note: "app", Scopes: []string{"read"}, Owner: "app"}, "")).Text)
	expectFound(t, app, items.FindQuery{Pattern: "txt", AllVersions: true}, "site/index.txt 1")
	for _, q := range []items.FindQuery{{Pattern: "txt", Item: private.String()}, {Pattern: "txt", Owner: new("")}} {
		for f, err := range app.Stream(t.Context(), items.FindFiles, q) {
			if err == nil {
				t.Errorf("%+v finds %s", q, f.Path())
			}
		}
	}

	for _, to := range []cid.Cid{newer, own} {
		_, err := app.Call(t.Context(), items.DiffVersions, items.DiffQuery{FileQuery: items.FileQuery{CID: to}, From: private.String()})
		if pinset.KindOf(err) != pinset.KindNotFound || !regexp.MustCompile(" (is|has) no").MatchString(err.Error()) {
			t.Errorf("comparing with the item of another owner: %v", err)
		}
	}
}
