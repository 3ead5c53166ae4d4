package repair

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/pinset"
)

const (
	readAtOnce = 256 << 20 // size in bytes up to which a copy is read while a member waits for the answer

	// answerTime is how long such reads may delay the answer. It must be well below
	// members.TaskTimeout, after which the member gives up.
	answerTime = 5 * time.Second
)

// Readable answers another member that wants to delete its own copies, and relies on those of this peer. A copy
// keeps StatusPinned if this peer has read all of it within a day and since its start, and can read a sample of it
// now. Readable reads small copies at once. It returns the other unread ones with StatusQueued, and Run reads
// them. It leaves out the copies that cannot be read.
func (n *Node) Readable(ctx context.Context, copies []pinset.Local) []pinset.Local {
	if n.cfg.Remote {
		return copies
	}
	out := slices.Clone(copies)
	deadline := time.Now().Add(answerTime)
	var g errgroup.Group
	g.SetLimit(parallel)
	for i, l := range copies {
		g.Go(func() error {
			out[i].Status = n.prove(ctx, l, deadline)
			return nil
		})
	}

	_ = g.Wait() // no call returns an error
	return slices.DeleteFunc(out, func(l pinset.Local) bool { return l.Status == pinset.StatusPinError })
}

// prove returns StatusPinned if a copy can be read, StatusQueued if that is not known yet, and
// otherwise StatusPinError.
func (n *Node) prove(ctx context.Context, l pinset.Local, deadline time.Time) pinset.Status {
	var err error
	switch {
	case n.isFresh(ctx, l):
		err = n.sample(ctx, l.CID, l.Mode, 0)
	case l.Size > readAtOnce || n.isQueued(l.CID):
		err = errNotYet
	default:
		err = n.checkUntil(ctx, l, deadline)
	}

	switch {
	case errors.Is(err, errNotYet):
		n.enqueue(l.CID, n.wanted)
		return pinset.StatusQueued
	case err != nil, n.isDamaged(l.CID):
		return pinset.StatusPinError
	}
	return pinset.StatusPinned
}

var errNotYet = errors.New("the copy has not been read yet")

func (n *Node) checkUntil(ctx context.Context, l pinset.Local, deadline time.Time) error {
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	lost, err := n.check(ctx, l.CID)
	switch {
	case len(lost) > 0:
		return pinset.ErrDamaged
	case err != nil && ctx.Err() == nil:
		return err
	case !n.isFresh(context.WithoutCancel(ctx), l):
		return errNotYet
	}
	return nil
}

func (n *Node) isQueued(root cid.Cid) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.queued[pinset.V1(root)]
}

// readWanted reads the copies that members wait for, one after the other and without pauses.
func (n *Node) readWanted(ctx context.Context) {
	for {
		select {
		case root := <-n.wanted:
			_, _ = n.check(ctx, root) // after an error, the member asks again
			n.dequeue(root)
		case <-ctx.Done():
			return
		}
	}
}
