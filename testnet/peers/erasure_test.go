package peers_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/boxo/ipld/merkledag"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/restclient/clienttest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

// coded is a file that a rig keeps as 4+2.
type coded struct {
	*daemontest.Rig
	root cid.Cid
	data []byte
}

// lyingNode is a fake node that can claim to have all blocks, and send wrong bytes for them.
type lyingNode struct {
	*ipfsclienttest.Fake
	lies atomic.Bool
}

func (n *lyingNode) LocalBlock(ctx context.Context, k cid.Cid) ([]byte, error) {
	if n.lies.Load() {
		return make([]byte, 50_000), nil
	}
	return n.Fake.LocalBlock(ctx, k)
}

// Connect never fails, because a tunnel would stop the virtual time.
func (*lyingNode) Connect(context.Context, ...string) error { return nil }

func lying(p *daemontest.Peer) *lyingNode { return p.Node.(*lyingNode) }

// newCoded starts a cluster in which only the shards have the file.
func newCoded(t *testing.T, members int) *coded {
	t.Helper()
	return newCodedOn(t, daemontest.New(t, 0, nil), members, "")
}

// newCodedOn is like newCoded, for an empty rig. The first member gets nodeListen as node.listen.
func newCodedOn(t *testing.T, r *daemontest.Rig, members int, nodeListen string) *coded {
	t.Helper()
	return newFileOn(t, r, members, nodeListen, pinset.Pin{Raid: pinset.UsualRaid})
}

// newFileOn is like newCodedOn, but pins the file with the given options.
func newFileOn(t *testing.T, r *daemontest.Rig, members int, nodeListen string, pin pinset.Pin) *coded {
	t.Helper()
	c := &coded{Rig: r, data: daemontest.Noise(1, 1_500_000)}
	c.keep(members, map[string]string{"node.listen": nodeListen}, files.NewBytesFile(c.data), pin)
	return c
}

// keep starts members that keep a file or folder with the given options. Only the first member
// gets the settings.
func (c *coded) keep(members int, first map[string]string, content files.Node, pin pinset.Pin) {
	t := c.T
	t.Helper()
	c.World.SimulatedDAG = nil
	for range members {
		set := map[string]string{"give": "8MB", "tracker.reserve": "0", "tracker.outage": "1h", "network.heartbeat": "5s"}
		maps.Copy(set, first)
		p := c.Prepare(set)
		p.Node = &lyingNode{Fake: p.Node.(*ipfsclienttest.Fake)}
		first = nil
		c.Add(p, "")
	}

	source := c.World.Node()
	dir := files.NewMapDirectory(map[string]files.Node{"f": content})
	for a, err := range source.Add(t.Context(), dir, pinset.AddOptions{CIDVersion: 1, Chunker: "size-50000"}, "source") {
		if err != nil {
			t.Fatal(err)
		}
		c.root = a.CID
	}

	pin.CID = c.root
	if _, err := clienttest.Pin(t.Context(), c.Peers[0], pin, ""); err != nil {
		t.Fatal(err)
	}

	c.awaitCopies(max(pin.Replication.Min, pin.Raid.Parity()+1))
	source.Stop()
	for _, p := range c.Peers {
		c.collect(p)
	}
}

func (c *coded) collect(p *daemontest.Peer) {
	for _, err := range p.Node.GC(c.T.Context()) {
		if err != nil {
			c.T.Fatal(err)
		}
	}
}

func (c *coded) awaitCopies(n int) {
	c.T.Helper()
	kubotest.Eventually(c.T, daemontest.Timeout, fmt.Sprintf("the split pin survives the loss of %d members", n-1), func() error {
		time.Sleep(time.Second)
		s, err := c.Peers[0].Status(c.T.Context(), c.root, false)
		switch {
		case err != nil:
			return err
		case s.Split == nil && s.Copies == n:
			return nil
		case s.Split == nil:
			return fmt.Errorf("copies of the whole pin = %d, want %d", s.Copies, n)
		case s.Split.Copies != n:
			return fmt.Errorf("copies = %d, want %d: %+v", s.Split.Copies, n, s.Split)
		case slices.ContainsFunc(s.Split.Members, func(m pinset.SplitShare) bool { return m.Missing > 0 }):
			return fmt.Errorf("a member lacks some of its share: %+v", s.Split)
		}
		return nil
	})
}

// lose stops the last n members, with their IPFS nodes.
func (c *coded) lose(t *testing.T, n int, evict bool) {
	t.Helper()
	lost := c.Peers[len(c.Peers)-n:]
	c.Peers = c.Peers[:len(c.Peers)-n]
	for _, p := range lost {
		id := p.ID(t)
		c.End(p)
		lying(p).Stop()
		if !evict {
			continue
		}
		if err := c.Peers[0].RemovePeer(t.Context(), id); err != nil {
			t.Fatal(err)
		}
	}
}

func (c *coded) read(p *daemontest.Peer) error {
	body, _, err := p.Read(c.T.Context(), c.root.String())
	if err != nil {
		return err
	}
	defer body.Close()
	got, err := io.ReadAll(body)
	if err == nil && !bytes.Equal(got, c.data) {
		c.T.Fatalf("read %d other bytes", len(got))
	}
	return err
}

func TestLostShardsAreRebuilt(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		c := newCoded(t, 8)
		c.lose(t, 2, true)
		time.Sleep(10 * time.Second)
		c.awaitCopies(3)
		c.lose(t, 2, false)
		if err := c.read(c.Peers[1]); err != nil {
			t.Fatal(err)
		}
		_, err := clienttest.Pin(t.Context(), c.Peers[0], pinset.Pin{CID: daemontest.SimulatedCID(1), Raid: pinset.UsualRaid + 1}, "")
		if err == nil || !strings.Contains(err.Error(), "needs 7 members") {
			t.Errorf("4+3 on six members: %v", err)
		}
	})
}

func TestCodedFileIsReadableWithoutAnyTwoNodes(t *testing.T) {
	tiertest.Second(t, "six peers compute parity, again and again")
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		c := newCoded(t, 6)
		for i, a := range c.Peers {
			for _, b := range c.Peers[:i] {
				lying(a).Stop()
				lying(b).Stop()
				reader := c.Peers[slices.IndexFunc(c.Peers, func(p *daemontest.Peer) bool { return p != a && p != b })]
				if err := c.read(reader); err != nil {
					t.Fatal(err)
				}
				lying(a).Start()
				lying(b).Start()
				time.Sleep(31 * time.Second) // the reader forgets the blocks
			}
		}
	})
}

func TestShardWithWrongBytesCountsAsMissing(t *testing.T) {
	tiertest.Second(t, "six peers compute parity, again and again")
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		c := newCoded(t, 6)
		c.lose(t, 1, false)
		lying(c.Peers[4]).Stop()
		lying(c.Peers[4]).lies.Store(true)
		if err := c.read(c.Peers[0]); err != nil {
			t.Fatal(err)
		}
		lying(c.Peers[3]).Stop()
		time.Sleep(31 * time.Second) // the reader may be the member that has coded the file, and must forget its blocks
		if err := c.read(c.Peers[1]); err == nil {
			t.Error("three shards were enough")
		}
	})
}

// The second member goes while the others read its shards to rebuild those of the first.
func TestRepairSurvivesAnotherLoss(t *testing.T) {
	tiertest.Second(t, "six peers compute parity, again and again")
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		c := newCoded(t, 8)
		c.lose(t, 1, true)
		time.Sleep(20 * time.Second)
		c.lose(t, 1, true)
		time.Sleep(10 * time.Second)
		c.awaitCopies(3)
		if err := c.read(c.Peers[1]); err != nil {
			t.Fatal(err)
		}
	})
}

// A root declares 1 kB for a file that is larger than what any member lends.
func TestSplitPinWithFalseSizesFillsNoDisk(t *testing.T) {
	tiertest.Second(t, "a further scenario with whole peers")
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		const lent = 2_000_000
		r := daemontest.New(t, 0, nil)
		r.World.SimulatedDAG = nil
		for range 3 {
			p := r.Prepare(map[string]string{"give": fmt.Sprint(lent, "B"), "tracker.reserve": "0"})
			p.Node = &lyingNode{Fake: p.Node.(*ipfsclienttest.Fake)}
			r.Add(p, "")
		}

		source := r.World.Node()
		root := merkledag.NodeWithData(nil)
		dir := files.NewMapDirectory(map[string]files.Node{"f": files.NewBytesFile(daemontest.Noise(1, 2*lent))})
		for a, err := range source.Add(t.Context(), dir, pinset.AddOptions{}, "source") {
			if err := errors.Join(err, root.AddRawLink("f", &ipld.Link{Cid: a.CID, Size: 1000})); err != nil {
				t.Fatal(err)
			}
		}

		if err := source.ImportBlocks(t.Context(), ipfsclient.FromCAR(ipfsclient.EncodeCAR(root.Cid(), func(yield func(blocks.Block, error) bool) { yield(root, nil) })), ipfsclient.ImportOptions{}); err != nil {
			t.Fatal(err)
		}
		if _, err := clienttest.Pin(t.Context(), r.Peers[0], pinset.Pin{CID: root.Cid(), Split: true}, ""); err != nil {
			t.Fatal(err)
		}

		time.Sleep(5 * time.Minute)
		if s, err := r.Peers[0].Status(t.Context(), root.Cid(), false); err != nil || s.Copies > 0 || daemontest.Finding(t, r.Peers[0], "copies-missing") == nil {
			t.Errorf("%d copies, %v, and health says %+v", s.Copies, err, r.Peers[0].Warnings(t))
		}

		for i, p := range r.Peers {
			if stat, err := p.Node.RepoStat(t.Context()); err != nil || stat.Used > lent+256<<10 { // the fake node asks for space only after it has stored a block
				t.Errorf("member %d stores %d bytes: %v", i, stat.Used, err)
			}
		}
	})
}

// Nobody has asked the holder for a part, only for a block of the whole file.
func TestReadFindsABlockThatAPartHasLost(t *testing.T) {
	tiertest.Second(t, "six peers compute parity, again and again")
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		c := newCoded(t, 6)
		time.Sleep(2 * time.Minute) // the first samples have been read
		leaf := merkledag.NewRawNode(c.data[:50_000]).Cid()
		has := func(p *daemontest.Peer) bool {
			_, err := p.Node.LocalBlock(t.Context(), leaf)
			return err == nil
		}
		i := slices.IndexFunc(c.Peers, has)
		lying(c.Peers[i]).Lose(leaf)
		if err := c.read(c.Peers[(i+1)%len(c.Peers)]); err != nil {
			t.Fatal(err)
		}

		time.Sleep(2 * time.Minute)
		if !has(c.Peers[i]) {
			t.Error("the holder has not replaced the block")
		}
	})
}

func TestBlockThatAllHaveLostMakesTheSplitPinLost(t *testing.T) {
	tiertest.Second(t, "six peers compute parity, again and again")
	t.Parallel()
	for name, split := range map[string]bool{"whole": false, "split": true} {
		t.Run(name, func(t *testing.T) {
			daemontest.Simulated(t, func(t *testing.T) {
				c := newFileOn(t, daemontest.New(t, 0, nil), 2, "", pinset.Pin{Split: split, Replication: pinset.Replication{Min: 2, Max: 2}})
				time.Sleep(2 * time.Minute) // the first samples have been read
				for _, p := range c.Peers {
					lying(p).Lose(merkledag.NewRawNode(c.data[:50_000]).Cid())
				}

				if c.read(c.Peers[1]) == nil {
					t.Fatal("the file was read without its first block")
				}
				time.Sleep(time.Minute)
				for range 100 {
					time.Sleep(3 * time.Second)
					if o, err := c.Peers[0].Get(t.Context(), overview.Get); err != nil || o.State != pinset.StateLost {
						t.Fatalf("overview = %+v, %v; want the state lost", o, err)
					}
				}
			})
		})
	}
}
