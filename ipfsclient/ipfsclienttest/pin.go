package ipfsclienttest

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/dag/wrapper"
	"github.com/pinfold/pinfold/pinset"
)

// progressInterval is the time between two progress reports of a pin, which is the same
// as in Kubo.
const progressInterval = 500 * time.Millisecond

// Pin implements ipfsclient.Pinner. It treats existing pins in the same way as Kubo.
func (f *Fake) Pin(ctx context.Context, c cid.Cid, opts pinset.PinOptions) error {
	call := Call{Op: OpPin, CID: c, Mode: opts.Mode, Name: opts.Name}
	w, isWrapper := wrapper.Parse(c)
	if isWrapper {
		call.CID, call.Mode = w.Item, w.Mode
	}

	return f.do(ctx, call, func() error {
		if len(opts.Name) > 255 {
			return pinset.Invalid("pin %s (fake): name of %d bytes: at most 255", c, len(opts.Name))
		}
		if err := f.gcLock.Acquire(ctx, 1); err != nil {
			return ended(call, context.Cause(ctx))
		}
		defer f.gcLock.Release(1)

		if err := f.diskError(); err != nil {
			return err
		}
		if opts.Stored {
			if old, err := f.pinOf(c); err == nil && old.Mode == pinset.Recursive {
				return nil
			}
			if _, err := f.dagSize(ctx, call.CID, call.Mode); err != nil {
				return err
			}
		}
		if err := f.dropForRepin(c, opts.Mode); err != nil {
			return err
		}

		p, err := f.fetch(ctx, call, opts)
		if err != nil {
			return err
		}

		p.name = opts.Name
		p.mode = opts.Mode
		f.mu.Lock()
		defer f.mu.Unlock()
		delete(f.unpinned, call.CID)
		f.pins[c] = p
		f.noteWrapper(call.CID, c)
		return nil
	})
}

// HasOwner implements ipfsclient.Pinner.
func (f *Fake) HasOwner() bool { return f.hasOwner.Load() }

// SetOwner changes the result of HasOwner.
func (f *Fake) SetOwner(has bool) { f.hasOwner.Store(has) }

// noteWrapper records the CID under which a DAG was pinned. f.mu must be held.
func (f *Fake) noteWrapper(item, pinned cid.Cid) {
	if !slices.Contains(f.pinsOf(item), pinned) {
		f.wrappers[item] = append(f.wrappers[item], pinned)
	}
}

// pinsOf returns the CIDs whose pins can hold a DAG. f.mu must be held.
func (f *Fake) pinsOf(c cid.Cid) []cid.Cid { return append([]cid.Cid{c}, f.wrappers[c]...) }

// largestPin returns the pin that holds most of a simulated DAG, or zero. f.mu must be held.
func (f *Fake) largestPin(c cid.Cid) (largest pinned) {
	for _, k := range f.pinsOf(c) {
		if p := f.pins[k]; p.simulated && p.bytes >= largest.bytes {
			largest = p
		}
	}
	return largest
}

// dropForRepin removes the recursive pin of a CID before the CID is pinned again, as Kubo
// does. If the new pin fails, the CID is no longer pinned.
func (f *Fake) dropForRepin(c cid.Cid, mode pinset.Mode) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	old, ok := f.pins[c]
	switch {
	case !ok, old.mode == pinset.Direct:
	case mode == pinset.Direct:
		return pinset.Errorf(pinset.KindConflict, "pin %s (fake): already pinned recursively", c)
	default:
		f.unpinLocked(c)
	}
	return nil
}

func report(opts pinset.PinOptions, p pinset.Progress) {
	if opts.Received != nil {
		opts.Received(p.Bytes - min(p.Bytes, opts.FetchedEarlier))
	}
	if opts.Progress != nil {
		opts.Progress(p)
	}
}

func (f *Fake) fetch(ctx context.Context, call Call, opts pinset.PinOptions) (pinned, error) {
	if size, ok := f.world.simulatedDAG(call.CID); ok {
		return f.fetchSimulated(ctx, call, size, opts)
	}
	var got pinset.Progress
	seen := cid.NewSet()
	for todo := []cid.Cid{call.CID}; len(todo) > 0; {
		c := todo[len(todo)-1]
		todo = todo[:len(todo)-1]
		if !seen.Visit(c) {
			continue
		}

		n, err := f.dag().online.Get(ctx, c)
		if cause := context.Cause(ctx); cause != nil {
			return pinned{}, ended(call, cause)
		} else if err != nil {
			return pinned{}, err
		}

		got.Blocks++
		got.Bytes += uint64(len(n.RawData()))
		links, err := dagwalk.Links(c, n.RawData())
		if err != nil {
			return pinned{}, err
		}
		if opts.Reserve != nil && !opts.Reserve(got.Bytes) {
			return pinned{}, noRoom(call)
		}
		if c.Equals(call.CID) && opts.Announced != nil && !opts.Announced(dagwalk.DeclaredSize(uint64(len(n.RawData())), links)) {
			return pinned{}, noRoom(call)
		}
		if call.Mode == pinset.Recursive {
			for _, l := range links {
				todo = append(todo, l.CID)
			}
		}
	}

	report(opts, got)
	return pinned{}, nil
}

func noRoom(call Call) error {
	return pinset.NoSpace("pin %s (fake): not enough disk quota", call.CID)
}

func (f *Fake) fetchSimulated(ctx context.Context, call Call, size pinset.Progress, opts pinset.PinOptions) (pinned, error) {
	declared := size.Bytes
	if f.cfg.HideSize {
		declared = 0
	}
	if opts.Announced != nil && !opts.Announced(declared) {
		return pinned{}, noRoom(call)
	}
	if call.Mode == pinset.Direct && size.Blocks > 1 {
		size = pinset.Progress{Blocks: 1, Bytes: size.Bytes / size.Blocks}
	}

	p := pinned{simulated: true, bytes: size.Bytes, count: uint32(size.Blocks)}
	block := cmp.Or(f.cfg.Block, f.cfg.Speed*uint64(progressInterval)/uint64(time.Second), size.Bytes)
	for got := uint64(0); ; {
		here := min(max(f.leftover(call.CID), f.pinnedBytes(call.CID)), size.Bytes)
		n := max(min(block, size.Bytes-got), here-min(here, got))
		if opts.Reserve != nil && !opts.Reserve(got+n) {
			return p, noRoom(call)
		}
		if err := f.storeSimulated(call.CID, got, n); err != nil {
			return p, err
		}

		got += n
		if got >= size.Bytes {
			report(opts, size)
			return p, nil
		}
		if f.cfg.Speed > 0 && got > here {
			if err := Slow(time.Duration(n*uint64(time.Second)/f.cfg.Speed))(ctx, call); err != nil {
				return p, err
			}
		}
		report(opts, pinset.Progress{Blocks: size.Blocks * got / size.Bytes, Bytes: got})
	}
}

// leftover returns how many bytes of a simulated DAG the node still has from earlier
// pins.
func (f *Fake) leftover(c cid.Cid) uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.unpinned[c]
}

// pinnedBytes returns how many intact bytes of a simulated DAG the pins hold.
func (f *Fake) pinnedBytes(c cid.Cid) uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	if p := f.largestPin(c); !p.lost {
		return p.bytes
	}
	return 0
}

// storeSimulated stores a range of bytes of a simulated DAG. Bytes that the node still
// has from an earlier pin do not need additional space.
func (f *Fake) storeSimulated(c cid.Cid, offset, length uint64) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	have := max(f.unpinned[c], f.largestPin(c).bytes)
	if offset+length <= have {
		return nil
	}

	more := offset + length - have
	if err := f.full(more); err != nil {
		return err
	}

	f.simulatedBytes.Add(more)
	f.unpinned[c] = offset + length
	f.callWatch(c, offset+length)
	return nil
}

// Unpin implements ipfsclient.Pinner.
func (f *Fake) Unpin(ctx context.Context, c cid.Cid, mode pinset.Mode) error {
	w, _ := wrapper.Parse(c)
	return f.do(ctx, Call{Op: OpUnpin, CID: w.Item, Mode: mode}, func() error {
		f.mu.Lock()
		defer f.mu.Unlock()
		if p, ok := f.pins[c]; ok && p.mode == pinset.Recursive && mode == pinset.Direct {
			return pinset.Errorf(pinset.KindConflict, "unpin %s (fake): it is pinned recursively", c)
		}
		f.unpinLocked(c)
		return nil
	})
}

func (f *Fake) unpinLocked(c cid.Cid) {
	p, ok := f.pins[c]
	if !ok {
		return
	}
	delete(f.pins, c)
	w, _ := wrapper.Parse(c)
	c = w.Item
	switch {
	case f.largestPin(c).bytes >= p.bytes && p.bytes > 0:
	case p.simulated && f.cfg.DeleteOnUnpin:
		f.simulatedBytes.Add(-p.bytes)
		f.callWatch(c, 0)
	case p.simulated:
		f.unpinned[c] = p.bytes
	}
}

// callWatch calls Config.Watch with the number of bytes of a simulated DAG that the node
// has now. f.mu must be held.
func (f *Fake) callWatch(c cid.Cid, bytes uint64) {
	if f.cfg.Watch != nil {
		f.cfg.Watch(c, bytes)
	}
}

// PinOf implements ipfsclient.Pinner.
func (f *Fake) PinOf(ctx context.Context, c cid.Cid) (pin pinset.NodePin, err error) {
	err = f.do(ctx, Call{Op: OpPinOf, CID: c}, func() (err error) {
		pin, err = f.pinOf(c)
		return err
	})
	return pin, err
}

func (f *Fake) pinOf(c cid.Cid) (pinset.NodePin, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	p, ok := f.pins[c]
	if !ok {
		return pinset.NodePin{}, pinset.NotFound("pin %s (fake): not pinned", c)
	}
	return pinset.NodePin{CID: c, Mode: p.mode, Name: p.name}, nil
}

// Pins implements ipfsclient.Pinner.
func (f *Fake) Pins(ctx context.Context) iter.Seq2[pinset.NodePin, error] {
	return func(yield func(pinset.NodePin, error) bool) {
		err := f.do(ctx, Call{Op: OpPins}, func() error {
			for _, c := range f.pinnedCIDs() {
				if err := context.Cause(ctx); err != nil {
					return ended(Call{Op: OpPins}, err)
				}
				p, err := f.pinOf(c)
				if err != nil {
					continue // the pin was removed during the listing
				}
				if !yield(p, nil) {
					return errLeft
				}
			}
			return nil
		})
		if err != nil && err != errLeft {
			yield(pinset.NodePin{}, err)
		}
	}
}

func (f *Fake) pinnedCIDs() []cid.Cid {
	f.mu.Lock()
	defer f.mu.Unlock()
	out := make([]cid.Cid, 0, len(f.pins))
	for c := range f.pins {
		out = append(out, c)
	}
	return out
}
