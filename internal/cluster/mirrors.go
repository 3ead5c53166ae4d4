package cluster

import (
	"context"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/internal/cluster/status/copies"
	"github.com/pinfold/pinfold/internal/work/stream"
	"github.com/pinfold/pinfold/pinset"
)

// Mirrors returns all mirrors and their progress. This peer comes first.
func (c *Cluster) Mirrors(ctx context.Context) ([]pinset.Mirror, error) {
	mirrors := c.mirrorSettings()
	if len(mirrors) == 0 {
		return nil, nil
	}

	view := c.reports.View()
	isMirrored := make([]func(pinset.Pin) bool, len(mirrors))
	for i, m := range mirrors {
		isMirrored[i] = mirroredBy(view, m)
	}

	ctx, cancel := context.WithTimeout(ctx, members.StreamTimeout)
	defer cancel()
	hasVersions := map[pinset.ItemKey]bool{}
	for p, err := range c.state.SizedPins(ctx, "") {
		if err != nil {
			return nil, err
		}
		if p.MayFollowAnother() {
			hasVersions[p.ItemKey()] = true
		}
	}

	items := map[mirroredItem][]mirroredVersion{}
	for pins, err := range stream.GroupByCID(c.state.SizedPins(ctx, "")) {
		if err != nil {
			return nil, err
		}
		a := copies.Assign(view, pins, 0) // size 0, because pins from SizedPins already contain their size
		for i := range mirrors {
			if !a.Includes(mirrors[i].Peer) || !slices.ContainsFunc(pins, isMirrored[i]) {
				continue
			}
			v := c.countMirrored(ctx, &mirrors[i], a)
			isVersion := func(p pinset.Pin) bool { return hasVersions[p.ItemKey()] && p.Mode == pinset.Recursive && !p.Split }
			if j := slices.IndexFunc(pins, isVersion); j >= 0 {
				key := mirroredItem{&mirrors[i], pins[j].ItemKey()}
				items[key] = append(items[key], v)
			}
		}
	}

	c.discountShared(ctx, items)
	return mirrors, nil
}

// mirrorMeasureTime limits the time for which Mirrors compares versions. The rest count in full.
const mirrorMeasureTime = 10 * time.Second

type mirroredItem struct {
	mirror *pinset.Mirror
	item   pinset.ItemKey
}

type mirroredVersion struct {
	root      cid.Cid
	size      uint64
	isMissing bool
}

// discountShared takes the blocks out of the mirrors' totals that several versions of an item have.
func (c *Cluster) discountShared(ctx context.Context, items map[mirroredItem][]mirroredVersion) {
	ctx, cancel := context.WithTimeout(ctx, mirrorMeasureTime)
	defer cancel()
	for key, versions := range items {
		// Each version counts with what it adds to those before it, so those that the mirror holds come first.
		var roots []cid.Cid
		var sorted []mirroredVersion
		for _, isMissing := range []bool{false, true} {
			for _, v := range versions {
				if v.isMissing == isMissing {
					roots = append(roots, v.root)
					sorted = append(sorted, v)
				}
			}
		}

		s := NewSizer(ctx, c.fetcher, roots)
		for i := len(sorted) - 1; i > 0 && ctx.Err() == nil; i-- {
			added, err := s.Added(ctx, roots[i], roots[:i])
			if err != nil || added >= sorted[i].size {
				continue
			}
			key.mirror.Bytes -= sorted[i].size - added
			if sorted[i].isMissing {
				key.mirror.Missing -= sorted[i].size - added
			}
		}
	}
}

// mirroredBy returns a function that reports whether a mirror's setting covers a pin.
func mirroredBy(view *allocation.View, m pinset.Mirror) func(pinset.Pin) bool {
	of, err := peer.Decode(m.Of)
	if err != nil {
		return func(pinset.Pin) bool { return m.Of == pinset.MirrorAll }
	}

	contains := view.InPinsetOf(of)
	return func(p pinset.Pin) bool { return contains(allocation.ItemOf(p, 0)) }
}

func (c *Cluster) mirrorSettings() []pinset.Mirror {
	a := c.state.Authority()
	var out []pinset.Mirror
	for _, r := range a.Members() {
		for _, setting := range r.Mirrors {
			m := pinset.Mirror{Peer: r.Peer, Name: r.Name, Self: r.Peer == c.self, Of: setting, Idle: membership.WhyMirrorIdle(a, r, setting)}
			if of, err := peer.Decode(setting); err == nil {
				rec := membership.Mirrored(a, of)
				m.Of = rec.Peer.String()
				m.OfName = rec.Name
			}
			if s := c.reports.Latest(r.Peer); s != nil {
				m.LastReport = s.At
			}
			if m.Self {
				out = slices.Insert(out, 0, m)
			} else {
				out = append(out, m)
			}
		}
	}
	return out
}

// countMirrored adds one CID to the totals of a mirror.
func (c *Cluster) countMirrored(ctx context.Context, m *pinset.Mirror, a copies.Assignment) mirroredVersion {
	size := a.Size
	for _, p := range a.Pins {
		size = max(size, p.Size)
		if p.Created.After(m.Changed) {
			m.Changed = p.Created
		}
	}

	n := uint64(len(a.Pins))
	m.Pins += n
	m.Bytes += size
	if size == 0 {
		m.Unsized += n
	}
	isMissing := !c.reports.CoversAll(ctx, a, m.Peer)
	if isMissing {
		m.Behind += n
		m.Missing += size
	}
	return mirroredVersion{a.Pins[0].CID, size, isMissing}
}
