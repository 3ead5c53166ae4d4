//go:build secondtier

package peers_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/restclient/clienttest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

// Two members lend 30 MB each. One has the embedded node. The other has a Kubo that also stores
// its owner's data, and whose swarm.key keeps it from exchanging blocks with any node.
func TestVersionsReachAKuboInAPrivateSwarm(t *testing.T) {
	t.Parallel()
	kubo := kubotest.Init(t)
	owners := filepath.Join(t.TempDir(), "f")
	for name, data := range map[string][]byte{
		filepath.Join(kubo.Repo, "swarm.key"): []byte("/key/swarm/psk/1.0.0/\n/base16/\n" + strings.Repeat("ab", 32)),
		owners:                                daemontest.Noise(99, 31_000_000),
	} {
		if err := os.WriteFile(name, data, 0o600); err != nil {
			t.Fatal(err)
		}
	}

	kubo.Start()
	kubo.Run("add", "-Q", owners)
	r := daemontest.NewOverTCP(t, 0, nil)
	r.World = nil
	embedded := r.Join(map[string]string{"ipfs.node": "embedded", "give": "30MB", "tracker.reserve": "0"})
	private := r.Join(map[string]string{"ipfs.node": "kubo", "ipfs.api": kubo.API, "give": "30MB", "tracker.reserve": "0"})
	add := func(p *daemontest.Peer, megabytes int) (root cid.Cid) {
		t.Helper()
		folder := map[string]files.Node{"empty": files.NewBytesFile(nil), "twin": files.NewBytesFile(daemontest.Noise(0, 1_000_000))}
		for i := range megabytes {
			folder[fmt.Sprint(i)] = files.NewBytesFile(daemontest.Noise(byte(i), 1_000_000))
		}

		dir := files.NewMapDirectory(map[string]files.Node{"photos": files.NewMapDirectory(folder)})
		template := pinset.Pin{Name: "photos", PlacementKey: 7, Include: []peer.ID{embedded.ID(t), private.ID(t)}}
		for a, err := range p.Daemon.Cluster().Add(t.Context(), dir, pinset.AddOptions{CIDVersion: 1}, template) {
			if err != nil {
				t.Fatalf("add %d MB: %v", megabytes, err)
			}
			root = a.CID
		}
		return root
	}

	for i, p := range []*daemontest.Peer{embedded, private, embedded} {
		holder := map[*daemontest.Peer]*daemontest.Peer{embedded: private, private: embedded}[p]
		root := add(p, 20+i)
		kubotest.Eventually(t, tiertest.Hang, "both members have the version, with the same size", func() error {
			s, err := p.Status(t.Context(), root, false)
			if err != nil || len(s.Holdings) != 2 {
				return fmt.Errorf("status = %+v, want 2 holdings: %w", s, err)
			}
			if a, b := s.Holdings[0], s.Holdings[1]; a.Status != pinset.StatusPinned || b.Status != pinset.StatusPinned || a.Size != b.Size {
				return fmt.Errorf("holdings = %+v, want both pinned, with the same size", s.Holdings)
			}
			return nil
		})
		if s := holder.Daemon.Tracker().Stats(); s.Used > 23_000_000 {
			t.Errorf("version %d: %d bytes are used", i+1, s.Used)
		}
	}

	for p, want := range map[*daemontest.Peer]uint64{embedded: 1_000_000, private: 21_000_000} {
		if got := p.Daemon.Tracker().Stats().Traffic.Today; got < want || got > want+100_000 {
			t.Errorf("%d bytes were fetched, want %d", got, want)
		}
	}

	// The pin of the next version claims that it is as small as the first one.
	name := filepath.Join(t.TempDir(), "f")
	if err := os.WriteFile(name, daemontest.Noise(98, 12_000_000), 0o600); err != nil {
		t.Fatal(err)
	}

	large := cid.MustParse(strings.TrimSpace(kubo.Run("add", "-Q", name)))
	if _, err := clienttest.Pin(t.Context(), private, pinset.Pin{CID: large, Size: 1000, PlacementKey: 7, Include: []peer.ID{embedded.ID(t), private.ID(t)}}, ""); err != nil {
		t.Fatal(err)
	}

	kubotest.Eventually(t, tiertest.Hang, "the version that does not fit is refused", func() error {
		if l, err := embedded.Daemon.Tracker().Local(t.Context(), large); err != nil || l.Status != pinset.StatusRefused {
			return fmt.Errorf("copy = %+v, want it refused: %w", l, err)
		}
		return nil
	})
	if s := embedded.Daemon.Tracker().Stats(); s.Used > s.Lent {
		t.Errorf("%d of %d bytes are used", s.Used, s.Lent)
	}
}
