//go:build secondtier

package testnet_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/internal/storage/packs/packstest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/testnet"
	"github.com/pinfold/pinfold/testnet/kindtest"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

// The simulation takes each kind of data through all events, but its nodes are fakes, and it cannot kill.
func TestEveryKindSurvivesGCAndKill9(t *testing.T) {
	tiertest.Release(t, "real peers go through each kind of data")
	source := kubotest.Start(t)
	n := testnettest.Start(t, testnet.Options{Peers: 4, Give: "9MB"})
	ctx := t.Context()
	steward := n.Peers[0].Client
	_, err := steward.Call(ctx, rights.SetPolicy, api.BodyOf(map[string]string{"replication": "2"}))
	must(t, err)
	connect(t, source, n)

	var samples []*kindtest.Data
	handIn := func(k kindtest.Kind, blockSize int) *kindtest.Data {
		d := kindtest.New(t, k, blockSize)
		if k.Way.Fetched {
			offer(t, source, d)
		}
		if err := d.HandIn(ctx, authorAt(n.Peers[len(samples)%len(n.Peers)], steward)); err != nil {
			t.Fatalf("hand in %s: %v", d.Name, err)
		}
		samples = append(samples, d)
		return d
	}

	// Some kinds are split only while the members lend little.
	for _, k := range kindtest.All() {
		if k.SplitsBySize() {
			awaitSplit(t, steward, handIn(k, kindtest.LargeBlocks))
		}
	}
	for _, p := range n.Peers {
		_, err := p.Client.Set(ctx, map[string]string{"give": "500MB"})
		must(t, err)
	}
	for _, k := range kindtest.All() {
		if !k.SplitsBySize() {
			handIn(k, 2000)
		}
	}

	collectAndKill(t, n) // some data is still on its way
	connect(t, source, n)
	awaitSamples(t, steward, samples)

	source.Kill()
	collectAndKill(t, n)
	for _, p := range n.Peers {
		_, _, err := p.Client.GC(ctx)
		must(t, err)
	}

	onDisks := countBlocks(n)
	for i, d := range samples {
		expectOnDisks(t, d, onDisks)
		for _, f := range d.Files {
			if !f.Dead {
				must(t, f.Check(ctx, n.Peers[i%len(n.Peers)].Client.Read))
			}
		}
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func authorAt(p *testnet.Peer, admin *restclient.Client) kindtest.Author {
	dial := func(context.Context, string, string) (net.Conn, error) {
		return disk.WithSocketPath(datadir.Dir(p.Dir).Socket(), func(at string) (net.Conn, error) { return net.Dial("unix", at) })
	}
	return kindtest.Author{API: p.Client, Dial: dial, Admin: admin}
}

// offer stores what exists of a sample on a stranger's Kubo.
func offer(t *testing.T, source *kubotest.Daemon, d *kindtest.Data) {
	car, err := io.ReadAll(kindtest.CAR(d.Living))
	must(t, err)
	path := filepath.Join(t.TempDir(), "data.car")
	must(t, os.WriteFile(path, car, 0o600))
	source.Run("dag", "import", "--pin-roots=false", path)
}

func connect(t *testing.T, source *kubotest.Daemon, n *testnet.Network) {
	for _, p := range n.Peers {
		self, err := p.Client.Self(t.Context())
		must(t, err)
		i := slices.IndexFunc(self.IPFS.Addresses, func(a string) bool { return strings.HasPrefix(a, "/ip4/127.0.0.1/tcp/") })
		if i < 0 {
			t.Fatalf("the node of %s has the addresses %v", p.Name, self.IPFS.Addresses)
		}
		source.Run("swarm", "connect", self.IPFS.Addresses[i])
	}
}

// collectAndKill collects garbage on all peers, kills them, and starts them again.
func collectAndKill(t *testing.T, n *testnet.Network) {
	for _, p := range n.Peers {
		_, _, err := p.Client.GC(t.Context())
		must(t, err)
	}
	for _, p := range n.Peers {
		must(t, p.Kill())
	}
	for _, p := range n.Peers {
		must(t, p.Start(t.Context()))
	}
}

func awaitSplit(t *testing.T, c *restclient.Client, d *kindtest.Data) {
	testnettest.Poll(t, tiertest.Hang, d.Name+" is split", func() error {
		s, err := c.Status(t.Context(), d.Root, false)
		if err == nil && s.Split == nil {
			err = fmt.Errorf("its holders are %+v", s.Holdings)
		}
		return err
	})
}

// awaitSamples waits until a peer says that each sample has its form, and that what exists has its copies.
func awaitSamples(t *testing.T, c *restclient.Client, samples []*kindtest.Data) {
	check := func(d *kindtest.Data) error {
		s, err := c.Status(t.Context(), d.Root, false)
		if err != nil {
			return err
		}

		hasParts := s.Split != nil && s.Split.Complete
		isKept := len(s.Pins) > 0 && s.Short == 0
		if d.Holes {
			isKept = s.Remnant != nil && s.Remnant.Short == 0 && s.Remnant.Size >= d.LivingBytes()-1000
		}
		if !isKept || hasParts != (d.Form != kindtest.Whole) {
			return fmt.Errorf("%s: %d copies, remnant %+v, has parts: %v, %+v", d.Name, s.Copies, s.Remnant, hasParts, s.Holdings)
		}
		return nil
	}

	testnettest.Poll(t, 5*time.Minute, "all kinds have their copies", func() (all error) {
		for _, d := range samples {
			all = errors.Join(all, check(d))
		}
		return all
	})
}

// countBlocks returns how many peers have each block in a pack, by its hash.
func countBlocks(n *testnet.Network) map[string]int {
	count := map[string]int{}
	for _, p := range n.Peers {
		has := map[string]bool{}
		for _, s := range packstest.Sections(p.Dir) {
			has[string(s.CID.Hash())] = true
		}
		for hash := range has {
			count[hash]++
		}
	}
	return count
}

func expectOnDisks(t *testing.T, d *kindtest.Data, onDisks map[string]int) {
	want := 2
	if d.Form == kindtest.Coded {
		want = 1
	}
	for _, b := range d.Living {
		if disks := onDisks[string(b.Cid().Hash())]; disks < want {
			t.Errorf("%s: %d disks have the block %s, want %d", d.Name, disks, b.Cid(), want)
			return
		}
	}
}
