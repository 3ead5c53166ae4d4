//go:build secondtier

package commands

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/pinfold/pinfold/testnet/testnettest"
)

func TestGatewayBehindNginx(t *testing.T) {
	t.Parallel()
	folder := filepath.Join(t.TempDir(), "holiday")
	if err := os.CopyFS(folder, fstest.MapFS{"beach/letter.txt": {Data: []byte("Dear all")}}); err != nil {
		t.Fatal(err)
	}

	b := newBrowser(t)
	for _, base := range []string{"", "/shared"} {
		gateway, https := testnettest.FreePort(t), testnettest.FreePort(t)
		startNginx(t, strings.NewReplacer("443", https, "8081", gateway, "location /", "location "+base+"/").Replace(recipe(t, "files.example.org")))
		public := "https://files.example.org:" + https + base
		p := testnettest.StartPeerWith(t, map[string]string{"gateway.listen": "127.0.0.1:" + gateway, "gateway.url": public})
		p.Expect(testnettest.Command{Args: "add -r " + folder}, testnettest.Command{Args: "pin add bafkqablimvwgy3y"})
		_, out, errs := p.Run("share", "holiday")
		link, _, _ := strings.Cut(out, "\n")
		if !strings.HasPrefix(link, public+"/share/") {
			t.Fatalf("pinfold share prints %s%s", out, errs)
		}

		b.open(strings.TrimSuffix(link, "/") + "/beach") // the gateway redirects to the path with a slash
		b.sees("letter.txt")
		b.check("links", `for (const a of document.links) if (a.hostname === location.hostname && !a.href.startsWith('`+public+`/share/')) return a.href`)
		b.check("open the file", `[...document.links].find(a => a.querySelector('bdi')?.innerText === 'letter.txt').click()`)
		b.sees("Dear all")
		b.open(public + "/ipfs/bafkqablimvwgy3y") // pinned, but not shared
		b.sees("does not serve that address")
	}
}
