//go:build secondtier

package commands

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/identity/identitytest"
	"github.com/pinfold/pinfold/internal/cli"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

// openTerminal opens a pseudo terminal. It returns the file that the program uses, and the
// one for its user.
func openTerminal(t *testing.T) (program, user *os.File) {
	t.Helper()
	user, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Skip("no pseudo terminals:", err)
	}

	t.Cleanup(func() { user.Close() })
	number, err := unix.IoctlGetInt(int(user.Fd()), unix.TIOCGPTN)
	if err == nil {
		err = unix.IoctlSetPointerInt(int(user.Fd()), unix.TIOCSPTLCK, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	if program, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|unix.O_NOCTTY, 0); err != nil {
		t.Fatal(err)
	}
	return program, user
}

// answer waits until the program has asked a question on the terminal, and types the answer.
// It returns what the program prints afterwards.
func answer(user *os.File, text string) io.Reader {
	r := bufio.NewReader(user)
	if _, err := r.ReadString(']'); err == nil {
		fmt.Fprintln(user, text)
	}
	return r
}

// If Kubo is installed but not running, `pinfold up` asks whether to use it.
func TestUpAsksWhetherToUseKubo(t *testing.T) {
	if c, err := net.Dial("tcp", "127.0.0.1:5001"); err == nil {
		c.Close()
		t.Skip("Kubo is running on this machine")
	}

	repo := t.TempDir()
	t.Setenv("HOME", t.TempDir())
	t.Setenv("IPFS_PATH", repo)
	if err := os.WriteFile(filepath.Join(repo, "config"), []byte("{}"), 0o600); err != nil {
		t.Fatal(err)
	}

	for _, tc := range []struct{ answer, node string }{{"y", "Kubo at"}, {"", "embedded IPFS node"}, {"n", "embedded IPFS node"}} {
		t.Run(fmt.Sprintf("answer %q", tc.answer), func(t *testing.T) {
			program, user := openTerminal(t)
			ctx, stop := context.WithCancel(t.Context())
			defer stop()

			done := make(chan int, 1)
			go func() {
				args := []string{"pinfold", "--dir", testnettest.NewDir(t), "up", "--name", "alice", "--cluster", "friends", "--give", "1GB"}
				for _, set := range []string{"network.listen=/ip4/127.0.0.1/tcp/0", "network.mdns=false", "network.bootstrap=", "network.port_map=false",
					"network.relay=false", "api.listen=", "gateway.listen=", "proxy.listen=", "ipfs.listen=/ip4/127.0.0.1/tcp/0"} {
					args = append(args, "--set", set)
				}
				done <- cli.Run(ctx, args, cli.Streams{In: program, Out: program, Err: program})
				program.Close()
			}()

			node := ""
			for lines := bufio.NewScanner(answer(user, tc.answer)); lines.Scan(); {
				if text, ok := strings.CutPrefix(lines.Text(), "  IPFS node "); ok {
					node = strings.TrimSpace(text)
					stop()
				}
			}

			code := <-done
			if !strings.HasPrefix(node, tc.node) {
				t.Errorf("the IPFS node is %q, want %q; exit code %d", node, tc.node, code)
			}
		})
	}
}

// A running peer cannot ask, so the command does. `add` then says who can read.
func TestTerminalAsksAboutKuboAndNamesTheReaders(t *testing.T) {
	requests := make(chan api.Join, 1)
	peer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case api.GetConfig.Path:
			fmt.Fprintln(w, `[{"key":"ipfs.node","value":"kubo","source":"state"}]`)
		case api.JoinCluster.Path:
			var in api.Join
			_ = json.NewDecoder(r.Body).Decode(&in) // the test notices an empty request
			requests <- in
			fmt.Fprintln(w, `{}`)
		default:
			_, _ = io.Copy(io.Discard, r.Body)
			fmt.Fprintln(w, `{"readers":"members of the cluster"}`)
		}
	}))
	defer peer.Close()

	run := func(args ...string) (user *os.File) {
		program, user := openTerminal(t)
		args = append([]string{"pinfold", "--dir", testnettest.NewDir(t), "--api", peer.URL}, args...)
		go func() {
			cli.Run(t.Context(), args, cli.Streams{In: program, Out: program, Err: program})
			program.Close()
		}()
		return user
	}

	c := identitytest.New(t, 1)
	invite := identity.Invite{Cluster: c.Founding.ID(), Name: "test", Key: identitytest.Key(t, 9), RendezvousKey: c.RendezvousKey}
	for text, want := range map[string]string{"": "", "yes": "kubo"} {
		out, _ := io.ReadAll(answer(run("join", invite.String()), text)) // a closed terminal is an error
		if len(requests) == 0 {
			t.Fatalf("answer %q: no request to join: %s", text, out)
		}
		if got := (<-requests).Settings["ipfs.node"]; got != want {
			t.Errorf("answer %q: ipfs.node = %q, want %q", text, got, want)
		}
	}

	if out, _ := io.ReadAll(run("add", "doc.go")); !strings.Contains(string(out), "Readers: members of the cluster.") {
		t.Errorf("add has printed %q, want the readers", out)
	}
}
