package events

import (
	"errors"
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	ds "github.com/ipfs/go-datastore"
	"github.com/ipfs/go-datastore/failstore"
	dssync "github.com/ipfs/go-datastore/sync"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/storage/journal"
	"github.com/pinfold/pinfold/pinset"
)

const (
	ann peer.ID = "\x00\x03ann"
	bob peer.ID = "\x00\x03bob"
)

// history is a Recorder with a clock.
type history struct {
	*Recorder
	t     *testing.T
	store ds.Datastore
	now   time.Time
	state State
	seen  uint64 // ID of the latest event that happened has returned
}

func newHistory(t *testing.T) *history {
	h := &history{t: t, store: dssync.MutexWrap(ds.NewMapDatastore()), now: time.Unix(1e9, 0).UTC()}
	h.open()
	return h
}

func (h *history) open() {
	h.t.Helper()
	r, err := openRecorder(h.t.Context(), h.store, h.now)
	if err != nil {
		h.t.Fatal(err)
	}
	h.Recorder = r
}

// after lets some time pass, and returns the texts of the events in it.
func (h *history) after(d time.Duration) (texts []string) {
	h.t.Helper()
	name := func(id peer.ID) string { return map[peer.ID]string{ann: "ann", bob: "bob"}[id] }
	for end := h.now.Add(d); !h.now.After(end); h.now = h.now.Add(2 * time.Second) {
		if err := h.Flush(h.t.Context(), h.now, name, false); err != nil {
			h.t.Fatal(err)
		}
		if err := h.Update(h.t.Context(), h.now, h.state); err != nil {
			h.t.Fatal(err)
		}
	}

	all, _ := h.Records()
	for _, e := range all {
		if e.ID > h.seen {
			texts = append(texts, e.Text)
		}
	}

	h.seen = h.Latest().ID
	return texts
}

func (h *history) want(when string, got []string, want ...string) {
	h.t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		h.t.Errorf("%s (-want +got)\n%s", when, diff)
	}
}

func TestMemberEvents(t *testing.T) {
	h := newHistory(t)
	h.want("not a member yet", h.after(time.Minute))
	h.state.Members = []Member{{ID: ann, Name: "ann"}}
	h.want("the first members", h.after(time.Minute))
	h.state.Members = []Member{{ID: ann, Name: "ann", Away: true}, {ID: bob, Name: "bob"}}
	h.open()
	h.want("changes during a restart", h.after(time.Minute), "ann is offline", "bob joined the cluster")
	h.open()
	h.want("no change during a restart", h.after(time.Minute))
	h.state.Members = []Member{{ID: ann, Name: "ann"}}
	h.want("later", h.after(time.Minute), "ann is online again", "bob is no longer a member")
	switch e := h.Latest(); {
	case e.Peer != bob:
		t.Errorf("last event: Peer = %v, want %v", e.Peer, bob)
	case e.Name != "bob":
		t.Errorf("last event: Name = %q, want %q", e.Name, "bob")
	case e.Code != health.EventLeft:
		t.Errorf("last event: Code = %v, want %v", e.Code, health.EventLeft)
	case e.ID != 4:
		t.Errorf("last event: ID = %v, want 4", e.ID)
	}
}

func TestFounderHearsOfTheFirstJoin(t *testing.T) {
	h := newHistory(t)
	h.state = State{Members: []Member{{ID: ann, Name: "ann", Offline: true}}, IsFounder: true}
	h.want("the first look", h.after(time.Minute), "ann joined the cluster")
}

func TestChangesOfPinsAreCombined(t *testing.T) {
	h := newHistory(t)
	one := []health.EventItem{{CID: "a", Name: "photos"}}
	began := h.now
	h.Changed(h.now, Change{Code: health.EventAdded, By: ann, Count: 1, Items: one})
	h.Changed(h.now, Change{Code: health.EventRemoved, By: ann, Count: 1, Items: []health.EventItem{{CID: "bafy"}}})
	h.Changed(h.now, Change{Code: health.EventExpired, Count: 1, Items: one})
	h.want("single changes", h.after(10*time.Second), "ann added “photos”", "ann removed bafy", "“photos” expired")
	if e := h.Latest(); !e.Time.Equal(began) {
		t.Errorf("the event is from %s, want %s", e.Time, began)
	}

	var during []string
	for range 25 * 60 { // an import that takes 25 minutes
		h.Changed(h.now, Change{Code: health.EventAdded, By: bob, Count: 1000, Items: one})
		during = append(during, h.after(0)...)
	}

	if n := len(during); n < 2 || n > 6 {
		t.Errorf("a long import makes %d events: %q", n, during)
	}
	h.after(time.Minute)
	sum := 0
	all, _ := h.Records()
	for _, e := range all {
		if e.Peer == bob {
			sum += e.Count
		}
	}

	if sum != 25*60*1000 {
		t.Errorf("the events count %d pins", sum)
	}
}

// An event that the disk has no space for is shown at once, and saved later.
func TestEventsWithAFullDisk(t *testing.T) {
	h := newHistory(t)
	var full error
	h.store = failstore.NewFailstore(h.store, func(op string) error {
		if op == "put" {
			return full
		}
		return nil
	})

	h.open()
	full = syscall.ENOSPC
	for i, text := range []string{"the disk is full", "a member has left"} {
		if err := h.Add(t.Context(), health.Event{ID: uint64(i + 1), Text: text}); !errors.Is(err, full) {
			t.Fatalf("the error is %v", err)
		}
	}

	h.want("while the disk is full", h.after(0), "the disk is full", "a member has left")
	full = nil
	if err := h.Add(t.Context(), health.Event{ID: 3, Text: "solved"}); err != nil {
		t.Fatal(err)
	}

	h.open()
	h.seen = 0
	h.want("after a restart", h.after(0), "the disk is full", "a member has left", "solved")
}

func TestJournalKeepsTheLatestRecords(t *testing.T) {
	store := dssync.MutexWrap(ds.NewMapDatastore())
	for start := range 3 {
		j, err := journal.Open[string](t.Context(), store, "/x", 5)
		if err != nil {
			t.Fatal(err)
		}
		_, added := j.Records()
		for i := range 4 {
			if err := j.Add(t.Context(), fmt.Sprint(start, i)); err != nil {
				t.Fatal(err)
			}
		}
		<-added
	}

	if err := store.Put(t.Context(), ds.NewKey("/x/0000000000000009"), []byte("damaged")); err != nil {
		t.Fatal(err)
	}
	j, err := journal.Open[string](t.Context(), store, "/x", 5)
	if err != nil {
		t.Fatal(err)
	}
	if got, _ := j.Records(); !slices.Equal(got, []string{"1 3", "2 1", "2 2", "2 3"}) {
		t.Errorf("after three runs: %q", got)
	}
}

func TestMemberStaysOfflineUntilItIsHeard(t *testing.T) {
	h := newHistory(t)
	h.state.Members = []Member{{ID: ann, Name: "ann"}}
	h.after(time.Minute)
	h.state.Members = []Member{{ID: ann, Name: "ann", Away: true, Offline: true}}
	h.want("away", h.after(time.Minute), "ann is offline")
	h.state.Members = []Member{{ID: ann, Name: "ann", Offline: true}}
	h.want("after this machine has slept", h.after(time.Minute))
	h.state.Members = []Member{{ID: ann, Name: "ann"}}
	h.want("back", h.after(time.Minute), "ann is online again")
}

func TestVersionsAreNamedOnce(t *testing.T) {
	h := newHistory(t)
	summer := pinset.ItemKey{ID: 1}
	winter := pinset.ItemKey{ID: 2}
	restore := func(name string, item pinset.ItemKey, versions int) {
		for range versions {
			h.Changed(h.now, Change{Code: health.EventRestored, By: ann, Count: 1, Items: []health.EventItem{{Name: name}}, Of: []Version{{Item: item}}})
		}
	}
	restore("Summer", summer, 12)
	h.want("many versions", h.after(time.Minute), "ann restored “Summer”")
	restore("Summer", summer, 3)
	restore("Winter", winter, 2)
	h.want("two items", h.after(time.Minute), "ann restored “Summer” and “Winter”")
}

func TestRepairInTheFirstReportOfAMember(t *testing.T) {
	h := newHistory(t)
	item := health.EventItem{Name: "film"}
	h.state.Repairs = []Repairs{
		{Member: ann, Count: 7, Latest: item, At: h.now.Add(-time.Hour)},
		{Member: bob, Count: 3, Latest: item, At: h.now.Add(time.Second)},
	}
	if diff := cmp.Diff([]string{"bob repaired damaged data of “film”"}, h.after(time.Minute)); diff != "" {
		t.Errorf("events (-want +got):\n%s", diff)
	}
}
