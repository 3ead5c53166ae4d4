//go:build secondtier

package peers_test

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/internal/restclient/clienttest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

func awaitFindingCode(t *testing.T, p *daemontest.Peer, code string) {
	t.Helper()
	kubotest.Eventually(t, tiertest.Hang, "health reports "+code, func() error {
		_, all, err := p.Health(t.Context())
		if err == nil && !slices.ContainsFunc(all, func(f health.Finding) bool { return f.Code == code }) {
			err = fmt.Errorf("findings = %+v, want %s", all, code)
		}
		return err
	})
}

func addUnpinned(t *testing.T, kubo *kubotest.Daemon, data []byte) string {
	path := filepath.Join(t.TempDir(), "f")
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(kubo.Run("add", "-Q", "--pin=false", "--cid-version=1", path))
}

// pinWithoutHolders pins single blocks, so that strangers may have them. No member fetches them.
func pinWithoutHolders(t *testing.T, p *daemontest.Peer, blocks ...string) {
	t.Helper()
	for _, k := range blocks {
		_, err := clienttest.Pin(t.Context(), p, pinset.Pin{CID: cid.MustParse(k), Mode: pinset.Direct, Tags: []string{"nobody"}}, "")
		daemontest.NoError(t, err)
	}
}

// afterBytes calls do once, when so many bytes have been written.
type afterBytes struct {
	left int
	do   func()
}

func (a *afterBytes) Write(p []byte) (int, error) {
	if a.left > 0 && a.left <= len(p) {
		a.do()
	}
	a.left -= len(p)
	return len(p), nil
}

func TestKuboFetchesFromTheClusterAsOneNode(t *testing.T) {
	t.Parallel()
	data := daemontest.Noise(1, 12<<20)
	r := &daemontest.Rig{T: t}
	var root string
	var holders []*kubotest.Daemon
	for half, listen := range []string{daemontest.AnyPort, ""} {
		kubo := kubotest.Start(t)
		root = addUnpinned(t, kubo, data)
		leaves := strings.Fields(kubo.Run("refs", root))
		kubo.Run(append([]string{"block", "rm"}, leaves[half*len(leaves)/2:][:len(leaves)/2]...)...)
		r.Join(map[string]string{"ipfs.node": "kubo", "ipfs.api": kubo.API, "give": "1GB", "node.private_kubo": "true", "node.listen": listen})
		holders = append(holders, kubo)
		if half == 0 {
			pinWithoutHolders(t, r.Peers[0], append(leaves, root)...)
		}
	}

	slow := r.Join(map[string]string{"ipfs.node": "embedded", "ipfs.listen": daemontest.AnyPort, "give": "1GB", "node.listen": daemontest.AnyPort, "ipfs.send_rate": "64KiB"})
	r.SetPolicy("public", "true")
	r.Peers[1].AwaitNode(t, 2)
	stranger := kubotest.Start(t)
	stranger.Run("swarm", "peering", "add", slow.AwaitNode(t, 2)[0])
	stranger.Run("swarm", "connect", slow.AwaitNode(t, 2)[0])
	second, _, _ := strings.Cut(slow.AwaitNode(t, 2)[1], "/p2p/")
	kubotest.Eventually(t, tiertest.Hang, "the first member has told the stranger of the second", func() error { // libp2p looks for new addresses every 5 s
		if known := stranger.Run("swarm", "addrs"); !strings.Contains(known, second) {
			return fmt.Errorf("it knows %s", known)
		}
		return nil
	})

	// The upload limit lets only 4 MiB through at once, so the first member cannot finish.
	got, err := daemontest.KuboCat(t, stranger, root, 90*time.Second, &afterBytes{1, func() { r.End(slow) }})
	if err != nil || !bytes.Equal(got, data) {
		t.Fatalf("got %d of %d bytes: %v", len(got), len(data), err)
	}

	r.Peers = r.Peers[:2]
	for _, kubo := range holders {
		if n := len(strings.Fields(kubo.Run("refs", "local"))); n > 30 {
			t.Errorf("a member's Kubo has stored blocks of the other half: it has %d", n)
		}
	}

	// A block arrives after the stranger has asked for it.
	late := []byte("late")
	lateCID := addUnpinned(t, holders[1], late)
	holders[1].Run("block", "rm", lateCID)
	pinWithoutHolders(t, r.Peers[1], lateCID)
	fetched := make(chan []byte)
	go func() {
		got, err := daemontest.KuboCat(t, stranger, lateCID, 2*tiertest.Hang, io.Discard)
		if err != nil {
			t.Errorf("the stranger's request: %v", err)
		}
		fetched <- got
	}()
	kubotest.Eventually(t, tiertest.Hang, "the stranger asks", func() error {
		if wants := stranger.Run("bitswap", "wantlist"); !strings.Contains(wants, lateCID) {
			return fmt.Errorf("it wants %q", wants)
		}
		return nil
	})

	addUnpinned(t, holders[1], late)
	if got := <-fetched; !bytes.Equal(got, late) {
		t.Errorf("the late block is %q", got)
	}

	addr, _, _ := strings.Cut(r.Peers[0].AwaitNode(t, 1)[0], "/p2p/")
	r.SetPolicy("public", "false")
	r.Peers[0].AwaitNode(t, 0)
	awaitFindingCode(t, r.Peers[0], "node-not-public")
	if conn, err := net.Dial("tcp", daemontest.HostPort(t, addr)); err == nil {
		conn.Close()
		t.Error("the node still listens")
	}
}

func TestClusterNodeKeepsAPrivateKuboPrivate(t *testing.T) {
	t.Parallel()
	r := &daemontest.Rig{T: t}
	private := kubotest.Start(t)
	stranger := kubotest.Start(t)
	diary := addUnpinned(t, private, []byte("dear diary"))
	offering := r.Join(map[string]string{"ipfs.node": "embedded", "ipfs.listen": daemontest.AnyPort, "give": "1GB", "node.listen": daemontest.AnyPort})
	r.Join(map[string]string{"ipfs.node": "kubo", "ipfs.api": private.API, "give": "1GB"})
	r.SetPolicy("public", "true")
	stranger.Run("swarm", "connect", offering.AwaitNode(t, 1)[0])

	body, _, err := offering.Read(t.Context(), diary) // members may read it, which puts it into the cache
	if err != nil {
		t.Fatal(err)
	}

	body.Close()
	if got, err := daemontest.KuboCat(t, stranger, diary, 2*time.Second, io.Discard); err == nil {
		t.Errorf("the stranger has read %q", got)
	}
	incomplete := healthtest.Await(t, "node-incomplete", healthOf(t, offering.Client))
	restartWith(r, r.Peers[1], map[string]string{"node.private_kubo": "true"})
	incomplete.AwaitEnd(func() []health.Finding {
		_, _ = daemontest.KuboCat(t, stranger, diary, 2*time.Second, io.Discard)
		return offering.Warnings(t)
	})

	// Kubo is not restarted, because it would then look for the public network.
	silent := healthtest.Await(t, "ipfs-silent", healthOf(t, r.Peers[1].Client))
	silent.AwaitEnd(func() []health.Finding {
		if f := daemontest.Finding(t, r.Peers[1], silent.Code); f != nil { // it names one setting at a time
			private.Run(f.Actions[0].Args[1:]...)
		}
		return r.Peers[1].Warnings(t)
	})
}
