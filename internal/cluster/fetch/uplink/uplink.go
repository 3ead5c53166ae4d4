// Package uplink answers the requests of members for blocks (requests.go), from this peer's own (local.go) and from
// those that are just arriving (arrivals.go).
//
// It spares the line. It names a member that has got a block in place of sending it again (answer.go), sends
// whole blocks in turn, queues little (pacer.go), and yields to the household (pace.go).
package uplink

import (
	"cmp"
	"context"
	"errors"
	"sync"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/ask"
	"github.com/pinfold/pinfold/internal/cluster/fetch/lines"
	"github.com/pinfold/pinfold/internal/cluster/fetch/swarm"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// Config contains what an Uplink uses.
type Config struct {
	Local  *Local
	Lines  *lines.Lines
	Tasks  *wait.Tasks
	Limits lines.Limits
	Yields func() bool // returns the setting traffic.yield; if it is nil, nothing is paced
}

// Uplink is safe for concurrent use.
type Uplink struct {
	Arrivals *Arrivals

	local *Local
	pacer *pacer

	mu    sync.Mutex
	namer *swarm.Namer
	sent  chan struct{} // closed and replaced when the namer hears of a block
}

// New returns an Uplink, which answers at once.
func New(mux *ask.Mux, cfg Config) *Uplink {
	u := &Uplink{Arrivals: newArrivals(), local: cfg.Local, pacer: newPacer(cfg), namer: swarm.NewNamer(), sent: make(chan struct{})}
	for _, kind := range []Kind{BlockRequest, SharedBlockRequest, PublicBlockRequest} {
		mux.HandleStream(kind, func(ctx context.Context, asker peer.ID, r BlockArgs, reply ask.Reply[[]byte]) error {
			return u.answerBlock(ctx, asker, r.Root, Wanted{r.CID, kind, *cmp.Or(r.Span, &Span{})}, reply)
		})
	}
	mux.HandleStream(BlocksRequest, u.answerBlocks)
	mux.Handle(HasRequest, func(ctx context.Context, _ peer.ID, r ask.Item) (bool, error) {
		_, err := u.local.Get(ctx, cid.Undef, r.CID)
		return err == nil, nil
	})
	mux.Handle(WholeRequest, func(ctx context.Context, _ peer.ID, r ask.Item) (bool, error) {
		_, isSpooled := u.local.Spooled(r.CID)
		return isSpooled || u.local.cfg.Holds != nil && u.local.cfg.Holds(ctx, r.CID), nil
	})
	return u
}

func (u *Uplink) answerBlock(ctx context.Context, asker peer.ID, root cid.Cid, w Wanted, reply ask.Reply[[]byte]) error {
	data, err := u.local.Answer(ctx, root, w)
	switch {
	case errors.Is(err, ErrRefused):
		return reply.Send([]byte{})
	case ipfsclient.IsLost(err) || errors.Is(err, pinset.ErrDiskAway):
		return nil
	case err != nil:
		return err
	case len(data) > pinset.MaxSentBlock:
		return pinset.ErrBigBlock
	}

	out := u.pacer.open(asker, reply)
	out.isRead, out.isStranger = true, w.Kind != BlockRequest
	defer out.close()
	return out.write(ctx, data)
}

// DropExpired frees the memory of blocks that are no longer usable.
func (u *Uplink) DropExpired() {
	u.Arrivals.blocks.DropExpired()
	if u.local.parity.DropExpired() {
		u.local.layouts.Purge()
	}
}
