//go:build secondtier

package peers_test

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/storage/packs/packstest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

// fileDamages are what a failing disk makes of a file's content.
var fileDamages = map[string]func([]byte) []byte{
	"zeros at the start": func(b []byte) []byte {
		clear(b[:min(len(b), 4096)])
		return b
	},
	"noise in the middle": func(b []byte) []byte {
		copy(b[len(b)/3:], daemontest.Noise(1, len(b)/3+1))
		return b
	},
	"cut in half": func(b []byte) []byte { return b[:len(b)/2] },
}

// TestEveryFileCanBeDamaged starts a peer after each damage to each of its files. The peer runs, or
// says where the damage is and what to do. It never panics, and never deletes an intact block.
func TestEveryFileCanBeDamaged(t *testing.T) {
	tiertest.Second(t, "starts a peer some hundred times")
	for store, only := range map[string]string{"badger": "", "pebble": "epoch-0"} { // the other files are the same
		t.Run(store, func(t *testing.T) {
			t.Parallel()
			p := newStoppedPeer(t, store)
			for _, path := range p.files {
				if !strings.Contains(path, only) {
					continue
				}
				for name, damage := range fileDamages {
					p.startWithDamage(t, path, name, damage)
				}
			}
		})
	}
}

func TestFilesOfANASOrAMacDoNoHarm(t *testing.T) {
	tiertest.Second(t, "runs peers in real time")
	for _, store := range []string{"badger", "pebble"} {
		t.Run(store, func(t *testing.T) {
			t.Parallel()
			p := newStoppedPeer(t, store)
			for _, path := range p.files {
				for ; path != string(p.Dir); path = filepath.Dir(path) {
					litterBeside(t, path)
				}
			}

			p.rig.Run(p.Peer)
			p.rig.AwaitPins(itemsOfStoppedPeer)
			if _, _, err := p.GC(t.Context()); err != nil {
				t.Error(err)
			}
			p.rig.End(p.Peer)
			p.checkBlocks(t, "")
		})
	}
}

// litterBeside writes what macOS, Windows, Synology, QNAP and netatalk put next to a file.
func litterBeside(t *testing.T, path string) {
	dir, name := filepath.Split(path)
	for _, litter := range []string{".DS_Store", "._" + name, "Thumbs.db", "@eaDir/" + name + "@SynoEAStream", "@eaDir/" + name + "/SYNOINDEX_MEDIA_INFO", ".@__thumb/" + name, ".AppleDouble/" + name} {
		litter = filepath.Join(dir, litter)
		daemontest.NoError(t, os.MkdirAll(filepath.Dir(litter), 0o755))
		daemontest.NoError(t, os.WriteFile(litter, []byte("\x00\x05\x16\x07 Mac OS X"), 0o644))
	}
}

const itemsOfStoppedPeer = 3

// stoppedPeer has an embedded node with the only copies of some items.
type stoppedPeer struct {
	*daemontest.Peer
	rig    *daemontest.Rig
	backup string
	files  []string
	blocks []packstest.Section
}

func newStoppedPeer(t *testing.T, store string) stoppedPeer {
	r := daemontest.NewOverTCP(t, 0, nil)
	r.World = nil
	p := stoppedPeer{rig: r, backup: filepath.Join(t.TempDir(), "backup")}
	p.Peer = r.Join(map[string]string{
		"state.store": store, "ipfs.node": "embedded", "ipfs.listen": "/ip4/127.0.0.1/tcp/0", "give": "10MB", "tracker.reserve": "0",
		"proxy.listen": "127.0.0.1:0", "proxy.tls": "true",
		"network.bootstrap": "/ip4/127.0.0.1/tcp/1/p2p/QmNnooDu7bfjPFoTZYxMNLWUQJyrVwtbZg5gBMjTezGAJN", "network.delegated": "", // for the DHT's cache; nobody listens there
	})
	for i := range itemsOfStoppedPeer {
		if i == itemsOfStoppedPeer-1 { // so that the databases have both tables and logs
			r.End(p.Peer)
			r.Run(p.Peer)
		}
		p.AddNamed(t, fmt.Sprint("letter", i), fmt.Sprint("Dear reader number ", i))
	}
	r.End(p.Peer)

	daemontest.NoError(t, copyDir(string(p.Dir), p.backup))
	daemontest.NoError(t, filepath.WalkDir(string(p.Dir), func(path string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			p.files = append(p.files, path)
		}
		return err
	}))
	if p.blocks = packstest.Sections(string(p.Dir)); len(p.blocks) < itemsOfStoppedPeer {
		t.Fatalf("the packs have %d blocks", len(p.blocks))
	}
	return p
}

func (p stoppedPeer) startWithDamage(t *testing.T, path, how string, damage func([]byte) []byte) {
	daemontest.NoError(t, os.RemoveAll(string(p.Dir)))
	daemontest.NoError(t, copyDir(p.backup, string(p.Dir)))
	intact := daemontest.Must(os.ReadFile(path))
	if len(intact) == 0 {
		return
	}
	daemontest.NoError(t, os.WriteFile(path, damage(bytes.Clone(intact)), 0o600))
	defer p.checkBlocks(t, path)

	d, err := daemon.New(t.Context(), p.Options())
	if err == nil {
		if strings.HasSuffix(path, "key") {
			t.Errorf("%s, %s: the peer starts with this key", path, how)
		}
		p.Runs(d)
		_, _, _ = p.GC(t.Context()) // it may refuse
		p.rig.End(p.Peer)
		return
	}

	told := err.Error() + "\n" + pinset.HintOf(err)
	switch place := placeOf(path); {
	case filepath.Base(place) == "pins.db" || filepath.Base(place) == "dht":
		t.Errorf("%s, %s: not rebuilt: %s", path, how, told)
	case pinset.HintOf(err) == "" || !strings.Contains(told, place):
		t.Errorf("%s, %s: the error lacks the place or the cure: %s", path, how, told)
	}
}

// placeOf returns the database to which a file belongs, or else the file.
func placeOf(path string) string {
	for _, database := range []string{"/state", "/members", "/ledger", "/dht"} {
		if i := strings.Index(filepath.ToSlash(path), database+"/"); i >= 0 {
			return path[:i+len(database)]
		}
	}
	return path
}

func (p stoppedPeer) checkBlocks(t *testing.T, damaged string) {
	now := packstest.Sections(string(p.Dir))
	for _, was := range p.blocks {
		isKept := slices.ContainsFunc(now, func(s packstest.Section) bool { return s.CID == was.CID && s.IsIntact() })
		if !isKept && was.Path != damaged {
			t.Errorf("with damage to %q, a block is gone: %s", damaged, was.CID)
		}
	}
}
