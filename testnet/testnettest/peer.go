package testnettest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/pinfold/pinfold/internal/cli"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
)

// Peer is a peer inside the test's process. Its IPFS node is embedded, unless its settings say
// otherwise.
type Peer struct {
	Dir         string
	REST, Proxy string // URLs of the REST API and the IPFS proxy; "" unless they listen on a port
	Stop        func() // stops the daemon before the test ends
	t           testing.TB
}

// PeerIn returns a Peer whose commands use the given directory. It starts no daemon.
func PeerIn(t testing.TB, dir string) Peer { return Peer{Dir: dir, t: t} }

// NewDir returns a directory for a new peer.
func NewDir(t testing.TB) string {
	t.Helper()
	parent, err := os.MkdirTemp("", "pfc") // use a short path, because the path of a Unix socket has a maximum length
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(parent) })
	return filepath.Join(parent, "p")
}

// StartPeer starts a peer. The peer joins the cluster in the invite, or creates a
// cluster if the invite is "".
func StartPeer(t testing.TB, name, invite string) Peer {
	t.Helper()
	return StartPeerIn(t, NewDir(t), invite, map[string]string{"name": name})
}

// StartPeerWith starts a peer with additional settings in a new cluster.
func StartPeerWith(t testing.TB, more map[string]string) Peer {
	t.Helper()
	return StartPeerIn(t, NewDir(t), "", more)
}

// StartPeerIn starts a peer in the given directory, with additional settings. The peer runs
// until the test ends.
func StartPeerIn(t testing.TB, dir, invite string, more map[string]string) Peer {
	t.Helper()
	p := PeerIn(t, dir)
	opts := daemon.Options{Dir: datadir.Dir(p.Dir), Version: "test", Flags: map[string]string{
		"name": "alice", "give": "1GB", "network.listen": "/ip4/127.0.0.1/tcp/0", "network.mdns": "false", "network.bootstrap": "", "network.port_map": "false", "network.relay": "false",
		"gateway.listen": "", "api.listen": "", "proxy.listen": "", "ipfs.node": "embedded", "ipfs.listen": "/ip4/127.0.0.1/tcp/0",
	}}
	maps.Copy(opts.Flags, more)
	if invite != "" {
		if _, err := daemon.Join(t.Context(), opts, invite); err != nil {
			t.Fatal(err)
		}
	}

	d, err := daemon.New(t.Context(), opts)
	if err != nil {
		t.Fatal(err)
	}
	if opts.Flags["api.listen"]+opts.Flags["proxy.listen"] != "" {
		info := d.StartInfo(t.Context())
		p.REST = firstURL(info.API)
		p.Proxy = firstURL(info.Proxy)
	}

	ctx, stop := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- d.Run(ctx) }()
	p.Stop = sync.OnceFunc(func() {
		stop()
		if err := <-done; err != nil && !errors.Is(err, daemon.ErrRestart) {
			t.Errorf("daemon: %v", err)
		}
	})

	t.Cleanup(p.Stop)
	return p
}

// firstURL returns the first address that is not a unix socket, or "".
func firstURL(addresses []string) string {
	for _, a := range addresses {
		if strings.HasPrefix(a, "http") {
			return a
		}
	}
	return ""
}

// Settings turns texts such as "name=bob" into settings for StartPeerIn. If a key appears
// twice, its last value counts.
func Settings(texts ...string) map[string]string {
	settings := map[string]string{}
	for _, text := range texts {
		key, value, _ := strings.Cut(text, "=")
		settings[key] = value
	}
	return settings
}

// Run runs a command line and returns its exit code and output.
func (p Peer) Run(args ...string) (code int, stdout, stderr string) {
	var out, errs bytes.Buffer
	code = p.RunInto(p.t.Context(), &out, &errs, args...)
	return code, out.String(), errs.String()
}

// Output returns what a command prints. The command must succeed.
func (p Peer) Output(args ...string) string {
	p.t.Helper()
	code, stdout, stderr := p.Run(args...)
	if code != 0 {
		p.t.Fatalf("pinfold %s: exit code %d\n%s%s", strings.Join(args, " "), code, stdout, stderr)
	}
	return stdout
}

// RunInto runs a command line that writes to out and errs, and returns its exit code.
func (p Peer) RunInto(ctx context.Context, out, errs io.Writer, args ...string) int {
	return cli.Run(ctx, append([]string{"pinfold", "--dir", p.Dir}, args...), cli.Streams{In: strings.NewReader(""), Out: out, Err: errs})
}

// MissingCID is the CID of data that no node has.
const MissingCID = "bafkreigh2akiscaildcqabsyg3dfr6chu3fgpregiymsck7e7aqa4s52zy"

// Command contains a command line, its expected exit code and parts of its expected output.
type Command struct {
	Args string
	Code int
	Text []string
}

// Expect runs commands, and fails the test if an exit code or an output is not as expected.
// The expected text may leave out the --dir of the commands that it quotes.
func (p Peer) Expect(all ...Command) {
	p.t.Helper()
	for _, s := range all {
		code, out, errs := p.Run(strings.Fields(s.Args)...)
		if code != s.Code {
			p.t.Errorf("pinfold %s: exit code %d, want %d\n%s%s", s.Args, code, s.Code, out, errs)
		}

		said := Unwrap(out + errs)
		withoutDir := strings.ReplaceAll(said, " --dir "+p.Dir, "")
		for _, text := range s.Text {
			if !strings.Contains(said, text) && !strings.Contains(withoutDir, text) {
				p.t.Errorf("pinfold %s does not say %q:\n%s%s", s.Args, text, out, errs)
			}
		}
	}
}

// Unwrap joins the lines of wrapped text.
func Unwrap(text string) string { return strings.Join(strings.Fields(text), " ") }

// Invite returns an invite without limits to the cluster of the peer.
func (p Peer) Invite() string {
	p.t.Helper()
	var made struct{ Invite string }
	if _, out, errs := p.Run("--json", "invite", "--uses", "0", "--expire-in", "0"); json.Unmarshal([]byte(out), &made) != nil {
		p.t.Fatalf("invite prints no JSON: %s%s", out, errs)
	}
	return made.Invite
}
