//go:build secondtier

package clients

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/gofrs/flock"

	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
)

// rpcClient is Kubo's JavaScript client.
const rpcClient = "kubo-rpc-client@7.1.0"

// install installs the client into the cache. It skips the test if node or npm is
// missing.
func install(t *testing.T) (dir string) {
	t.Helper()
	tiertest.Program(t, "node")
	tiertest.Program(t, "npm")

	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}

	dir = filepath.Join(cache, "pinfold-test", strings.ReplaceAll(rpcClient, "@", "-"))
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}

	lock := flock.New(filepath.Join(dir, "lock"))
	if err := lock.Lock(); err != nil {
		t.Fatal(err)
	}
	defer lock.Unlock()

	if _, err := os.Stat(filepath.Join(dir, "installed")); err == nil {
		return dir
	}
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()

	cmd := exec.CommandContext(ctx, "npm", "install", "--no-audit", "--no-fund", "--silent", "--ignore-scripts", "--cache", t.TempDir(), rpcClient)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Skipf("npm install %s: %v\n%s", rpcClient, err, out)
	}
	if err := os.WriteFile(filepath.Join(dir, "installed"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	return dir
}

// script returns a function that runs a script in testdata with the client, and returns its lines.
func script(t *testing.T, name string) func(args ...string) []string {
	dir := install(t)
	path := filepath.Join(dir, name) // beside the library, where node looks for it
	text, err := os.ReadFile(filepath.Join("testdata", name))
	if err == nil {
		err = os.WriteFile(path, text, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}

	return func(args ...string) []string {
		ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
		defer cancel()
		cmd := exec.CommandContext(ctx, "node", append([]string{path}, args...)...)
		cmd.Dir = dir
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("the JavaScript client fails: %v\n%s", err, out)
		}
		return strings.Split(strings.TrimSpace(string(out)), "\n")
	}
}

func TestKuboRPCClientUploadsANestedSite(t *testing.T) {
	run := script(t, "site.mjs")
	site := t.TempDir()
	content := fstest.MapFS{}
	for _, name := range []string{"index.html", "css/a.css", "css/fonts/a.woff", "img/1.png", "img/2020/2.png", "img/2020/may/3.png"} {
		content[name] = &fstest.MapFile{Data: []byte(name)}
	}
	if err := os.CopyFS(site, content); err != nil {
		t.Fatal(err)
	}

	want := run(urlOf(t, kubotest.Start(t)), site)[0]
	for kind, p := range map[string]*peer{"embedded": startPeer(t, nil), "Kubo": startPeer(t, kubotest.Start(t))} {
		if got := run(p.api, site)[0]; got != want {
			t.Errorf("on %s, the CID is %s, want %s", kind, got, want)
		}
		p.must("pin", "ls", want)
	}
}

// Node takes a broken connection for the end of a response that has said "Connection: close".
func TestKuboRPCClientThrowsIfAnUploadBreaksOff(t *testing.T) {
	run := script(t, "broken.mjs")
	p := startPeer(t, nil, "give=5MB")

	ends := run(p.api)
	for i, end := range ends {
		if !strings.HasPrefix(end, "throws") {
			t.Errorf("upload %d %s, want an exception", i, end)
		}
	}
	if ends[0] == "throws after 0 results" {
		t.Error("the first upload fails before its response begins, so it shows nothing")
	}
}

// The JavaScript client gets the same results from Kubo and from the proxy.
func TestKuboRPCClient(t *testing.T) {
	run := script(t, "calls.mjs")
	ref := kubotest.Start(t)
	ask(t, urlOf(t, ref), request{path: "pin/rm?arg=" + emptied}) // a new repository pins it
	want, got := run(urlOf(t, ref)), run(startPeer(t, kubotest.Start(t)).api)
	if len(want) < 25 || len(want) != len(got) {
		t.Fatalf("%d calls at Kubo, %d at the proxy, want at least 25", len(want), len(got))
	}

	failed := 0
	for i := range want {
		if want[i] != got[i] {
			t.Errorf("Kubo:  %s\nproxy: %s", cut(want[i]), cut(got[i]))
		}
		if strings.Contains(want[i], `"error"`) {
			failed++
		}
	}

	if failed > 3 {
		t.Errorf("%d of %d calls fail at Kubo: they show nothing", failed, len(want))
	}
}
