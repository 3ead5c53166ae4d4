package private

import (
	"context"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"github.com/pinfold/pinfold/pinset"
)

// A few pieces can describe any number of huge folders, and a request keeps what it has shown. So all folders of a request
// share one budget.

// Estimates of the memory that a request keeps, in bytes.
const (
	lineMemory = 400 // for a line of a listing
	linkMemory = 200 // for an entry of a folder, without its name

	// maxKept is enough for the largest folder that a writer makes, and for three million files in all.
	maxKept = 2 << 30
)

var errBudget = pinset.Errorf(pinset.KindRefused, "this private item has too many files to be read in one request").WithHint("name its folders one by one")

// budget limits the memory of one request.
type budget struct {
	parsing *semaphore.Weighted // has the bytes of the listings that are being read
	left    atomic.Int64        // of maxKept
}

func newBudget(kept int64) *budget {
	b := &budget{parsing: semaphore.NewWeighted(maxListing)}
	b.left.Store(kept)
	return b
}

// parse waits until a listing of some size may be read. Call done when it is parsed.
func (b *budget) parse(ctx context.Context, size int64) (done func(), err error) {
	return func() { b.parsing.Release(size) }, b.parsing.Acquire(ctx, size)
}

// keep returns an error unless the request may keep the entries of a further folder.
func (b *budget) keep(entries []entry) error {
	var size int64
	for _, e := range entries {
		size += int64(linkMemory + len(e[0].name) + len(e)*lineMemory)
	}
	if b.left.Add(-size) < 0 {
		return errBudget
	}
	return nil
}
