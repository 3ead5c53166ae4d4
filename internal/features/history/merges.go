package history

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	ds "github.com/ipfs/go-datastore"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/storage/journal"
	"github.com/pinfold/pinfold/internal/storage/stored"
	"github.com/pinfold/pinfold/pinset"
)

const (
	maxMerges         = 100
	maxContested      = 200     // maximum number of pins that a merge lists; further pins are only counted
	maxRecentRemovals = 100_000 // when recentRemovals has more entries, findRepinned clears it, and can miss conflicts

	mergeIdle = 5 * time.Second // a merge is complete if none of its changes has arrived for this long

	spreadTime = 3 * time.Second // a change reaches all connected members within this time
)

// mergeLog records merges. A merge is a period in which this peer receives changes that
// other members have made while they were not connected to it.
type mergeLog struct {
	finished       *journal.Journal[Merge]
	recentRemovals map[string]recentRemoval // maps the key of each recently removed pin to its removal; only readLog uses this map
	arrivals       []arrival                // the changes of pins in the last spreadTime, and the one before them; only readLog uses this list

	stored stored.Value[*Merge] // has current, so that a crash does not lose it

	mu        sync.Mutex
	current   *Merge
	isUnsaved bool // whether current has changed since it was stored
}

func openMergeLog(ctx context.Context, store ds.Datastore) (_ *mergeLog, err error) {
	m := &mergeLog{recentRemovals: map[string]recentRemoval{}, stored: stored.JSON[*Merge](store, ds.NewKey("/current-merge"))}
	if m.finished, err = journal.Open[Merge](ctx, store, "/merges", maxMerges); err != nil {
		return nil, err
	}
	m.current, err = m.stored.Load(ctx)
	return m, err
}

type recentRemoval struct {
	by peer.ID
	at uint64 // position in the log
}

type arrival struct {
	position uint64
	at       time.Time
}

// noteArrival records a change of pins. It returns the position of the last one that has had the
// time to reach all members, if there is one.
func (m *mergeLog) noteArrival(position uint64, now time.Time) (spread uint64, ok bool) {
	hasSpread := func(a arrival) bool { return now.Sub(a.at) > spreadTime }
	m.arrivals = append(m.arrivals, arrival{position, now})
	for len(m.arrivals) > 1 && hasSpread(m.arrivals[1]) {
		m.arrivals = m.arrivals[1:]
	}
	return m.arrivals[0].position, hasSpread(m.arrivals[0])
}

// wasMadeApart reports whether another member has changed pins while it was apart from this peer.
// That is so if the change came with the member's return. A connection can outlast a short cut, so it
// is also so if the member lacked a change that should have reached it.
func (h *History) wasMadeApart(ctx context.Context, e pinset.LogEntry, now time.Time) (bool, error) {
	if len(e.Set)+len(e.Removed) == 0 {
		return false, nil
	}
	spread, hasSpread := h.merges.noteArrival(e.Block, now)
	if e.Author == h.self {
		return false, nil
	}

	heads, isBack := h.firstHeads()[e.Author]
	if !isBack {
		return true, nil
	}
	for _, head := range heads {
		position, err := h.state.Position(ctx, head)
		if pinset.KindOf(err) == pinset.KindNotFound { // it is still on its way
			return true, nil
		}
		if err != nil || e.Block <= position {
			return true, err
		}
	}

	if !e.Concurrent || !hasSpread {
		return false, nil
	}
	knewIt, err := h.state.DescendsFrom(ctx, e.Block, spread)
	return !knewIt, err
}

// add adds a change to the current merge if it was made apart, or is in conflict with another one.
func (m *mergeLog) add(e pinset.LogEntry, keptPins []ContestedPin, now time.Time, apart bool) {
	if !apart && len(e.Conflicts)+len(e.Restored)+len(keptPins) == 0 {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()

	now = now.UTC().Truncate(time.Millisecond)
	if m.current == nil {
		m.current = &Merge{Began: now}
	}

	c := m.current
	c.Ended = now
	m.isUnsaved = true
	i := slices.IndexFunc(c.From, func(f MergeSource) bool { return f.Author == e.Author })
	if i < 0 {
		i = len(c.From)
		c.From = append(c.From, MergeSource{Author: e.Author})
	}

	c.From[i].Deltas++
	c.From[i].Pinned += uint64(len(e.Set))
	c.From[i].Removed += uint64(len(e.Removed))
	for _, r := range e.Conflicts {
		addContestedPin(c, changedByMany(r))
	}

	for _, r := range e.Restored {
		addContestedPin(c, keptPin(pinIn(r.Key, r.Value), r.Author, e.Author))
	}
	for _, k := range keptPins {
		addContestedPin(c, k)
	}
}

// findRepinned returns the pins that a log entry changes although another member removed
// them at the same time. It also remembers the removals in this entry for later calls.
func (h *History) findRepinned(ctx context.Context, e pinset.LogEntry) ([]ContestedPin, error) {
	m := h.merges
	var out []ContestedPin
	for _, k := range e.Set {
		removed, ok := m.recentRemovals[k]
		if !ok || !e.Concurrent || removed.by == e.Author {
			continue
		}
		follows, err := h.state.DescendsFrom(ctx, e.Block, removed.at)
		if err != nil {
			return nil, err
		}
		if follows {
			continue
		}

		p := pinIn(k, nil)
		if current, err := h.state.Pin(ctx, p.CID, p.Owner); err == nil { // it can be gone again
			p = current
		}
		out = append(out, keptPin(p, e.Author, removed.by))
	}

	if len(m.recentRemovals) > maxRecentRemovals {
		clear(m.recentRemovals)
	}
	for _, g := range e.Removed {
		m.recentRemovals[g.Key] = recentRemoval{e.Author, e.Block}
	}
	return out, nil
}

// finish ends the current merge if its last change is older than the given time.
func (m *mergeLog) finish(ctx context.Context, before time.Time) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.current == nil || m.current.Ended.After(before) {
		return nil
	}
	if err := m.finished.Add(ctx, *m.current); err != nil {
		return fmt.Errorf("store merge: %w", err)
	}

	m.current = nil
	m.isUnsaved = false
	return m.stored.Save(ctx, nil)
}

// save stores the current merge if it has changed.
func (m *mergeLog) save(ctx context.Context) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.isUnsaved {
		return nil
	}

	err := m.stored.SaveAndSync(ctx, m.current)
	m.isUnsaved = err != nil
	return err
}

// Merges returns reports about changes by members that had been disconnected. The latest
// comes first.
func (h *History) Merges(context.Context) ([]Merge, error) {
	m := h.merges
	m.mu.Lock()
	defer m.mu.Unlock()
	finished, _ := m.finished.Records()
	out := append([]Merge{}, finished...)
	if m.current != nil {
		last := *m.current
		last.From = slices.Clone(last.From)
		last.Contested = slices.Clone(last.Contested)
		out = append(out, last)
	}
	slices.Reverse(out)
	return out, nil
}

// pinIn returns the pin in a key and its value. If the value cannot be read, the pin has only its CID and owner.
func pinIn(key string, value []byte) pinset.Pin {
	p, err := pinset.Check(key, value)
	if err != nil {
		id, owner, _ := pinset.ParseKey(key) // cannot fail, because keys in the log are valid
		return pinset.Pin{CID: id, Owner: owner}
	}
	return p
}

func newContestedPin(p pinset.Pin, winner peer.ID) ContestedPin {
	c := ContestedPin{CID: p.CID.String(), Name: p.Title(), Owner: p.Owner, Winner: winner}
	if p.IsAlias() { // its CID names no data
		c.CID = p.Address
	}
	return c
}

// keptPin describes a pin that one member has changed while another one removed it.
func keptPin(p pinset.Pin, winner, remover peer.ID) ContestedPin {
	c := newContestedPin(p, winner)
	c.Kept = true
	c.Others = []peer.ID{remover}
	return c
}

// changedByMany describes a pin that several members have changed at the same time.
func changedByMany(conflict pinset.Conflict) ContestedPin {
	won := pinIn(conflict.Key, conflict.Value)
	c := newContestedPin(won, conflict.Author)
	for _, other := range conflict.Others {
		lost := pinIn(conflict.Key, other.Value)
		rival := Rival{By: other.Author, Stays: other.IsDisplaced, Name: lost.Title()}
		if !rival.Stays {
			for _, name := range api.ChangedOptions(lost, won) {
				rival.Options = append(rival.Options, OptionChoice{Name: name, Won: api.OptionText(won, name), Lost: api.OptionText(lost, name)})
			}
		}

		c.Others = append(c.Others, other.Author)
		c.Rivals = append(c.Rivals, rival)
	}
	return c
}

// addContestedPin adds a conflict to a merge, or replaces an earlier conflict about the
// same pin.
func addContestedPin(m *Merge, c ContestedPin) {
	same := func(o ContestedPin) bool { return o.CID == c.CID && o.Owner == c.Owner && o.Kept == c.Kept }
	switch i := slices.IndexFunc(m.Contested, same); {
	case i >= 0:
		m.Contested[i] = c
	case len(m.Contested) < maxContested:
		m.Contested = append(m.Contested, c)
	default:
		m.More++
	}
}
