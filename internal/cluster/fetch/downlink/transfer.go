package downlink

import (
	"context"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/fetch/lines"
	"github.com/pinfold/pinfold/internal/cluster/fetch/swarm"
	"github.com/pinfold/pinfold/internal/cluster/fetch/uplink"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// TransferOptions describes a Transfer.
type TransferOptions struct {
	pinset.CopyOptions // only IsUrgent, Shares and Active count
	Root               cid.Cid
	Holders            []peer.ID

	// Others returns the members that may become holders. It can be nil.
	Others func() []peer.ID
	// Done is called once for each block, from any goroutine. The error is KindNotFound for a hole, and
	// KindUnavailable if a member that may have the block has not answered.
	Done func(l dagwalk.Ref, data []byte, err error)
}

// Transfer gets many blocks of one DAG, for which nobody waits.
type Transfer struct {
	d      *Downlink
	job    *job
	cancel context.CancelFunc
}

// Open begins a transfer, which the caller must close.
func (d *Downlink) Open(ctx context.Context, opts TransferOptions) *Transfer {
	ctx, cancel := context.WithCancel(ctx)
	j := &job{ctx: ctx, root: opts.Root, kind: uplink.BlockRequest, cause: errSilent}
	j.Job = swarm.Job{Class: lines.Copy, Shares: opts.Shares, Searches: opts.Others != nil, Data: j}
	if opts.IsUrgent {
		j.Class = lines.Urgent
	}
	j.search = func(s swarm.Search) []peer.ID {
		if s.ForRoot {
			return d.Which(ctx, opts.Others(), HasTimeout, d.asks(uplink.HasRequest, opts.Root))
		}
		return d.WhoHasWhole(ctx, opts.Root, opts.Others())
	}
	j.done = func(w *swarm.Want, data []byte, err error) {
		opts.Done(dagwalk.Ref{CID: w.CID, Size: w.Size, Offset: w.Order}, data, err)
	}

	if opts.Shares {
		d.measure(ctx, opts.Holders)
	}
	t := &Transfer{d, j, cancel}
	t.IsAlive()
	d.step(func(s *swarm.Scheduler, now time.Time) { s.AddHolders(now, &j.Job, opts.Holders) })
	j.running.Go(func() {
		defer d.Arrivals.Expect()()
		wait.Every(ctx, time.Second/2, func() {
			if t.IsAlive() && opts.Active != nil {
				opts.Active()
			}
		})
	})
	return t
}

// IsAlive reports whether data can be expected soon. It also tells the scheduler whom this peer reaches now.
func (t *Transfer) IsAlive() (is bool) {
	var direct []peer.ID
	for _, s := range t.d.Network.Peers() {
		if s.Connected && s.Connection != pinset.ConnectionRelayed {
			direct = append(direct, s.ID)
		}
	}
	t.d.step(func(s *swarm.Scheduler, now time.Time) {
		s.SetReach(direct)
		is = t.job.IsAlive(now)
	})
	return is
}

// Want asks for blocks.
func (t *Transfer) Want(links ...dagwalk.Ref) {
	t.d.step(func(s *swarm.Scheduler, _ time.Time) {
		for _, l := range links {
			s.Add(&t.job.Job, &swarm.Want{CID: l.CID, Size: l.Size, Order: l.Offset})
		}
	})
}

// Close gives up the blocks that have not come, and waits for the running calls of Done.
func (t *Transfer) Close() {
	t.d.step(func(s *swarm.Scheduler, now time.Time) { s.Close(now, &t.job.Job) })
	t.cancel()
	t.job.running.Wait()
}
