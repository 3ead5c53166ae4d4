package judge_test

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

func TestStateOfAnItem(t *testing.T) {
	now := time.Date(2026, 12, 24, 12, 0, 0, 0, time.UTC)
	monday, justNow := now.Add(-73*time.Hour), now.Add(-time.Minute)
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
	full := map[peer.ID]pinset.Reason{"a": pinset.ReasonDiskFull, "b": pinset.ReasonDiskFull}

	type members struct {
		offline        map[peer.ID]time.Time
		busy, diskAway map[peer.ID]bool
		cannotWrite    map[peer.ID]pinset.Reason
		absentHolders  []peer.ID
		spares         int
	}
	for _, tc := range []struct {
		name     string
		holdings []pinset.Holding
		short    int // number of missing copies
		with     members
		want     pinset.State
		missing  []judge.Cause
	}{
		{"all copies exist", []pinset.Holding{at("a", held), at("b", held)}, 0, members{}, pinset.StateSafe, nil},
		{"a member makes an extra copy", []pinset.Holding{at("a", held), at("b", held), at("c", pinset.StatusPinning)}, 0, members{},
			pinset.StateSafe, []judge.Cause{judge.CauseFetching}},
		{"new", []pinset.Holding{at("a", pinset.StatusUndefined), at("b", pinset.StatusUndefined)}, 2, members{},
			pinset.StateWaiting, []judge.Cause{judge.CauseUnconfirmed, judge.CauseUnconfirmed}},
		{"new, and a member is fetching another item", []pinset.Holding{at("a", pinset.StatusUndefined), at("b", pinset.StatusQueued)}, 2,
			members{busy: map[peer.ID]bool{"b": true}}, pinset.StateWaiting, []judge.Cause{judge.CauseUnconfirmed, judge.CauseQueued}},
		{"a member fetches it", []pinset.Holding{at("a", held), at("b", pinset.StatusPinning)}, 1, members{},
			pinset.StateFetching, []judge.Cause{judge.CauseFetching}},
		{"a member looks for the first copy", []pinset.Holding{at("a", pinset.StatusPinning), at("b", pinset.StatusRefused)}, 2, members{},
			pinset.StateFetching, []judge.Cause{judge.CauseFetching, judge.CauseFull}},
		{"one member has not found it, and another still looks", []pinset.Holding{at("a", pinset.StatusPinning), at("b", pinset.StatusWaiting)}, 2, members{},
			pinset.StateLost, []judge.Cause{judge.CauseNoProvider, judge.CauseFetching}},
		{"a member fetches it, but that is not enough", []pinset.Holding{at("a", pinset.StatusPinning), at("b", pinset.StatusRefused), at("c", held)}, 2, members{},
			pinset.StateShortOfCopies, []judge.Cause{judge.CauseFull, judge.CauseFetching}},
		{"a member fetches large items only at night", []pinset.Holding{at("a", held), paused}, 1, members{},
			pinset.StateWaiting, []judge.Cause{judge.CausePaused}},
		{"the night has begun", []pinset.Holding{at("a", held), noLongerPaused}, 1, members{},
			pinset.StateWaiting, []judge.Cause{judge.CauseUnconfirmed}},
		{"a member is full, and so are the others", []pinset.Holding{at("a", held), at("b", pinset.StatusRefused), refusedTemporary}, 1, members{},
			pinset.StateShortOfCopies, []judge.Cause{judge.CauseFull}},
		{"a member is full, and another one takes its place", []pinset.Holding{at("a", held), at("b", pinset.StatusRefused)}, 1, members{spares: 1},
			pinset.StateWaiting, []judge.Cause{judge.CauseFull}},
		{"a member is offline", []pinset.Holding{at("a", held), at("b", pinset.StatusClusterError)}, 1, members{offline: map[peer.ID]time.Time{"b": monday}},
			pinset.StateShortOfCopies, []judge.Cause{judge.CauseOffline}},
		{"a member restarts", []pinset.Holding{at("a", held), at("b", pinset.StatusClusterError)}, 1, members{offline: map[peer.ID]time.Time{"b": justNow}},
			pinset.StateWaiting, []judge.Cause{judge.CauseOffline}},
		{"a member with a copy is offline", []pinset.Holding{at("a", held), at("b", held)}, 0, members{offline: map[peer.ID]time.Time{"b": monday}},
			pinset.StateSafe, nil},
		{"all members with a copy are offline", []pinset.Holding{at("a", held), at("b", held)}, 0,
			members{offline: map[peer.ID]time.Time{"a": justNow, "b": monday}}, pinset.StateNoCopyOnline, []judge.Cause{judge.CauseOffline, judge.CauseOffline}},
		{"the copy of a member no longer counts", []pinset.Holding{at("a", pinset.StatusClusterError), at("b", pinset.StatusWaiting)}, 2,
			members{offline: map[peer.ID]time.Time{"a": monday}, absentHolders: []peer.ID{"a"}},
			pinset.StateNoCopyOnline, []judge.Cause{judge.CauseOffline, judge.CauseNoProvider}},
		{"a disk is away, and a member without a copy sleeps", []pinset.Holding{at("a", pinset.StatusUnexpected), at("b", pinset.StatusWaiting), at("c", pinset.StatusClusterError)}, 3,
			members{offline: map[peer.ID]time.Time{"c": justNow}, diskAway: map[peer.ID]bool{"a": true}},
			pinset.StateNoCopyOnline, []judge.Cause{judge.CauseDiskAway, judge.CauseNoProvider, judge.CauseOffline}},
		{"nobody has the data", []pinset.Holding{at("a", pinset.StatusWaiting), at("b", pinset.StatusUndefined)}, 2, members{},
			pinset.StateLost, []judge.Cause{judge.CauseNoProvider, judge.CauseUnconfirmed}},
		{"a member has not found the other copy yet", []pinset.Holding{at("a", held), at("b", pinset.StatusWaiting)}, 1, members{},
			pinset.StateWaiting, []judge.Cause{judge.CauseUnconfirmed}},
		{"an IPFS node has been broken for days", []pinset.Holding{at("a", held), at("b", pinset.StatusPinError)}, 1, members{},
			pinset.StateShortOfCopies, []judge.Cause{judge.CauseError}},
		{"there are only two members, and one is offline", []pinset.Holding{at("a", held), at("b", held)}, 1,
			members{offline: map[peer.ID]time.Time{"b": justNow}}, pinset.StateShortOfCopies, []judge.Cause{judge.CauseTooFew}},
		{"a member cannot write, and has its copy", []pinset.Holding{at("a", held), at("b", held)}, 0, members{cannotWrite: full}, pinset.StateSafe, nil},
		{"a member cannot write, and lacks its copy", []pinset.Holding{at("a", held), at("b", pinset.StatusUndefined)}, 1, members{cannotWrite: full},
			pinset.StateShortOfCopies, []judge.Cause{judge.CauseFull}},
		{"no member can write", []pinset.Holding{at("a", pinset.StatusUndefined), at("b", pinset.StatusUndefined)}, 2, members{cannotWrite: full},
			pinset.StateRefused, []judge.Cause{judge.CauseFull, judge.CauseFull}},
		{"all members refuse it", []pinset.Holding{at("a", pinset.StatusRefused), at("b", pinset.StatusRefused)}, 2, members{},
			pinset.StateRefused, []judge.Cause{judge.CauseFull, judge.CauseFull}},
		{"there is only one member", []pinset.Holding{at("a", held)}, 1, members{}, pinset.StateShortOfCopies, []judge.Cause{judge.CauseTooFew}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s := pinset.Summary{Holdings: tc.holdings, Short: tc.short}
			for _, h := range tc.holdings {
				if h.Status == held {
					s.Copies++
				}
			}

			s.Had = s.Copies == 0
			facts := judge.Facts{Summary: s, Size: 100, Spares: tc.with.spares, AbsentHolders: tc.with.absentHolders}
			got := judge.Item(&facts, judge.Circumstances{Now: now, Offline: tc.with.offline, Busy: tc.with.busy, DiskAway: tc.with.diskAway, CannotWrite: tc.with.cannotWrite}, nil)
			var causes []judge.Cause
			for _, m := range got.Missing {
				causes = append(causes, m.Cause)
				if m.Cause == judge.CauseOffline && !m.Since.Equal(tc.with.offline[m.Peer]) {
					t.Errorf("%s is offline since %s", m.Peer, m.Since)
				}
			}

			if got.State != tc.want || !cmp.Equal(causes, tc.missing) || got.Want != s.Copies+tc.short {
				t.Errorf("State = %v, causes = %v, Want = %v; want %v, %v, %v", got.State, causes, got.Want, tc.want, tc.missing, s.Copies+tc.short)
			}
		})
	}
}

func TestBrokenMemberIsNotBlamedForADeadCID(t *testing.T) {
	s := pinset.Summary{Short: 2, Holdings: []pinset.Holding{
		{Peer: "broken", Assigned: true},
		{Peer: "searching", Assigned: true, Local: pinset.Local{Status: pinset.StatusWaiting}},
	}}
	c := judge.Circumstances{DiskAway: map[peer.ID]bool{"broken": true}}
	for had, want := range map[bool]judge.Cause{false: judge.CauseNoProvider, true: judge.CauseDiskAway} {
		s.Had = had
		if got := judge.Item(&judge.Facts{Summary: s}, c, nil).Missing[0].Cause; got != want {
			t.Errorf("had %t: %s, want %s", had, got, want)
		}
	}
}

func TestAlarmStaysWhenABrokenMemberGoesOffline(t *testing.T) {
	now := time.Now()
	c := judge.Circumstances{Now: now, Offline: map[peer.ID]time.Time{"bob": now}, DiskAway: map[peer.ID]bool{"bob": true}}
	s := pinset.Summary{Copies: 1, Short: 1, Holdings: []pinset.Holding{
		{Peer: "ann", Assigned: true, Local: pinset.Local{Status: pinset.StatusPinned}},
		{Peer: "bob", Assigned: true},
	}}
	if it := judge.Item(&judge.Facts{Summary: s}, c, nil); it.State != pinset.StateShortOfCopies {
		t.Errorf("a whole item is %s", it.State)
	}

	s.Split = &pinset.SplitStatus{Complete: true, Members: []pinset.SplitShare{{Peer: "ann", Held: 1}, {Peer: "bob", Missing: 1}}}
	if it := judge.Item(&judge.Facts{Summary: s}, c, nil); it.State != pinset.StateShortOfCopies {
		t.Errorf("a split item is %s", it.State)
	}
}

func TestOnlyWhatAMemberHasHadIsLost(t *testing.T) {
	f := judge.Facts{Summary: pinset.Summary{Short: 1, Holdings: []pinset.Holding{{Peer: "a", Assigned: true, Local: pinset.Local{Status: pinset.StatusWaiting}}}}}
	for had, want := range map[bool]pinset.State{false: pinset.StateNotFound, true: pinset.StateLost} {
		f.Had = had
		if got := judge.Item(&f, judge.Circumstances{}, nil).State; got != want {
			t.Errorf("had %t: %s, want %s", had, got, want)
		}
	}
}

// withAllCopies returns the facts about a CID that has the one copy that it needs.
func withAllCopies(pins ...pinset.Pin) *judge.Facts {
	held := pinset.Holding{Peer: "a", Assigned: true, Local: pinset.Local{Status: pinset.StatusPinned}}
	return &judge.Facts{Summary: pinset.Summary{Pins: pins, Copies: 1, Holdings: []pinset.Holding{held}}}
}

func TestNothingIsSafeWithoutNews(t *testing.T) {
	if got := judge.Item(withAllCopies(), judge.Circumstances{CutOff: true}, nil).State; got != pinset.StateUnknown {
		t.Errorf("the item is %s", got)
	}
}

// Complete is the quick way to what Item says.
func TestDateAndOmittedEntries(t *testing.T) {
	soon := time.Date(2027, 1, 7, 0, 0, 0, 0, time.UTC)
	later := soon.AddDate(0, 1, 0)
	k := ipfsclienttest.CID(1)

	for name, tc := range map[string]struct {
		pins  []pinset.Pin
		state pinset.State
		until time.Time
	}{
		"it stays":               {[]pinset.Pin{{CID: k}}, pinset.StateSafe, time.Time{}},
		"it expires":             {[]pinset.Pin{{CID: k, ExpireAt: soon}}, pinset.StateSafe, soon},
		"a source has let it go": {[]pinset.Pin{{CID: k, Notes: &pinset.Notes{Ends: soon.Unix()}}}, pinset.StateSafe, soon},
		"the last owner counts":  {[]pinset.Pin{{CID: k, ExpireAt: later}, {CID: k, Owner: "bob", ExpireAt: soon}}, pinset.StateSafe, later},
		"one owner keeps it":     {[]pinset.Pin{{CID: k, ExpireAt: soon}, {CID: k, Owner: "bob"}}, pinset.StateSafe, time.Time{}},
		"it lacks files":         {[]pinset.Pin{pinset.Pin{CID: k}.WithOmitted(10)}, pinset.StatePartlyFound, time.Time{}},
	} {
		for _, got := range []judge.Answer{judge.Item(withAllCopies(tc.pins...), judge.Circumstances{}, nil), judge.Complete(tc.pins, judge.Circumstances{})} {
			if got.State != tc.state || !got.Until.Equal(tc.until) || !got.HasMinimum() {
				t.Errorf("%s: State = %v, Until = %v, HasMinimum = %t; want %v, %v, true", name, got.State, got.Until, got.HasMinimum(), tc.state, tc.until)
			}
		}
	}
}

func TestItemWaitsForTheSameMemberAtNight(t *testing.T) {
	now := time.Now()
	a := judge.Answer{State: pinset.StateWaiting, Missing: []judge.MissingCopy{{Peer: "cat", Cause: judge.CauseFull}, {Peer: "bob", Cause: judge.CauseOffline, Since: now}}}
	for want, refusing := range map[peer.ID][]peer.ID{"bob": {"bob", "cat"}, "cat": {"cat"}} {
		if got := a.WaitsFor(now, refusing).Peer; got != want {
			t.Errorf("with %d members that refuse, it waits for %s, want %s", len(refusing), string(got), string(want))
		}
	}
}
