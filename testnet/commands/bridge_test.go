package commands

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

// post sends a request to Kubo's RPC API, and returns the status and the body of the
// response.
func post(t *testing.T, base, path string, header ...string) (int, string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, base+"/api/v0/"+path, nil)
	if err != nil {
		t.Fatal(err)
	}

	for _, h := range header {
		name, value, _ := strings.Cut(h, ": ")
		r.Header.Set(name, value)
	}

	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()

	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(body)
}

// TestBridge checks that clients of Kubo can use another member's IPFS API through a
// bridge. They may do what that member's token for this peer allows, until the token is
// revoked.
func TestBridge(t *testing.T) {
	t.Parallel()
	alice := testnettest.StartPeer(t, "alice", "")
	_, invite, _ := alice.Run("invite", "--json")
	var inv struct{ Invite string }
	if err := json.Unmarshal([]byte(invite), &inv); err != nil || inv.Invite == "" {
		t.Fatalf("%v: %s", err, invite)
	}

	bob := testnettest.StartPeer(t, "bob", inv.Invite)
	kubotest.Eventually(t, testnettest.Patience, "both are members, and connected", func() error {
		if _, _, errs := bob.Run("bridge", "alice", "--listen", "192.0.2.1:1"); !strings.Contains(errs, "192.0.2.1") {
			return fmt.Errorf("%s", errs)
		}
		if _, out, _ := alice.Run("peers", "--json"); !strings.Contains(out, "\"bob\"") {
			return fmt.Errorf("%s", out)
		}
		return nil
	})

	for _, tc := range []struct {
		args string
		code int
		says string
	}{
		{"bridge", 2, "usage: pinfold --dir " + bob.Dir + " bridge NAME"}, {"bridge nobody", 3, "nobody"}, {"bridge alice --listen 0.0.0.0:0", 5, "with your permissions"},
		{"bridge alice --listen here", 2, "want an address"},
	} {
		if code, _, errs := bob.Run(strings.Fields(tc.args)...); code != tc.code || !strings.Contains(errs, tc.says) {
			t.Errorf("%s: %d %s", tc.args, code, errs)
		}
	}

	ctx, stop := context.WithCancel(t.Context())
	in, out := io.Pipe()
	var errs bytes.Buffer
	ended := make(chan int, 1)
	go func() { ended <- bob.RunInto(ctx, out, &errs, "bridge", "alice", "--listen", "127.0.0.1:0", "--json") }()
	said, err := bufio.NewReader(in).ReadString('\n')
	var where struct{ Listen, Peer string }
	if err != nil || json.Unmarshal([]byte(said), &where) != nil || where.Listen == "" {
		t.Fatalf("%v: %s", err, said)
	}

	base := "http://" + where.Listen
	if code, body := post(t, base, "id"); code != 401 || !strings.Contains(body, "token add NOTE --peer") {
		t.Errorf("a key of which nothing was said: %d %s", code, body)
	}
	if code, out, errs := alice.Run("token", "add", "bob's key", "--peer", "bob", "--scope", "read"); code != 0 || strings.Contains(out, "pinfold-token") {
		t.Fatalf("%d %s %s", code, out, errs)
	}

	code, body := post(t, base, "id")
	if code != 200 || !strings.Contains(body, `"Peers":2`) {
		t.Errorf("with scope read: %d %s", code, body)
	}

	const nothing = "bafkreihdwdcefgh4dqkjv67uzcmw7ojee6xedzdetojuzjevtenxquvyku" // CID of the empty raw block
	for path, says := range map[string]string{"pin/add?arg=" + nothing: "bob's key has read", "shutdown": "not available", "config/show": "not available", "repo/gc": "scope gc"} {
		if code, body := post(t, base, path); code != 403 || !strings.Contains(body, says) {
			t.Errorf("%s: %d %s", path, code, body)
		}
	}

	for _, h := range []string{"Origin: http://localhost", "Origin: https://evil.example", "Referer: https://evil.example/x", "User-Agent: Mozilla/5.0"} {
		if code, body := post(t, base, "id", h); code != 403 {
			t.Errorf("%s: %d %s", h, code, body)
		}
	}

	_, list, _ := alice.Run("token", "ls", "--json")
	for line := range strings.Lines(list) {
		var tok struct{ ID, Peer string }
		if err := json.Unmarshal([]byte(line), &tok); err != nil {
			t.Fatal(err)
		}
		if tok.Peer != "" {
			alice.Run("token", "rm", tok.ID)
		}
	}

	if code, body := post(t, base, "id"); code != 401 {
		t.Errorf("after it was taken back: %d %s", code, body)
	}
	stop()
	if code := <-ended; code != 0 && code != 130 {
		t.Errorf("the bridge ends with %d: %s", code, errs.String())
	}
	if code, body := post(t, base, "id"); code != 0 {
		t.Errorf("it is still there: %d %s", code, body)
	}
}

// TestKuboCommandsThroughABridge runs the real ipfs program through a bridge. The program
// uses another member's IPFS API with the permissions of this peer.
func TestKuboCommandsThroughABridge(t *testing.T) {
	t.Parallel()
	bin := kubotest.Binary(t)
	alice := testnettest.StartPeer(t, "alice", "")
	_, invite, _ := alice.Run("invite", "--json")
	var inv struct{ Invite string }
	if err := json.Unmarshal([]byte(invite), &inv); err != nil {
		t.Fatalf("%v: %s", err, invite)
	}

	bob := testnettest.StartPeer(t, "bob", inv.Invite)
	kubotest.Eventually(t, testnettest.Patience, "alice knows bob", func() error {
		if code, _, errs := alice.Run("token", "add", "bob's key", "--peer", "bob", "--scope", "read", "--scope", "add", "--scope", "pin"); code != 0 {
			return fmt.Errorf("%s", errs)
		}
		return nil
	})

	ctx, stop := context.WithCancel(t.Context())
	in, out := io.Pipe()
	ended := make(chan int, 1)
	var where struct{ Listen string }
	kubotest.Eventually(t, testnettest.Patience, "the bridge stands", func() error {
		var errs bytes.Buffer
		go func() {
			ended <- bob.RunInto(ctx, out, &errs, "bridge", "alice", "--listen", "127.0.0.1:0", "--json")
		}()
		said := make(chan string, 1)
		go func() {
			line, _ := bufio.NewReader(in).ReadString('\n')
			said <- line
		}()
		select {
		case line := <-said:
			return json.Unmarshal([]byte(line), &where)
		case <-ended:
			in, out = io.Pipe()
			return fmt.Errorf("%s", errs.String())
		}
	})

	dir := t.TempDir()
	text := strings.Repeat("over a bridge ", 100000)
	if err := os.WriteFile(filepath.Join(dir, "f"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}

	_, port, _ := strings.Cut(where.Listen, ":")
	ipfs := func(args ...string) (string, int) {
		ctx, cancel := context.WithTimeout(t.Context(), testnettest.Patience)
		defer cancel()
		cmd := exec.CommandContext(ctx, bin, append([]string{"--api", "/ip4/127.0.0.1/tcp/" + port}, args...)...)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "IPFS_PATH="+filepath.Join(dir, "none"), "IPFS_TELEMETRY=off")
		raw, err := cmd.CombinedOutput()
		if err != nil && cmd.ProcessState == nil {
			t.Fatal(err)
		}
		return string(raw), cmd.ProcessState.ExitCode()
	}

	added, code := ipfs("add", "-Q", "f")
	root := strings.TrimSpace(added)
	if code != 0 {
		t.Fatalf("add: %d %s", code, added)
	}

	for _, tc := range []struct {
		args string
		code int
		says string
	}{
		{"cat " + root, 0, text}, {"pin add " + root, 0, "pinned " + root + " recursively"}, {"refs local", 0, "bafkrei"}, {"dag export " + root, 0, text[:1000]}, {"log ls", 0, "bitswap"},
		{"id", 0, "pinfold/"}, {"repo stat", 0, "NumObjects"}, {"dag get " + root, 0, "Links"}, {"block stat " + root, 0, root},
		{"pin ls --type=recursive", 0, root}, {"pin rm " + root, 0, "unpinned " + root}, {"pin ls --type=recursive", 0, ""}, {"pin rm " + root, 1, "not pinned"},
		{"repo gc", 1, "needs scope gc, but bob's key has"}, {"config show", 1, "run Kubo next to pinfold"}, {"shutdown", 1, "not available"}, {"key list", 1, "not available"},
	} {
		if got, code := ipfs(strings.Fields(tc.args)...); code != tc.code || !strings.Contains(got, tc.says) {
			t.Errorf("ipfs %s: %d %.300s", tc.args, code, got)
		}
	}

	stop()
	<-ended
}
