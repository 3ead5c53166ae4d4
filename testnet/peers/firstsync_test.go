//go:build secondtier

package peers_test

import (
	"encoding/json"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cli"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
)

const waitsForPinset = "not available until this computer has downloaded it"

// typeAt runs a command in a peer's directory. It returns both outputs, with single spaces.
func typeAt(t *testing.T, p *daemontest.Peer, args ...string) (said string, code int) {
	var out strings.Builder
	code = cli.Run(t.Context(), append([]string{"pinfold", "--dir", string(p.Dir)}, args...), cli.Streams{In: strings.NewReader(""), Out: &out, Err: &out})
	return strings.Join(strings.Fields(out.String()), " "), code
}

func stateDirOf(p *daemontest.Peer) string {
	return daemontest.Must(filepath.Glob(filepath.Join(string(p.Dir), "clusters", "*", "state")))[0]
}

// withoutPinset has the paths that say nothing about pins, or say themselves that they are not current.
var withoutPinset = regexp.MustCompile(`^/(agreement|capacity|clusters|computer|config|data|disk|events|health|history|id|invites|links|` +
	`metrics|monitor|network|new-computers|newcomers|node|opening|overview|peers|policy|progress|queue|replacement|steward|tokens|tree|version|volunteer|` +
	`cluster|state/(about|fetch|published))(/|$)|^/state$`)

func TestPeerWithoutThePinsetDoesNotAnswerForIt(t *testing.T) {
	tiertest.Second(t, "two peers restart in real time")
	t.Parallel()
	r := daemontest.NewOverTCP(t, 1, nil)
	alice := r.Peers[0]
	bob := r.Prepare(map[string]string{"api.listen": "127.0.0.1:0", "gateway.listen": "127.0.0.1:0"})
	bob.Node, bob.HasProxy = daemontest.EmbeddedNode{Node: r.World.Node()}, true
	r.Add(bob, "")
	item := bob.AddNamed(t, "diary", "Dear diary").String()
	r.AwaitPins(1)
	token := daemontest.Must(bob.AddToken(t.Context(), api.Token{Scopes: []string{"admin"}}, "")).Text
	r.End(bob)
	r.End(alice)
	daemontest.NoError(t, os.RemoveAll(stateDirOf(bob)))

	expectRefusal := func(args ...string) {
		t.Helper()
		if said, code := typeAt(t, bob, args...); code != 7 || !strings.Contains(said, waitsForPinset) {
			t.Errorf("%s: exit code %d, want 7: %s", args, code, said)
		}
	}
	r.Run(bob)
	r.End(bob) // neither a restart nor an export ends the wait
	expectRefusal("state", "export")

	o := bob.Options()
	o.Gateway = daemontest.Must(net.Listen("tcp", "127.0.0.1:0"))
	bob.Runs(daemontest.Must(daemon.New(t.Context(), o)))
	for _, command := range []string{"state export", "pin ls", "ls", "status diary", "status " + item, "pin rm " + item, "cat diary", "trash ls", "get --all -o " + t.TempDir()} {
		expectRefusal(strings.Fields(command)...)
	}
	for command, want := range map[string]string{"status": "", "health --alive": "", "peers": "", "cat " + item: "Dear diary"} {
		if said, code := typeAt(t, bob, strings.Fields(command)...); code != 0 || !strings.Contains(said, want) {
			t.Errorf("%s: exit code %d, want 0: %s", command, code, said)
		}
	}
	if daemontest.Must(bob.Verdict(t.Context())).Ready {
		t.Error("the peer says that it is ready")
	}

	ask := func(c *http.Client, method, url string) (int, string) {
		req := daemontest.Must(http.NewRequestWithContext(t.Context(), method, url, nil))
		req.Header.Set("Authorization", "Bearer "+token)
		req.Header.Set("Depth", "1")
		req.Close = true
		resp := daemontest.Must(c.Do(req))
		defer resp.Body.Close()
		return resp.StatusCode, string(daemontest.Must(io.ReadAll(resp.Body)))
	}
	requests := []string{"GET /health?ready=true", "GET /psa/pins", "PROPFIND /dav/", "GET /dav/diary", "DELETE /pins/" + item}
	var described struct{ Paths map[string]map[string]any }
	daemontest.NoError(t, json.Unmarshal(daemontest.Must(os.ReadFile("../../docs/openapi.json")), &described))
	for path, methods := range described.Paths {
		if methods["get"] != nil && !withoutPinset.MatchString(path) {
			requests = append(requests, "GET "+regexp.MustCompile(`\{.*\}`).ReplaceAllString(path, item)+map[string]string{"/find": "?pattern=diary"}[path])
		}
	}
	for _, request := range requests {
		method, path, _ := strings.Cut(request, " ")
		if status, body := ask(bob.HTTP(), method, "http://localhost"+path); status != http.StatusServiceUnavailable || !strings.Contains(body, waitsForPinset) {
			t.Errorf("%s: %d %.100s; want 503, or the path in withoutPinset", request, status, body)
		}
	}
	for _, command := range []string{"pin/ls", "pin/ls?arg=" + item, "pin/rm?arg=" + item, "pin/verify"} {
		if status, body := ask(bob.Proxy(), "POST", "http://localhost/api/v0/"+command); status == http.StatusOK || !strings.Contains(body, waitsForPinset) {
			t.Errorf("proxy: %s: %d %s", command, status, body)
		}
	}
	for _, path := range []string{"/ipfs/" + item, "/latest/" + item, "/ipns/example.org"} {
		if status, body := ask(http.DefaultClient, "GET", "http://"+o.Gateway.Addr().String()+path); status != http.StatusServiceUnavailable {
			t.Errorf("gateway: %s: %d %s, want 503", path, status, body)
		}
	}

	browser := openLoginLink(t, daemontest.Must(bob.LoginLinks(t.Context()))[0], nil)
	for _, path := range []string{"/", "/web/welcome", "/web/members", "/web/computer"} {
		if resp, _ := browser.send(path, nil); resp.StatusCode != http.StatusOK {
			t.Errorf("page %s: %s", path, resp.Status)
		}
	}
	for _, path := range []string{"/web/items", "/web/items/" + item} {
		if resp, page := browser.send(path, nil); !strings.Contains(page, waitsForPinset) {
			t.Errorf("page %s: %s, and it does not say what it waits for", path, resp.Status)
		}
	}

	r.Run(alice)
	kubotest.Eventually(t, daemontest.Timeout, "bob has the pinset", func() error {
		_, _, err := bob.PinOf(t.Context(), daemontest.Must(cid.Decode(item)), "")
		return err
	})
	if status, body := ask(bob.HTTP(), "GET", "http://localhost/health?ready=true"); status != http.StatusOK {
		t.Errorf("after the sync: %d %s, want 200", status, body)
	}
	if said, code := typeAt(t, bob, "state", "export"); code != 0 || !strings.Contains(said, item) || strings.Contains(said, "warning") {
		t.Errorf("the export after the sync: exit code %d: %s", code, said)
	}
}

func TestExportOfARestoredStateWarns(t *testing.T) {
	tiertest.Second(t, "a peer restarts in real time")
	t.Parallel()
	r := daemontest.NewOverTCP(t, 2, nil)
	bob := r.Peers[1]
	item := bob.AddNamed(t, "diary", "Dear diary").String()
	r.End(bob)
	r.End(r.Peers[0])
	state := stateDirOf(bob)
	backup := filepath.Join(filepath.Dir(state), "backup")
	daemontest.NoError(t, os.Rename(state, backup))
	daemontest.NoError(t, os.CopyFS(state, os.DirFS(backup)))

	expectWarning := func(when string) {
		file := filepath.Join(t.TempDir(), "pins.jsonl")
		if said, code := typeAt(t, bob, "state", "export", file); code != 0 || !strings.Contains(said, "warning: the export can lack items") {
			t.Fatalf("%s: exit code %d: %s", when, code, said)
		}
		if !strings.Contains(string(daemontest.Must(os.ReadFile(file))), item) {
			t.Errorf("%s: the export lacks the item", when)
		}
	}
	expectWarning("stopped")
	r.Run(bob)
	expectWarning("running")
}

func TestImportNamesThePolicyOfTheExport(t *testing.T) {
	tiertest.Second(t, "two peers run in real time")
	t.Parallel()
	r := daemontest.NewOverTCP(t, 0, nil)
	foundIsolated(r, nil)
	r.SetPolicy("replication", "all")
	r.SetPolicy("trash", "30d")
	r.Peers[0].AddNamed(t, "diary", "Dear diary")
	for _, format := range []string{"--car=false", "--car"} {
		file := filepath.Join(t.TempDir(), "pins")
		if said, code := typeAt(t, r.Peers[0], "state", "export", format, file); code != 0 {
			t.Fatal(said)
		}

		fresh := daemontest.NewOverTCP(t, 1, nil).Peers[0]
		said, code := typeAt(t, fresh, "state", "import", file)
		if code != 0 || !strings.HasPrefix(said, "pinfold: warning: the export is from an isolated cluster") {
			t.Errorf("%s: exit code %d, want 0 and first a warning: %s", format, code, said)
		}
		if !strings.Contains(said, "replication: all in the export, 2..3 here") {
			t.Errorf("%s: the import does not say what differs: %s", format, said)
		}

		_, arguments, _ := strings.Cut(said, "policy set ")
		if again, _ := typeAt(t, fresh, "state", "import", file); !strings.HasSuffix(again, arguments) {
			t.Errorf("%s: the import has changed the policy: %s", format, again)
		}
		if said, code := typeAt(t, fresh, slices.Concat([]string{"policy", "set"}, strings.Fields(arguments))...); code != 0 {
			t.Errorf("%s: policy set %s: %s", format, arguments, said)
		}
		if said, _ := typeAt(t, fresh, "state", "import", file); strings.Contains(said, "policy set") {
			t.Errorf("%s: the command has not restored the policy: %s", format, said)
		}
	}
}
