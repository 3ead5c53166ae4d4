// Package stream reads long sequences, such as the pinset, with little memory.
package stream

import (
	"iter"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// Reader reads a sequence in its own goroutine, so that several sequences can be read at
// the same time. The goroutine passes on the elements in pages, which is faster than one
// by one.
type Reader[T any] struct {
	pages   chan []T
	stopped chan struct{}
	page    []T   // remaining elements of the current page
	failed  error // error that ended the sequence; valid when pages is closed
	Err     error // set to failed once the caller has read all elements
}

// Peek returns the next element of the sequence, or nil at the end. It returns the same
// element again until the caller calls Skip. The pointer is valid only until then.
func (r *Reader[T]) Peek() *T {
	for open := true; len(r.page) == 0; {
		if r.page, open = <-r.pages; !open {
			r.Err = r.failed
			return nil
		}
	}
	return &r.page[0]
}

func (r *Reader[T]) Skip() { r.page = r.page[1:] }

// Stop ends the goroutine that reads the sequence. If the goroutine may be waiting for a
// request, cancel the request first.
func (r *Reader[T]) Stop() {
	close(r.stopped)
	for range r.pages {
	}
}

const (
	pageSize   = 256
	pagesAhead = 4 // number of full pages that can wait for the caller
)

func Start[T any](seq iter.Seq2[T, error]) *Reader[T] {
	r := &Reader[T]{pages: make(chan []T, pagesAhead), stopped: make(chan struct{})}
	go func() {
		defer close(r.pages)
		var ring [pagesAhead + 2][]T // the waiting pages, the one that the caller reads, and the one that is being filled
		at := 0
		for v, err := range seq {
			r.failed = err
			if err != nil {
				break
			}
			if ring[at] = append(ring[at], v); len(ring[at]) < pageSize {
				continue
			}

			select {
			case r.pages <- ring[at]:
			case <-r.stopped:
				return
			}

			at = (at + 1) % len(ring)
			ring[at] = ring[at][:0]
		}
		r.pages <- ring[at] // cannot block for ever, because Stop drains the channel
	}()
	return r
}

// Ahead reads a sequence in a separate goroutine, before the caller needs it.
func Ahead[T any](seq iter.Seq2[T, error]) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		r := Start(seq)
		defer r.Stop()
		for v := r.Peek(); v != nil; v = r.Peek() {
			if !yield(*v, nil) {
				return
			}
			r.Skip()
		}
		if r.Err != nil {
			var zero T
			yield(zero, r.Err)
		}
	}
}

// SameCID reports whether two CIDs are equal, apart from their version.
func SameCID(a, b cid.Cid) bool { return pinset.CompareCIDs(a, b) == 0 }

// GroupByCID yields the pins of each CID as one group. The pins must be sorted.
func GroupByCID(pins iter.Seq2[pinset.Pin, error]) iter.Seq2[[]pinset.Pin, error] {
	return func(yield func([]pinset.Pin, error) bool) {
		var group []pinset.Pin
		for p, err := range pins {
			if err != nil {
				yield(nil, err)
				return
			}
			if len(group) > 0 && !SameCID(p.CID, group[0].CID) {
				if !yield(group, nil) {
					return
				}
				group = nil
			}
			group = append(group, p)
		}

		if len(group) > 0 {
			yield(group, nil)
		}
	}
}

// WithIdleTimeout ends a sequence with an error if the next element takes longer than the
// timeout.
func WithIdleTimeout[T any](timeout time.Duration, cancel func(), seq iter.Seq2[T, error]) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		timer := time.AfterFunc(timeout, cancel)
		defer timer.Stop()
		for v, err := range seq {
			if !timer.Stop() && err != nil {
				err = pinset.Errorf(pinset.KindUnavailable, "no answer within %s: %w", pinset.FormatDuration(timeout), err)
			}
			if !yield(v, err) || err != nil {
				return
			}
			timer.Reset(timeout)
		}
	}
}
