// Package stall notices work that has stopped without ending.
//
// Long work begins with Watch.Begin, and each step that it completes calls Progress. Work without
// progress for its time limit is a finding, until it makes progress or ends. It is not cancelled,
// because what it waits for can return, and a read from a hanging disk cannot be interrupted.
package stall

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// Watch knows the running work of one component of the program. The zero value is ready to use. It is
// safe for concurrent use.
type Watch struct {
	running sync.Map // the keys are of type *work
}

type work struct {
	parent  *work // the work of which this is a step, or nil
	limit   time.Duration
	finding health.Finding
	began   time.Time
	moved   atomic.Int64 // time from began to the latest progress
}

type workKey struct{}

// Begin watches some work until end is called. The work must use the returned context. f is what
// Findings returns if the work stops.
func (w *Watch) Begin(ctx context.Context, limit time.Duration, f health.Finding) (_ context.Context, end func()) {
	x := &work{parent: workOf(ctx), limit: limit, finding: f, began: time.Now()}
	w.running.Store(x, nil)
	return context.WithValue(ctx, workKey{}, x), func() { w.running.Delete(x) }
}

func workOf(ctx context.Context) *work {
	x, _ := ctx.Value(workKey{}).(*work)
	return x
}

// Progress records that the work of a context has completed a step, and so has all work that it
// is a part of. It does nothing if no work is watched.
func Progress(ctx context.Context) {
	for x := workOf(ctx); x != nil; x = x.parent {
		x.moved.Store(int64(time.Since(x.began)))
	}
}

// Findings returns the work that has stopped. Of those with the same title, it returns the oldest.
func (w *Watch) Findings() (out []health.Finding) {
	for key := range w.running.Range {
		x := key.(*work)
		f := x.finding
		f.Since = x.began.Add(time.Duration(x.moved.Load()))
		if time.Since(f.Since) >= x.limit {
			f.Detail = "it has made no progress for more than " + pinset.FormatDuration(x.limit)
			out = append(out, f)
		}
	}

	slices.SortFunc(out, func(a, b health.Finding) int { return cmp.Or(cmp.Compare(a.Title, b.Title), a.Since.Compare(b.Since)) })
	return slices.CompactFunc(out, func(a, b health.Finding) bool { return a.Title == b.Title })
}
