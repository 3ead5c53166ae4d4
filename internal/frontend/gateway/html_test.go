package gateway

import (
	"strings"
	"testing"

	"github.com/ipfs/go-cid"
)

func TestPageWithoutACharsetIsSentAsUTF8(t *testing.T) {
	for page, isUTF8 := range map[string]bool{
		"<p>Grüße":                               true,
		"<p>Gr\xfc\xdfe":                         false,
		strings.Repeat("<p>", 20_000) + "\xfc":   false,
		"<META CHARSET=iso-8859-2><p>Dzie&#324;": false,
	} {
		for _, name := range []string{"index.html", "index.htm"} {
			s := newSite(t)
			link, _, _ := s.shareAlbum(map[string]cid.Cid{name: s.file(page)})
			for _, below := range []string{"/", "/" + name} {
				w := s.expect(member, strings.TrimSuffix(link.Path, "/")+below, 200, "")
				if got := w.Header().Get("Content-Type"); w.Body.String() != page || (got == "text/html; charset=utf-8") != isUTF8 {
					t.Errorf("%s of %s: %.20q is sent as %q, with the type %s", below, name, page, w.Body, got)
				}
			}
		}
	}
}
