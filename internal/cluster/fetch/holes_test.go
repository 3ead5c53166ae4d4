package fetch_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/boxo/ipld/merkledag"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// collection is a root block with 300 small leaves.
type collection struct {
	root   *merkledag.ProtoNode
	leaves []blocks.Block
}

func newCollection(t *testing.T) collection {
	c := collection{root: merkledag.NodeWithData([]byte{8, 1})}
	for i := range 300 {
		leaf := merkledag.NewRawNode(fmt.Appendf(nil, "file %d", i))
		if err := c.root.AddNodeLink(fmt.Sprint(i), leaf); err != nil {
			t.Fatal(err)
		}
		c.leaves = append(c.leaves, leaf)
	}
	return c
}

// give stores the root and some of the leaves on a peer's node.
func (c collection) give(t *testing.T, p *member, has func(i int) bool) {
	t.Helper()
	car := ipfsclient.EncodeCAR(c.root.Cid(), func(yield func(blocks.Block, error) bool) {
		more := yield(c.root, nil)
		for i, leaf := range c.leaves {
			if more && has(i) {
				more = yield(leaf, nil)
			}
		}
	})
	defer car.Close()
	if err := p.Node.ImportBlocks(t.Context(), ipfsclient.FromCAR(car), ipfsclient.ImportOptions{}); err != nil {
		t.Fatal(err)
	}
}

func (c collection) countOn(t *testing.T, p *member) (leaves int) {
	for _, leaf := range c.leaves {
		if _, err := p.Node.LocalBlock(t.Context(), leaf.Cid()); err == nil {
			leaves++
		}
	}
	return leaves
}

func TestCopyGetsWhatAnyMemberHas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 4)
		c := newCollection(t)
		var from []peer.ID
		for third := range 3 {
			c.give(t, r.Peers[third+1], func(i int) bool { return i%3 == third && i >= 2 })
			from = append(from, r.IDs.ID(third+1))
		}
		r.Peers[0].WritePin(pinset.Pin{CID: c.root.Cid()})
		time.Sleep(time.Minute)

		err := r.Peers[0].Copy(t.Context(), c.root.Cid(), from, pinset.CopyOptions{})
		if got := c.countOn(t, r.Peers[0]); got != 298 || err == nil || pinset.KindOf(err) != pinset.KindNotFound {
			t.Errorf("%d of 298 living blocks have arrived: %v", got, err)
		}

		c.give(t, r.Peers[2], func(i int) bool { return i < 2 })
		err = r.Peers[0].Copy(t.Context(), c.root.Cid(), from, pinset.CopyOptions{})
		if got := c.countOn(t, r.Peers[0]); got != 300 || err != nil {
			t.Errorf("%d of 300 blocks after the rest has turned up: %v", got, err)
		}
	})
}

func TestNodeFetchesPastHoles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 2)
		c := newCollection(t)
		to, from := r.Peers[0], r.Peers[1]
		c.give(t, from, func(i int) bool { return i%3 != 0 })
		id := memberstest.Value(from.Node.Identity(t.Context()))
		if err := to.Node.Connect(t.Context(), id.Addresses...); err != nil {
			t.Fatal(err)
		}

		// The space is enough for the workers only if each hole gives its reservation back.
		opts := pinset.CopyOptions{PinOptions: pinset.PinOptions{Reserve: func(bytes uint64) bool { return bytes < 10*pinset.MaxSentBlock }}}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		ended := make(chan error, 1)
		go func(root cid.Cid) { ended <- to.Copy(ctx, root, nil, opts) }(c.root.Cid())
		time.Sleep(5 * time.Minute)
		if got := c.countOn(t, to); got != 200 || len(ended) > 0 {
			t.Fatalf("%d of 200 living blocks have arrived; the search has ended: %t", got, len(ended) > 0)
		}

		c.give(t, from, func(int) bool { return true })
		if err := <-ended; err != nil || c.countOn(t, to) != 300 {
			t.Errorf("%d of 300 blocks after the rest has turned up: %v", c.countOn(t, to), err)
		}
	})
}
