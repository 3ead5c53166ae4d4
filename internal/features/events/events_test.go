package events_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/features/events"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

// happened returns the texts of a peer's events after the given ones.
func happened(t *testing.T, p *clustertest.Peer, q events.Query) (texts []string) {
	t.Helper()
	for e, err := range p.Events(t.Context(), q) {
		memberstest.Must(t, 0, err)
		text := e.Text
		if e.Detail != "" {
			text += ": " + e.Detail
		}
		texts = append(texts, text)
	}
	return texts
}

func TestEventsOfCluster(t *testing.T) {
	tiertest.Second(t, "a long virtual time passes")
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 4)
		one := r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(1), Name: "photos", Replication: pinset.Replication{Min: 1, Max: 1}})
		h := r.HolderOf(one)
		asker := r.Peers[(h+1)%4]
		for _, p := range r.Peers {
			p.Says()
		}

		stop := r.Run(t, asker.Index)
		asker.NoteChange(t.Context(), pinset.LogEntry{Author: r.IDs.ID(0), Set: []string{one.Key()}, Added: []string{one.Key()}}, func(context.Context, string, time.Time) bool { return false })
		time.Sleep(time.Minute)
		name := func(i int) string { return r.IDs.Record(i).Name }
		want := []string{name(0) + " added “photos”"}
		r.Split(h)
		time.Sleep(15 * time.Minute)
		want = append(want, name(h)+" is offline") // to sleep is no news, even for the only holder
		if diff := cmp.Diff(want, happened(t, asker, events.Query{})); diff != "" {
			t.Fatalf("(-want +got)\n%s", diff)
		}

		for range 25 * 6 {
			time.Sleep(10 * time.Minute)
			for _, p := range r.Peers {
				if p.Index != h {
					p.Says()
				}
			}
		}
		want = append(want, "1 item has no copy online: "+name(h)+" is offline")
		if got := happened(t, asker, events.Query{}); len(got) != len(want) {
			t.Errorf("nothing is solved yet, but the events are %q", got)
		}

		r.Mu.Lock()
		clear(r.Cut)
		r.Mu.Unlock()
		time.Sleep(20 * time.Minute)
		want = append(want, name(h)+" is online again", "solved: 1 item has no copy online")
		got := happened(t, asker, events.Query{})
		slices.Sort(got[3:]) // some events happen within seconds
		slices.Sort(want[3:])
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("(-want +got)\n%s", diff)
		}
		if got := happened(t, asker, events.Query{Severity: health.Warning, Last: 1}); !slices.Equal(got, want[2:3]) {
			t.Errorf("the last warning is %q", got)
		}

		samples := memberstest.Value(asker.Samples(t.Context()))
		stop()
		var safe, lost []int // in each hour, and now
		for _, s := range samples {
			safe = append(safe, s.Safe)
			lost = append(lost, s.Lost)
		}

		if len(samples) != 27 || !slices.Equal(slices.Compact(safe), []int{1, 0, 1}) || !slices.Equal(slices.Compact(lost), []int{0, 1, 0}) {
			t.Errorf("the samples are %+v", samples)
		}
	})
}

func TestFollowedEventsArriveAtOnce(t *testing.T) {
	r := clustertest.New(t, 1)
	p := r.Peers[0]
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()

	add := func(text string) {
		memberstest.Must(t, 0, p.AddEvent(t.Context(), text))
	}
	add("a")
	add("b")
	var got []string
	for e, err := range p.Events(ctx, events.Query{Last: 1, Follow: true}) {
		memberstest.Must(t, 0, err)
		if got = append(got, e.Text); len(got) < 4 {
			add("new")
		} else {
			cancel()
		}
	}

	if !slices.Equal(got, []string{"b", "new", "new", "new"}) {
		t.Errorf("got %q, want b and then three times new", got)
	}
}

// Right after this machine wakes up, all members seem to be offline for long.
func TestNobodyIsOfflineAfterSleep(t *testing.T) {
	c := clustertest.New(t, 2).Peers[0].RestartedAgo(time.Minute)
	c.Net.Connection.Online = true
	c.Net.Hears(1, &pinset.PeerState{LastSeen: time.Now().Add(-8 * time.Hour)})
	memberstest.Must(t, 0, c.Monitor(t.Context(), 0))
	if s := c.EventState(t.Context()); len(s.Members) != 1 || s.Members[0].Away || !s.Members[0].Offline {
		t.Errorf("members = %+v, want one that is offline but not away", s.Members)
	}
}

func TestEventNamesVersionsUnlessTheirItemHasGone(t *testing.T) {
	version := func(name string, number uint64) pinset.Pin {
		return pinset.Pin{CID: memberstest.CID(int(name[0])*10 + int(number)), Name: name, Item: pinset.ItemIDFor(name), Number: number - 1}
	}
	expired := func(p pinset.Pin) pinset.Pin {
		p.ExpireAt = time.Unix(1, 0).UTC()
		return p
	}
	type pins = []pinset.Pin
	a1, a2, a3, b1, b2 := version("a", 1), version("a", 2), version("a", 3), version("b", 1), version("b", 2)

	for name, tc := range map[string]struct {
		left, removed pins
		thenByOther   pins // removed before this peer has recorded the first change
		want          string
	}{
		"the first version":        {left: pins{a2}, removed: pins{a1}, want: " removed version 1 of “a”"},
		"the newest version":       {left: pins{a1}, removed: pins{a3}, want: " removed version 3 of “a”"},
		"two versions":             {left: pins{a2}, removed: pins{a3, a1}, want: " removed versions 1 and 3 of “a”"},
		"all versions":             {removed: pins{a1, a2, a3}, want: " removed “a”"},
		"an item and a version":    {left: pins{b2}, removed: pins{b1, a1, a2}, want: " removed “a”, and version 1 of “b”"},
		"versions of two items":    {left: pins{a3, b2}, removed: pins{a1, a2, b1}, want: " removed 3 versions of “a” and “b”"},
		"another removes the rest": {removed: pins{a1}, thenByOther: pins{a2}, want: " removed version 1 of “a”"},
		"an older version expires": {left: pins{a2}, removed: pins{expired(a1)}, want: "version 1 of “a” expired"},
		"the only version expires": {removed: pins{expired(a2)}, want: "“a” expired"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := clustertest.New(t, 1)
				self := r.Peers[0]
				for _, p := range tc.left {
					self.MustPin(p)
				}
				self.Says()
				defer r.Run(t, 0)()
				time.Sleep(time.Minute)
				before := len(happened(t, self, events.Query{}))

				for i, p := range slices.Concat(tc.removed, tc.thenByOther) {
					e := pinset.LogEntry{Author: "ann", Removed: []pinset.RemovedKey{{Key: p.Key(), Value: memberstest.Value(p.Encode())}}}
					if i >= len(tc.removed) {
						e.Author = "bob"
					}
					self.NoteChange(t.Context(), e, nil)
				}

				time.Sleep(10 * time.Second)
				got := happened(t, self, events.Query{})[before:]
				if !slices.ContainsFunc(got, func(text string) bool {
					return text == tc.want || tc.want[0] == ' ' && strings.HasSuffix(text, tc.want)
				}) {
					t.Errorf("events = %q, want %q", got, tc.want)
				}
			})
		})
	}
}
