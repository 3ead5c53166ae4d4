package cluster

import (
	"context"
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/cluster/members"
	"github.com/pinfold/pinfold/internal/copies"
	"github.com/pinfold/pinfold/internal/membership"
	"github.com/pinfold/pinfold/internal/stream"
	"github.com/pinfold/pinfold/pinset"
)

// Mirrors returns all mirrors and their progress. This peer comes first.
func (c *Cluster) Mirrors(ctx context.Context) ([]pinset.Mirror, error) {
	mirrors := c.mirrorSettings()
	if len(mirrors) == 0 {
		return nil, nil
	}

	ctx, cancel := context.WithTimeout(ctx, members.StreamTimeout)
	defer cancel()
	for pins, err := range stream.GroupByCID(c.state.SizedPins(ctx, "")) {
		if err != nil {
			return nil, err
		}
		a := copies.Assign(c.reports.View(), pins, 0) // size 0, because pins from SizedPins already contain their size
		for i := range mirrors {
			c.countMirrored(ctx, &mirrors[i], a)
		}
	}
	return mirrors, nil
}

func (c *Cluster) mirrorSettings() []pinset.Mirror {
	a := c.state.Authority()
	var out []pinset.Mirror
	for _, r := range a.Members() {
		for _, setting := range r.Mirrors {
			m := pinset.Mirror{Peer: r.Peer, Name: r.Name, Self: r.Peer == c.self, Of: setting, Idle: membership.WhyMirrorIdle(a, r, setting)}
			if of, err := peer.Decode(setting); err == nil {
				rec, _ := a.Member(of)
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

// countMirrored adds one CID to the totals of a mirror, if the mirror should hold it.
func (c *Cluster) countMirrored(ctx context.Context, m *pinset.Mirror, a copies.Assignment) {
	if of, err := peer.Decode(m.Of); !a.Includes(m.Peer) || err == nil && !a.Includes(of) {
		return
	}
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
