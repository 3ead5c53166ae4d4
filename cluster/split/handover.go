package split

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/internal/parts"
	"github.com/pinfold/pinfold/pinset"
)

const (
	maxWaiting = 64              // maximum number of parts or stripes that wait for their holders
	fullTime   = 3 * time.Minute // time that full members have to make room for a part
)

// Handed is the result of a handover.
type Handed struct {
	Listed []parts.Listing // all parts, the manifest last
	Bytes  uint64          // size of the DAG, with repeated blocks counted once
}

// Into returns a split pin with the fields that describe the handed parts.
func (h Handed) Into(p, unfinished pinset.Pin) pinset.Pin {
	p.Split, p.Raid, p.Scale, p.Size = true, unfinished.Raid, unfinished.Scale, h.Bytes
	p.Parts, p.Manifest = uint32(len(h.Listed)), h.Listed[len(h.Listed)-1].CID.String()
	return p
}

// handover is one call of HandOver.
type handover struct {
	*Splitter
	parent pinset.Pin
	report func(pinset.Handover)

	mu       sync.Mutex
	progress pinset.Handover
}

// HandOver cuts the DAG that feed passes to the Cutter, and returns when each part has its
// minimum of copies. The parts belong to unfinished, which must be in the pinset with its Scale.
// Parts that have their copies already are not sent again. report can be nil; its calls do not
// overlap. The error is KindRefused if the members have no space.
//
// To finish, call Complete.
func (s *Splitter) HandOver(ctx context.Context, unfinished pinset.Pin, report func(pinset.Handover), feed func(context.Context, *parts.Cutter) error) (out Handed, err error) {
	h := &handover{Splitter: s, parent: unfinished, report: report}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(maxWaiting + 1)
	g.Go(func() error {
		cutter := parts.NewCutter(unfinished, func(unit []parts.Part) error { return h.put(ctx, g, unit) })
		err := feed(ctx, cutter)
		if err == nil {
			out.Listed, err = cutter.Finish()
		}
		out.Bytes = cutter.Bytes()
		return err
	})
	return out, g.Wait()
}

// put pins a part or the shards of a stripe, and keeps them in the spool until they have arrived.
func (h *handover) put(ctx context.Context, g *errgroup.Group, unit []parts.Part) error {
	parent, err := h.cfg.State.Pin(ctx, h.parent.CID, h.parent.Owner)
	if err != nil {
		return pinset.Wrap(pinset.KindOf(err), err, "the pin was removed while it was being split")
	}
	if err := h.extend(ctx, parent); err != nil {
		return err
	}
	parent.Manifest, parent.Raid = "", h.parent.Raid // a user can change the other options meanwhile
	listed := make([]parts.Listing, len(unit))
	for i, p := range unit {
		listed[i] = p.Listing
	}
	remove, err := h.spool.put(ctx, unit)
	if err != nil {
		return err
	}
	if err := h.writeParts(ctx, parent, listed); err != nil {
		remove()
		return err
	}
	g.Go(func() error {
		defer remove()
		return h.await(ctx, listed, parent.Raid)
	})
	return nil
}

// await waits until the holders have a part, or the shards of a stripe.
func (h *handover) await(ctx context.Context, unit []parts.Listing, raid pinset.Raid) error {
	var bytes uint64
	spare := 0 // number of shards that need not wait for a holder who is offline, because the stripe survives another loss
	if len(unit) > 1 {
		spare = raid.Parity() - 1
	}
	for _, l := range unit {
		arrived, err := h.awaitPart(ctx, l.CID, spare > 0)
		if err != nil {
			return err
		}
		if !arrived {
			spare--
		}
		if !l.Index && int(l.Shard) <= raid.Data() {
			bytes += l.Size
		}
	}
	h.update(func(p *pinset.Handover) { p.Bytes, p.WaitsFor = p.Bytes+bytes, nil })
	return nil
}

// awaitPart waits until a part has its minimum of copies. If maySkip is set, it returns false
// instead of waiting for holders who are offline.
func (h *handover) awaitPart(ctx context.Context, k cid.Cid, maySkip bool) (arrived bool, err error) {
	fullSince := time.Now()
	for s, err := range h.cfg.Status.Watch(ctx, k) {
		switch {
		case err != nil:
			return false, err
		case len(s.Pins) == 0:
			return false, pinset.NotFound("the pin was removed while it was being split")
		case s.Stored():
			return true, nil
		}
		awaited := slices.DeleteFunc(slices.Clone(s.Holdings), func(m pinset.Holding) bool { return !m.Assigned || m.Status == pinset.StatusPinned })
		if maySkip && len(awaited) > 0 && !slices.ContainsFunc(awaited, func(m pinset.Holding) bool { return !m.Offline }) {
			return false, nil
		}
		mayCome := func(m pinset.Holding) bool {
			return m.Status == pinset.StatusPinning || m.Assigned && m.Status != pinset.StatusPinned && m.Status != pinset.StatusRefused
		}
		if slices.ContainsFunc(s.Holdings, mayCome) {
			fullSince = time.Now()
		} else if time.Since(fullSince) > fullTime {
			return false, pinset.Errorf(pinset.KindRefused, "the members have no room for a part: %s", s.Reason).
				WithHint("lend more disk space with `pinfold give SIZE`, or invite somebody; parts that have arrived are not sent again")
		}
		h.update(func(p *pinset.Handover) {
			p.WaitsFor = nil
			for _, m := range awaited {
				p.WaitsFor = append(p.WaitsFor, m.Name)
			}
		})
	}
	return false, context.Cause(ctx)
}

func (h *handover) update(change func(*pinset.Handover)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if change(&h.progress); h.report != nil {
		h.report(h.progress)
	}
}

// Complete ends a handover. write must store the finished pin (see Handed.Into), and return its
// CID and owner. Complete then gives it the parts. If this is interrupted, any writer can do it
// from the manifest.
func (s *Splitter) Complete(ctx context.Context, unfinished pinset.Pin, handed Handed, write func() (pinset.Pin, error)) error {
	parent, err := write()
	if err == nil {
		parent, err = s.cfg.State.Pin(ctx, parent.CID, parent.Owner)
	}
	if err != nil {
		return err
	}
	s.writing.Lock()
	defer s.writing.Unlock()
	if parent.Manifest != handed.Listed[len(handed.Listed)-1].CID.String() {
		return nil // another member has been faster; the parts of this handover are removed later
	}
	if err := s.writeParts(ctx, parent, handed.Listed); err != nil {
		return err
	}
	left, err := s.cfg.Status.PartsOf(ctx, unfinished)
	if err != nil {
		return err
	}
	return s.removeParts(ctx, unfinished.OwnerOfParts(), left)
}

// writeParts writes the pins of parts, even if they have not changed.
func (s *Splitter) writeParts(ctx context.Context, parent pinset.Pin, listed []parts.Listing) error {
	pins := make([]pinset.Pin, len(listed))
	for i, l := range listed {
		pins[i] = l.Pin(parent)
	}
	return s.cfg.Pins.ChangePins(ctx, pins, func(i int, _ pinset.Pin, _ bool) (pinset.Pin, bool) { return pins[i], true })
}

const maxOps = 500 // maximum number of changes in one commit

func (s *Splitter) removeParts(ctx context.Context, owner string, cids []cid.Cid) error {
	for group := range slices.Chunk(cids, maxOps) {
		ops := make([]pinset.Op, len(group))
		for i, k := range group {
			ops[i].Key = pinset.Key(k, owner)
		}
		if _, err := s.cfg.State.Commit(ctx, ops...); err != nil {
			return err
		}
	}
	return nil
}
