//go:build secondtier

package commands

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

func TestAnotherUserOfTheComputerIsAStranger(t *testing.T) {
	tiertest.Root(t, "to send requests as another user")
	tiertest.Program(t, "curl")
	t.Parallel()

	for _, row := range []struct {
		anonymous  string // the setting, or "" for its default
		proxyReads bool
	}{{"", false}, {"read,same-user", false}, {"add,files,gc,pin,read", true}} {
		proxy := "127.0.0.1:" + testnettest.FreePort(t)
		gateway := "127.0.0.1:" + testnettest.FreePort(t)
		settings := map[string]string{"proxy.listen": proxy, "gateway.listen": gateway}
		if row.anonymous != "" {
			settings["proxy.anonymous"] = row.anonymous
		}
		alice := testnettest.StartPeerWith(t, settings)

		diary := filepath.Join(t.TempDir(), "diary")
		if err := os.WriteFile(diary, []byte("dear diary"), 0o600); err != nil {
			t.Fatal(err)
		}
		root := alice.Output("add", "-Q", diary)
		root = strings.TrimSpace(root)

		expect := func(uid uint32, method, url string, want bool) {
			t.Helper()
			curl := exec.CommandContext(t.Context(), "curl", "--disable", "--silent", "--noproxy", "*", "--request", method, url)
			curl.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uid, Gid: uid}}
			if out, err := curl.Output(); err != nil || (string(out) == "dear diary") != want {
				t.Errorf("proxy.anonymous %q, user %d, %s: %q, %v; want the diary: %t", row.anonymous, uid, url, out, err, want)
			}
		}
		const owner, nobody = 0, 65534
		expect(owner, "POST", proxy+"/api/v0/cat?arg="+root, true)
		expect(owner, "GET", gateway+"/ipfs/"+root, true)
		expect(nobody, "POST", proxy+"/api/v0/cat?arg="+root, row.proxyReads)
		expect(nobody, "GET", gateway+"/ipfs/"+root, false)
	}
}
