package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/pinset"
)

// finish heals the network, starts all members, and checks that they agree.
func (p *simulation) finish(ctx context.Context) error {
	p.network.Heal()
	for _, o := range p.peers {
		if o.RemovedButRunning && !o.Removed {
			o.Removed = true
			if err := o.Stop(); err != nil {
				return err
			}
		}
	}

	members := 0
	for _, o := range p.peers {
		neverJoined := o.Bootstrap == nil && o.Number > 0 && !o.Running()
		if o.Removed || neverJoined {
			continue
		}
		members++
		if err := p.restart(ctx, o); err != nil {
			return err
		}
	}

	for _, o := range p.peers {
		if a := o.authority(); a == nil || a.IsMember(o.Key.ID()) || !a.EverMember(o.Key.ID()) {
			continue
		}
		for began := time.Now(); !p.removalKnown(o); time.Sleep(time.Second) { // it left while it was alone
			if time.Since(began) > p.timeout {
				return fmt.Errorf("no other peer knows that peer %d left", o.Number)
			}
		}

		o.Removed = true
		members--
		if err := o.Stop(); err != nil {
			return err
		}
	}

	if err := p.awaitAgreement(ctx, members); err != nil {
		return err
	}
	return p.check(ctx)
}

// restart starts a stopped peer. A peer that could not join, because its only known peer
// is gone, gets a new invite from the founder.
func (p *simulation) restart(ctx context.Context, o *Peer) error {
	stranded := len(o.Bootstrap) == 1 && !p.memberKnown(o) && slices.ContainsFunc(p.peers, func(g *Peer) bool {
		return (g.Removed || !g.Running()) && o.Bootstrap[0].ID == g.Key.ID()
	})
	if stranded {
		if err := o.Stop(); err != nil {
			return err
		}
		o.Bootstrap = []peer.AddrInfo{p.peers[0].AddrInfo()}
	}
	if o.Running() {
		return nil
	}
	return o.Start(ctx)
}

// awaitAgreement waits until all running peers are members, are connected, have the same
// state, and know that of each other.
func (p *simulation) awaitAgreement(ctx context.Context, members int) error {
	for start := time.Now(); ; time.Sleep(250 * time.Millisecond) {
		err := p.difference(members)
		if err == nil {
			p.cluster.Log.Info("agreed", "after", time.Since(start))
			return nil
		}
		if time.Since(start) > p.timeout {
			return fmt.Errorf("no agreement after %v: %w", p.timeout, err)
		}
	}
}

func (p *simulation) difference(members int) error {
	var first *Peer
	for _, o := range p.peers {
		if !o.Running() {
			continue
		}
		if first == nil {
			first = o
		}
		if n := len(o.State.Authority().Members()); n != members {
			return fmt.Errorf("peer %d knows %d members of %d", o.Number, n, members)
		}

		mine := o.State.Summary()
		for _, s := range o.Net.Peers() {
			if !s.Connected {
				return fmt.Errorf("peer %d is not connected to %s: %s", o.Number, shortID(s.ID), s.Error)
			}
			if s.LastSeen.IsZero() || s.Digest != mine.Digest {
				return fmt.Errorf("peer %d has received digest %[4]x from %[2]s at %[3]v, and has %[5]x itself", o.Number, shortID(s.ID), s.LastSeen, s.Digest[:4], mine.Digest[:4])
			}
		}

		if a, b := first.State.Summary(), o.State.Summary(); a.Digest != b.Digest || a.Count != b.Count {
			return fmt.Errorf("peer %d has %v, peer %d has %v", first.Number, a, o.Number, b)
		}
	}
	return nil
}

// checkSnapshots checks that all peers began each epoch with the same snapshot.
func (p *simulation) checkSnapshots() error {
	for _, o := range p.peers {
		if !o.Running() {
			continue
		}
		info, err := o.State.Info()
		if err != nil || info.Snapshot == "" {
			continue // the first epoch, or a broken store, which checkHealth reports
		}
		if p.snapshots == nil {
			p.snapshots = make(map[uint64]string)
		}
		if other, ok := p.snapshots[info.Epoch]; ok && other != info.Snapshot {
			return fmt.Errorf("epoch %d began with snapshot %s at peer %d, and with %s elsewhere", info.Epoch, info.Snapshot, o.Number, other)
		}
		p.snapshots[info.Epoch] = info.Snapshot
	}
	return nil
}

// check checks the state of every peer, and that all states are equal. For a peer in the
// latest epoch, it also rebuilds the state from the deltas.
func (p *simulation) check(ctx context.Context) error {
	var first map[string][]byte
	var plan map[string]allocation.Placement
	var latest *Peer
	var deltas history // of latest
	numbers, err := p.announced.all()
	if err != nil {
		return err
	}

	for _, o := range p.peers {
		if !o.Running() {
			continue
		}
		h, values, err := p.checkState(ctx, o)
		for i := 0; err == nil && i < len(h.blocks); i++ {
			err = numbers.add(h.blocks[i])
		}

		if err != nil {
			return fmt.Errorf("peer %d: %w", o.Number, err)
		}
		placed, err := allocate(ctx, o.State)
		if err != nil {
			return fmt.Errorf("peer %d: %w", o.Number, err)
		}
		if first == nil {
			first, plan = values, placed
		}
		if latest == nil || o.State.Epoch() > latest.State.Epoch() {
			latest, deltas = o, h
		}
		if diff := cmp.Diff(first, values); diff != "" {
			return fmt.Errorf("peer %d differs: %s", o.Number, diff)
		}
		if diff := cmp.Diff(plan, placed); diff != "" {
			return fmt.Errorf("peer %d allocates differently: %s", o.Number, diff)
		}
	}

	if err := p.checkRebuilt(ctx, latest, deltas); err != nil {
		return fmt.Errorf("peer %d: %w", latest.Number, err)
	}
	return p.checkSnapshots()
}

// checkState checks the state of one peer. It returns its deltas and the values of all
// pins.
func (p *simulation) checkState(ctx context.Context, o *Peer) (history, map[string][]byte, error) {
	values := make(map[string][]byte)
	have := make(map[string]bool)
	for pin, err := range o.State.Pins(ctx, "") {
		if err != nil {
			return history{}, nil, err
		}
		have[pin.Key()] = true
		if values[pin.Key()], err = pin.Encode(); err != nil {
			return history{}, nil, err
		}
	}

	if err := p.oracle.check(have); err != nil {
		return history{}, nil, err
	}
	h, err := readHistory(ctx, o.State)
	if err != nil {
		return h, nil, err
	}

	info, err := o.State.Info()
	if err != nil {
		return h, nil, err
	}
	if uint64(len(h.blocks)) != info.Blocks {
		return h, nil, fmt.Errorf("%d deltas below the heads, %d in the log", len(h.blocks), info.Blocks)
	}
	if err := errors.Join(h.checkOrder(), h.checkHeads(o.State.Authority(), p.Peers), p.checkHealth(o)); err != nil {
		return h, nil, err
	}
	if h.compacted {
		return h, values, nil // the deltas before the snapshot are gone; checkRebuilt covers this
	}

	want := h.replay()
	maps.DeleteFunc(want, func(key string, _ []byte) bool { return !strings.HasPrefix(key, pinset.PinPrefix) })
	if diff := cmp.Diff(want, values); diff != "" {
		return h, nil, fmt.Errorf("its state differs from a replay of its deltas: %s", diff)
	}
	return h, values, nil
}

// checkHealth returns an error if a peer reports a problem. Problems that removed peers
// cause are expected: others refuse their late deltas.
func (p *simulation) checkHealth(o *Peer) error {
	for _, e := range o.State.Health() {
		if !slices.ContainsFunc(p.peers, func(o *Peer) bool { return o.Removed && strings.Contains(e.Title+e.Detail, o.Key.ID().String()) }) {
			return fmt.Errorf("state health: %s: %s (%s)", e.Code, e.Title, e.Detail)
		}
	}
	for _, e := range o.Net.Health() {
		removed := slices.ContainsFunc(p.peers, func(o *Peer) bool { return o.Removed })
		if !removed { // a peer that does not know of the removal yet sends invalid changes
			return fmt.Errorf("network health: %s: %s (%s)", e.Code, e.Title, e.Detail)
		}
	}
	return nil
}

// allocate returns the holders of each pin.
func allocate(ctx context.Context, s *crdtstate.State) (map[string]allocation.Placement, error) {
	var members []allocation.Member
	for _, r := range s.Authority().Members() {
		members = append(members, allocation.Member{ID: r.Peer, Cap: r.Lent >> 20, Domains: r.Domains(), Tags: r.Tags, Incarnation: r.Incarnation})
	}

	view := allocation.NewView(members, allocation.Policy{FillDays: 30, Replication: pinset.Replication{Min: 2, Max: 3}})
	out := make(map[string]allocation.Placement)
	for pin, err := range s.Pins(ctx, "") {
		if err != nil {
			return nil, err
		}
		out[pin.Key()] = view.Allocate(allocation.ItemOf(pin, 0))
	}
	return out, nil
}
