// Package progress tells how far long work has come. The work gets a context from Board.Begin, and
// the code that does its steps counts them there. With any other context, counting does nothing.
package progress

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/pinfold/pinfold/pinset"
)

// Board knows the running work of a peer. The zero value is ready to use. It is safe for concurrent use.
type Board struct {
	running sync.Map // the keys are of type *meter

	mu        sync.Mutex
	downloads []*Download // the oldest first
}

type meter struct {
	mu   sync.Mutex
	work pinset.Work
}

type meterKey struct{}

// Begin lists some work until end is called. See pinset.Work for kind and name.
func (b *Board) Begin(ctx context.Context, kind, name string) (_ context.Context, end func()) {
	m := &meter{work: pinset.Work{Kind: kind, Name: name}}
	b.running.Store(m, nil)
	return context.WithValue(ctx, meterKey{}, m), func() { b.running.Delete(m) }
}

// All returns the running work, sorted by kind and name.
func (b *Board) All() []pinset.Work {
	all := append([]pinset.Work{}, b.waits()...)
	for key := range b.running.Range {
		m := key.(*meter)
		m.mu.Lock()
		all = append(all, m.work)
		m.mu.Unlock()
	}
	slices.SortFunc(all, func(a, b pinset.Work) int { return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name)) })
	return all
}

func change(ctx context.Context, f func(*pinset.Work)) {
	if m, ok := ctx.Value(meterKey{}).(*meter); ok {
		m.mu.Lock()
		defer m.mu.Unlock()
		f(&m.work)
	}
}

// Step begins the next step, and counts from zero. A total is 0 if it is not known.
func Step(ctx context.Context, step string, totalFiles, totalBytes uint64) {
	change(ctx, func(w *pinset.Work) {
		*w = pinset.Work{Kind: w.Kind, Name: w.Name, Step: step, TotalFiles: totalFiles, TotalBytes: totalBytes}
	})
}

// StepOfItems is like Step, for a step that works on items.
func StepOfItems(ctx context.Context, step string, total int) {
	change(ctx, func(w *pinset.Work) {
		*w = pinset.Work{Kind: w.Kind, Name: w.Name, Step: step, TotalItems: uint64(total)}
	})
}

// Item counts an item.
func Item(ctx context.Context) { change(ctx, func(w *pinset.Work) { w.Items++ }) }

// File counts a file.
func File(ctx context.Context) { change(ctx, func(w *pinset.Work) { w.Files++ }) }

// Block counts a block.
func Block(ctx context.Context) { change(ctx, func(w *pinset.Work) { w.Blocks++ }) }

// Bytes counts bytes.
func Bytes(ctx context.Context, n int64) { change(ctx, func(w *pinset.Work) { w.Bytes += uint64(n) }) }
