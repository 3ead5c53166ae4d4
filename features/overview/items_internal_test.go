package overview

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

// The overview gives the real reason for each missing copy, and counts an item without any
// copy only once.
func TestObstacles(t *testing.T) {
	earlier, later := time.Unix(1000, 0), time.Unix(2000, 0)
	copyAt := func(id peer.ID, cause Cause) MissingCopy {
		return MissingCopy{Cause: cause, Peer: id, Name: id.String()}
	}
	for _, tc := range []struct {
		name   string
		state  ItemState
		copies []MissingCopy
		want   []Obstacle
	}{
		{"nobody has the data, and a member is offline", ItemFailed,
			[]MissingCopy{copyAt("a", CauseNoProvider), copyAt("b", CauseNoProvider), copyAt("c", CauseOffline)},
			[]Obstacle{{MissingCopy: MissingCopy{Cause: CauseNoProvider}, Items: 2, Bytes: 20}}},
		{"the members with a copy are offline", ItemLost,
			[]MissingCopy{copyAt("a", CauseOffline), copyAt("b", CauseOffline), copyAt("c", CauseNoProvider)},
			[]Obstacle{{MissingCopy: copyAt("a", CauseOffline), Items: 2, Bytes: 20}}},
		{"two members have a problem", ItemShort,
			[]MissingCopy{copyAt("a", CauseFull), copyAt("b", CauseOffline), copyAt("c", CauseUnconfirmed)},
			[]Obstacle{{MissingCopy: copyAt("a", CauseFull), Items: 2, Bytes: 20}, {MissingCopy: copyAt("b", CauseOffline), Items: 2, Bytes: 20}}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			o := newTally("")
			for range 2 {
				o.add(Item{State: tc.state, Size: 10, Missing: tc.copies})
			}
			o.finish(false)
			if diff := cmp.Diff(tc.want, o.Obstacles); diff != "" {
				t.Errorf("(-want +got)\n%s", diff)
			}
		})
	}

	for _, order := range [][]time.Time{{earlier, later}, {later, earlier}} { // items come in any order
		o := newTally("")
		for _, at := range order {
			o.add(Item{State: ItemFailed, Missing: []MissingCopy{{Cause: CauseNoProvider, Since: at, Retry: at, Error: at.String()}}})
		}
		o.finish(false)
		if got := o.Obstacles[0]; !got.Since.Equal(earlier) || !got.Retry.Equal(earlier) || got.Error != earlier.String() {
			t.Errorf("%+v", got)
		}
	}
}

func TestStateOfAnItem(t *testing.T) {
	now := time.Date(2026, 12, 24, 12, 0, 0, 0, time.UTC)
	monday, justNow := now.Add(-66*time.Hour), now.Add(-time.Minute)
	at := func(id peer.ID, s pinset.Status) pinset.Holding {
		return pinset.Holding{Peer: id, Assigned: true, Local: pinset.Local{Status: s, Since: monday}}
	}
	paused := at("b", pinset.StatusQueued)
	paused.Retry = now.Add(time.Hour)
	paused.Reason = pinset.ReasonHours
	noLongerPaused := paused
	noLongerPaused.Reason = pinset.ReasonQueued
	noLongerPaused.Retry = justNow
	refusedTemporary := pinset.Holding{Peer: "d", Local: pinset.Local{Status: pinset.StatusRefused}}
	held := pinset.StatusPinned
	for _, tc := range []struct {
		name     string
		holdings []pinset.Holding
		short    int // number of missing copies
		with     circumstances
		want     ItemState
		missing  []Cause
	}{
		{"all copies exist", []pinset.Holding{at("a", held), at("b", held)}, 0, circumstances{}, ItemSafe, nil},
		{"a member makes an extra copy", []pinset.Holding{at("a", held), at("b", held), at("c", pinset.StatusPinning)}, 0, circumstances{},
			ItemSafe, []Cause{CauseFetching}},
		{"new", []pinset.Holding{at("a", pinset.StatusUndefined), at("b", pinset.StatusUndefined)}, 2, circumstances{},
			ItemWaiting, []Cause{CauseUnconfirmed, CauseUnconfirmed}},
		{"new, and a member is fetching another item", []pinset.Holding{at("a", pinset.StatusUndefined), at("b", pinset.StatusQueued)}, 2,
			circumstances{busy: map[peer.ID]bool{"b": true}}, ItemWaiting, []Cause{CauseUnconfirmed, CauseQueued}},
		{"a member fetches it", []pinset.Holding{at("a", held), at("b", pinset.StatusPinning)}, 1, circumstances{},
			ItemFetching, []Cause{CauseFetching}},
		{"a member looks for the first copy", []pinset.Holding{at("a", pinset.StatusPinning), at("b", pinset.StatusRefused)}, 2, circumstances{},
			ItemFetching, []Cause{CauseFetching, CauseFull}},
		{"one member has not found it, and another still looks", []pinset.Holding{at("a", pinset.StatusPinning), at("b", pinset.StatusWaiting)}, 2, circumstances{},
			ItemFailed, []Cause{CauseNoProvider, CauseFetching}},
		{"a member fetches it, but that is not enough", []pinset.Holding{at("a", pinset.StatusPinning), at("b", pinset.StatusRefused), at("c", held)}, 2, circumstances{},
			ItemShort, []Cause{CauseFull, CauseFetching}},
		{"a member fetches large items only at night", []pinset.Holding{at("a", held), paused}, 1, circumstances{},
			ItemWaiting, []Cause{CausePaused}},
		{"the night has begun", []pinset.Holding{at("a", held), noLongerPaused}, 1, circumstances{},
			ItemWaiting, []Cause{CauseUnconfirmed}},
		{"a member is full, and so are the others", []pinset.Holding{at("a", held), at("b", pinset.StatusRefused), refusedTemporary}, 1, circumstances{},
			ItemShort, []Cause{CauseFull}},
		{"a member is full, and another one takes its place", []pinset.Holding{at("a", held), at("b", pinset.StatusRefused)}, 1, circumstances{spares: 1},
			ItemWaiting, []Cause{CauseFull}},
		{"a member is offline", []pinset.Holding{at("a", held), at("b", pinset.StatusClusterError)}, 1, circumstances{offline: map[peer.ID]time.Time{"b": monday}},
			ItemShort, []Cause{CauseOffline}},
		{"a member restarts", []pinset.Holding{at("a", held), at("b", pinset.StatusClusterError)}, 1, circumstances{offline: map[peer.ID]time.Time{"b": justNow}},
			ItemWaiting, []Cause{CauseOffline}},
		{"a member with a copy is offline", []pinset.Holding{at("a", held), at("b", held)}, 0, circumstances{offline: map[peer.ID]time.Time{"b": monday}},
			ItemSafe, nil},
		{"all members with a copy are offline", []pinset.Holding{at("a", held), at("b", held)}, 0,
			circumstances{offline: map[peer.ID]time.Time{"a": justNow, "b": monday}}, ItemLost, []Cause{CauseOffline, CauseOffline}},
		{"the copy of a member no longer counts", []pinset.Holding{at("a", pinset.StatusClusterError), at("b", pinset.StatusWaiting)}, 2,
			circumstances{offline: map[peer.ID]time.Time{"a": monday}, absentHolders: []peer.ID{"a"}},
			ItemLost, []Cause{CauseOffline, CauseNoProvider}},
		{"nobody has the data", []pinset.Holding{at("a", pinset.StatusWaiting), at("b", pinset.StatusUndefined)}, 2, circumstances{},
			ItemFailed, []Cause{CauseNoProvider, CauseUnconfirmed}},
		{"a member has not found the other copy yet", []pinset.Holding{at("a", held), at("b", pinset.StatusWaiting)}, 1, circumstances{},
			ItemWaiting, []Cause{CauseUnconfirmed}},
		{"an IPFS node has been broken for days", []pinset.Holding{at("a", held), at("b", pinset.StatusPinError)}, 1, circumstances{},
			ItemShort, []Cause{CauseError}},
		{"there are only two members, and one is offline", []pinset.Holding{at("a", held), at("b", held)}, 1,
			circumstances{offline: map[peer.ID]time.Time{"b": justNow}}, ItemShort, []Cause{CauseTooFew}},
		{"there is only one member", []pinset.Holding{at("a", held)}, 1, circumstances{}, ItemShort, []Cause{CauseTooFew}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s := pinset.Summary{Holdings: tc.holdings, Short: tc.short}
			for _, h := range tc.holdings {
				if h.Status == held {
					s.Copies++
				}
			}

			tc.with.now = now
			s.Had = s.Copies == 0
			got := newItem(s, 100, tc.with)
			var causes []Cause
			for _, m := range got.Missing {
				causes = append(causes, m.Cause)
				if m.Cause == CauseOffline && !m.Since.Equal(tc.with.offline[m.Peer]) {
					t.Errorf("%s is offline since %s", m.Peer, m.Since)
				}
			}

			if got.State != tc.want || !cmp.Equal(causes, tc.missing) || got.Want != s.Copies+tc.short {
				t.Errorf("got %+v", got)
			}
		})
	}
}

func TestBrokenMemberIsNotBlamedForADeadCID(t *testing.T) {
	s := pinset.Summary{Short: 2, Holdings: []pinset.Holding{
		{Peer: "broken", Assigned: true},
		{Peer: "searching", Assigned: true, Local: pinset.Local{Status: pinset.StatusWaiting}},
	}}
	c := circumstances{diskAway: map[peer.ID]bool{"broken": true}}
	for had, want := range map[bool]Cause{false: CauseNoProvider, true: CauseDiskAway} {
		s.Had = had
		if got := newItem(s, 100, c).Missing[0].Cause; got != want {
			t.Errorf("had %t: %s, want %s", had, got, want)
		}
	}
}
