package cluster

import (
	"context"
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/internal/cluster/status/copies"
	"github.com/pinfold/pinfold/internal/stream"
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
	for pins, err := range stream.GroupByCID(c.state.SizedPins(ctx, "")) {
		if err != nil {
			return nil, err
		}
		a := copies.Assign(view, pins, 0) // size 0, because pins from SizedPins already contain their size
		for i := range mirrors {
			if a.Includes(mirrors[i].Peer) && slices.ContainsFunc(pins, isMirrored[i]) {
				c.countMirrored(ctx, &mirrors[i], a)
			}
		}
	}
	return mirrors, nil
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
func (c *Cluster) countMirrored(ctx context.Context, m *pinset.Mirror, a copies.Assignment) {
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
	if !c.reports.CoversAll(ctx, a, m.Peer) {
		m.Behind += n
		m.Missing += size
	}
}
