package split

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	ipld "github.com/ipfs/go-ipld-format"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/dag/parts"
	"github.com/pinfold/pinfold/internal/dag/private"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/pinset"
)

const placeholderLife = 7 * 24 * time.Hour // time without progress after which an unfinished add expires

// Plan implements cluster.Splitter.
func (s *Splitter) Plan(p pinset.Pin, size uint64, fitsHere bool) (split bool, err error) {
	view := s.members.Reports().View()
	item := wholeItem(p)
	others := slices.DeleteFunc(view.Ranked(item), func(id peer.ID) bool { return id == s.cfg.Self })
	needed := max(1, view.Allocate(item).Required)
	goesElsewhere := !fitsHere && size >= MinSize && len(others) >= needed && !slices.Contains(p.Include, s.cfg.Self)
	if !p.Split && !goesElsewhere && !TooLarge(view, p, size) {
		return false, nil
	}
	return true, CheckRoom(view, p, size)
}

// runningAdd is one call of Add.
type runningAdd struct {
	cancel context.CancelCauseFunc
	ended  chan struct{}
}

// takeOver ends an earlier call of Add for the same placeholder. Its client may be gone without
// the connection knowing it.
func (s *Splitter) takeOver(ctx context.Context, key string) (_ context.Context, end func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	own := &runningAdd{cancel, make(chan struct{})}
	s.mu.Lock()
	earlier := s.adds[key]
	s.adds[key] = own
	s.mu.Unlock()
	if earlier != nil {
		earlier.cancel(pinset.Errorf(pinset.KindConflict, "another command has begun to add the same data"))
		select {
		case <-earlier.ended:
		case <-time.After(5 * time.Second): // it can wait for its client, but no longer changes anything
		}
	}

	return ctx, func() {
		cancel(nil)
		close(own.ended)
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.adds[key] == own {
			delete(s.adds, key)
		}
	}
}

// Add implements cluster.Splitter.
func (s *Splitter) Add(ctx context.Context, in cluster.SplitAdd) error {
	p := in.Options
	holder := pinset.Pin{
		CID: pinset.PlaceholderCID(fmt.Sprintf("%s %q %q %s", s.cfg.Self, p.Name, in.From, p.Raid)), Owner: p.Owner,
		Name: p.Name, Item: p.Item,
		Replication: p.Replication, Tags: p.Tags, Include: p.Include, By: p.By, Priority: p.Priority, ExpireAt: s.cfg.Clock.Now().Add(placeholderLife),
		Split: true, Raid: p.Raid, Scale: ScaleOf(s.members.Reports().View(), p),
	}

	holder.PartSet = s.partSetOf(p)
	if p.IsPrivate() {
		holder = holder.AsPrivate(nil)
	}
	ctx, end := s.takeOver(ctx, holder.Key())
	defer end()
	err := s.cfg.Pins.ChangePins(ctx, []pinset.Pin{holder}, func(int, pinset.Pin, bool) (pinset.Pin, bool) { return holder, true })
	if err == nil {
		holder, err = s.cfg.State.Pin(ctx, holder.CID, holder.Owner) // it keeps the scale of an earlier attempt
	}
	if err != nil {
		return err
	}

	handed, err := s.HandOver(ctx, holder, in.Report, func(ctx context.Context, c *parts.Cutter) error { return in.Import(ctx, sinkOf(ctx, c, in.Private)) })
	if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}

	ctx = context.WithoutCancel(ctx) // the members have the data, so finish even if the client has gone
	return s.Complete(ctx, holder, handed, func() (pinset.Pin, error) {
		return in.Write(ctx, func(p pinset.Pin) pinset.Pin { return handed.Into(p, holder) })
	})
}

// partSetOf returns the PartSet for a pin that this peer cuts. It is the same for all versions of an
// item. It differs between members.
func (s *Splitter) partSetOf(p pinset.Pin) string {
	item := p.Name
	if item == "" {
		item = fmt.Sprint(uint64(allocation.PlacementKeyOf(p)))
	}
	return fmt.Sprintf("%.8x", sha256.Sum256(fmt.Appendf(nil, "%s %q %q", s.cfg.Self, pinset.UserOf(p.Owner), item)))
}

// sinkOf returns the DAG service for an importer whose blocks go to a Cutter. encrypted can be nil.
func sinkOf(ctx context.Context, c *parts.Cutter, encrypted *private.Folder) ipld.DAGService {
	return unixfs.NewSink(func(nd ipld.Node) error {
		if leaf, ok := nd.(unixfs.Leaf); ok {
			return c.AddLeaf(parts.Entry{CID: leaf.CID, Size: leaf.Bytes, Load: leaf.Load})
		}
		if unixfs.IsImported(nd) {
			return nil // the root of a replayed file, whose blocks have come already
		}
		if encrypted != nil && encrypted.IsOpening(nd) {
			if err := c.AddToIndex(ctx, nd); err != nil {
				return err
			}
		}
		return c.Add(nd)
	})
}

// extend keeps a placeholder from expiring while its add makes progress.
func (s *Splitter) extend(ctx context.Context, p pinset.Pin) (err error) {
	if end := s.cfg.Clock.Now().Add(placeholderLife); p.IsPlaceholder() && end.Sub(p.ExpireAt) > 24*time.Hour {
		_, err = s.change(ctx, p, func(p pinset.Pin) pinset.Pin { p.ExpireAt = end; return p })
	}
	return err
}
