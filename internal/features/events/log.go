package events

import (
	"context"
	"errors"
	"iter"
	"slices"
	"time"

	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/system/logs"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

const (
	eventInterval = 2 * time.Second
	maxSamples    = 24 * 35 // one sample for each hour of five weeks
)

func (ev *Log) recordEvents(ctx context.Context) error {
	loop := wait.Loop{Delay: eventInterval, Report: logs.Retrying(ev.log, "save events")}
	return loop.Run(ctx, func(ctx context.Context) (time.Duration, error) {
		err := ev.recorder.Flush(ctx, ev.cfg.Clock.Monotonic(), ev.members.LastNameOf, false)
		err = errors.Join(err, ev.recorder.Update(ctx, ev.cfg.Clock.Monotonic(), ev.eventState(ctx)))
		if err == nil {
			err = ev.recordSample(ctx)
		}
		return eventInterval, err
	})
}

func (ev *Log) eventState(ctx context.Context) State {
	s := State{Problems: ev.problemEvents(ctx)}
	offline, isolated := ev.members.OfflineSince()
	away, _, _ := ev.members.Away()

	isDeaf := isolated || ev.members.Starting() // this peer then does not know who is offline
	if a := ev.members.Authority(); a.IsMember(ev.self) {
		s.Members = []Member{}
		s.IsFounder = a.Founding().Founder() == ev.self
		s.NameOf = ev.members.NameOf
		for _, m := range a.Members() {
			if m.Peer != ev.self {
				_, isOffline := offline[m.Peer]
				isAway := isOffline && away[m.Peer] && !isDeaf
				s.Members = append(s.Members, Member{ID: m.Peer, Name: ev.members.NameOf(m.Peer), Away: isAway, Offline: isOffline || isDeaf, PresumedReplaced: ev.members.PresumedReplaced()[m.Peer]})
			}
		}
	}

	s.Rights = rightsOf(ev.members, ev.self)
	s.Repairs = ev.repairsOfMembers(ctx)
	return s
}

// NoteChange records the pins that a change has added or removed. wasRemoved reports whether
// a pin was removed after the given time.
func (ev *Log) NoteChange(ctx context.Context, e pinset.LogEntry, wasRemoved func(ctx context.Context, key string, since time.Time) bool) {
	added := Change{Code: health.EventAdded, By: e.Author, Count: len(e.Added)}
	items := map[pinset.ItemKey]bool{}
	for i, key := range e.Added {
		if len(items) == maxItems { // an import can add very many
			break
		}
		k, owner, _ := pinset.ParseKey(key) // ParseKey cannot fail, because keys in the log are valid
		p, _ := ev.cfg.Pin(ctx, k, owner)   // if the pin was removed in the meantime, Pin fails, and the event shows the CID instead of the name
		if p.CID.Defined() {
			k = p.CID // the CID as the user gave it
		}
		if i < 2 && !p.Created.IsZero() && wasRemoved(ctx, key, p.Created) { // the pin is older than its removal, so somebody has restored it
			added.Code = health.EventRestored
		} else if len(e.Added) == 1 && ev.compareLater(p, e.Author) {
			added.Count--
		}
		added.Items = append(added.Items, health.EventItem{CID: k.String(), Name: p.Title()})

		p.CID = k // so that removed pins do not seem to be one item
		added.Of = append(added.Of, versionOf(p))
		items[p.ItemKey()] = true
	}

	removed := Change{Code: health.EventRemoved, By: e.Author}
	expired := Change{Code: health.EventExpired}
	for _, r := range e.Removed {
		p, err := pinset.Check(r.Key, r.Value)
		change := &removed
		if err == nil && p.Expired(ev.cfg.Clock.Now()) {
			change = &expired
		}
		change.Count++
		change.Items = append(change.Items, health.EventItem{CID: p.CID.String(), Name: p.Title()})
		change.Of = append(change.Of, versionOf(p))
	}

	for _, change := range []Change{added, removed, expired} {
		if change.Count > 0 {
			ev.recorder.Changed(ev.cfg.Clock.Monotonic(), change)
		}
	}
}

// Events yields the recorded events, the oldest first.
func (ev *Log) Events(ctx context.Context, q Query) iter.Seq2[health.Event, error] {
	return func(yield func(health.Event, error) bool) {
		for last := q.Last; ; last = 0 {
			all, added := ev.recorder.Records()
			found := slices.DeleteFunc(slices.Clone(all), func(e health.Event) bool { return e.ID <= uint64(q.After) || !e.Severity.AtLeast(q.Severity) })
			if last > 0 {
				found = found[max(0, len(found)-last):]
			}

			for _, e := range found {
				if !yield(e, nil) {
					return
				}
			}

			if len(all) > 0 {
				q.After = max(q.After, int(all[len(all)-1].ID))
			}
			if !q.Follow {
				return
			}

			select {
			case <-added:
			case <-ctx.Done():
				return
			}
		}
	}
}

// recordSample stores a sample once an hour.
func (ev *Log) recordSample(ctx context.Context) error {
	if ev.samples.Latest().Time.Truncate(time.Hour).Equal(ev.cfg.Clock.Now().Truncate(time.Hour)) {
		return nil
	}
	s, ok := ev.sample()
	if !ok {
		return nil
	}
	return ev.samples.Add(ctx, s)
}

// sample returns the current size and health of the pinset. It returns false if the
// copies have not been counted yet.
func (ev *Log) sample() (s Sample, ok bool) {
	all, ok := ev.cfg.Totals()
	if !ok {
		return s, false
	}
	used, lent := ev.cfg.Space()
	return Sample{
		Time: ev.cfg.Clock.Now().UTC().Truncate(time.Second), Bytes: all.Bytes, Items: all.Items, Safe: all.Safe,
		Lost: all.Lost, Used: used, Lent: lent,
	}, true
}

// Sample describes the size and the safety of all items at one time.
type Sample struct {
	Time  time.Time `json:"time"`
	Items int       `json:"items"` // number of pinned CIDs
	Safe  int       `json:"safe"`  // number of items that are safe
	Lost  int       `json:"lost"`  // number of items that are lost, or have no copy online
	Bytes uint64    `json:"bytes"` // total size of the items in bytes, without items of unknown size
	Used  uint64    `json:"used"`  // disk space in bytes that all members use
	Lent  uint64    `json:"lent"`  // disk space in bytes that all members lend
}

// Samples returns hourly samples of the pinset's size and health, the oldest first, and
// then the current one.
func (ev *Log) Samples(context.Context) ([]Sample, error) {
	all, _ := ev.samples.Records()
	if s, ok := ev.sample(); ok {
		all = append(all, s)
	}
	return all, nil
}
