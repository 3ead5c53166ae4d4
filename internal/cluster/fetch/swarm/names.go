package swarm

import (
	"hash/fnv"
	"slices"
	"time"

	"github.com/hashicorp/golang-lru/v2/simplelru"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/work/cache"
)

const (
	// busyTime is how long a sender counts as busy after a block, whose data leaves the buffers much later.
	busyTime = 3 * time.Second

	// ShareTime is how long a member waits for its turn at a named member that has sent the block already. So a
	// fast or idle line sends a block several times, a usual one about twice, and a slow one once.
	ShareTime = 600 * time.Millisecond

	maxHandouts  = 1 << 16 // number of blocks of which a sender remembers who got them
	maxReceivers = 4       // that it remembers of each
)

// Ask is the request of a member for one block.
type Ask struct {
	Block   cid.Cid
	From    peer.ID
	Reach   []peer.ID // see Request; without it, the member gets no names and is never named
	IsNamed bool
	Since   time.Time // when the answer has come to this block
}

// Namer decides whether this peer sends a block, or names a member that has got it. Like a Scheduler, it
// has no clock and no lock.
type Namer struct {
	handouts cache.Ordered[uint64, *handout] // a collision only gives a wrong name
	sending  int                             // number of blocks that are being sent for the first time
	lastSent time.Time                       // when the last of them was written
}

type handout struct {
	receivers   []peer.ID // the one to name next is first
	first, last time.Time // when the block was sent
}

// NewNamer returns a Namer that has sent nothing.
func NewNamer() *Namer {
	handouts, _ := simplelru.NewLRU[uint64, *handout](maxHandouts, nil) // fails only if the size is not positive
	return &Namer{handouts: handouts}
}

func (a Ask) key() uint64 {
	h := fnv.New64a()
	_, _ = h.Write(a.Block.Hash()) // never fails
	return h.Sum64()
}

// Name returns the member to name, or "" if the asker has to wait for its turn. A first holder with nothing else to
// do sends an old block again, because its line is free.
func (n *Namer) Name(now time.Time, a Ask) peer.ID {
	h, ok := n.handouts.Get(a.key())
	if !ok || slices.Contains(h.receivers, a.From) {
		return ""
	}

	mustName := n.sending > 0 || now.Sub(n.lastSent) < busyTime || now.Sub(h.last) < busyTime
	if a.IsNamed {
		mustName = min(now.Sub(a.Since), now.Sub(h.first)) >= ShareTime
	}
	i := slices.IndexFunc(h.receivers, func(id peer.ID) bool { return slices.Contains(a.Reach, id) })
	if !mustName || i < 0 {
		return ""
	}

	named := h.receivers[i]
	h.receivers = append(slices.Delete(h.receivers, i, i+1), named)
	return named
}

// Send records that a block goes to a member. The caller must call end when it is written.
func (n *Namer) Send(now time.Time, a Ask) (end func(now time.Time)) {
	if len(a.Reach) == 0 {
		return func(time.Time) {}
	}
	h, wasSent := n.handouts.Get(a.key())
	if !wasSent {
		h = &handout{first: now}
		n.handouts.Add(a.key(), h)
	}

	h.receivers = slices.Insert(h.receivers[:min(len(h.receivers), maxReceivers-1)], 0, a.From)
	h.last = now
	if wasSent {
		return func(time.Time) {}
	}
	n.sending++
	return func(now time.Time) {
		n.sending--
		n.lastSent = now
	}
}
