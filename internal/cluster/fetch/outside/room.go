package outside

import (
	"cmp"
	"context"
	"time"

	"github.com/pinfold/pinfold/pinset"
)

// The IPFS node stores a block before its size is known, and the block may never come. So a request
// reserves nothing, but borrows free space for a block of the maximum size. Others can take that
// space at any time, and the request then ends. All requests together borrow at most half of it.
//
// If there is nothing to borrow, a copy asks for one block at a time, and reserves what its link says.

// roomPause is the time between two looks at the free space.
const roomPause = time.Second / 2

// isOverdrawn reports whether the requests have borrowed more space than they may.
func (o *Outside) isOverdrawn() bool {
	return o.Room != nil && uint64(o.borrowers.Load())*pinset.MaxSentBlock > o.Room()/2
}

// awaitRoom waits until the node may be asked for a block. After an error, the copy has ended.
// Otherwise the caller must call end once the block is counted.
func (c *search) awaitRoom(ctx context.Context) (borrowed bool, end func(), err error) {
	if c.Opts.Reserve == nil { // the disk quota is far away
		return false, func() {}, nil
	}

	giveBack := func() { c.outside.borrowers.Add(-1) }
	for {
		c.outside.borrowers.Add(1)
		if !c.outside.isOverdrawn() {
			return true, giveBack, nil
		}
		giveBack()

		select {
		case c.lastRoom <- struct{}{}:
			return false, func() { <-c.lastRoom }, nil
		case <-time.After(roomPause):
		case <-ctx.Done():
			return false, nil, context.Cause(ctx)
		}
	}
}

// toReserve returns the bytes that the request for a block reserves.
func (h hole) toReserve() uint64 {
	if h.borrowed {
		return 0
	}
	return min(cmp.Or(h.Size, pinset.MaxBlock), pinset.MaxBlock)
}
