package history_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/crdtstate/crdtstatetest"
	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/pinset"
)

func keyN(i int) string { return pinset.Key(memberstest.CID(i), "") }

func removedKeys(ids ...int) (out []pinset.RemovedKey) {
	for _, i := range ids {
		p := pinset.Pin{CID: memberstest.CID(i), Name: fmt.Sprint("pin ", i)}
		p.Normalise()
		value, err := p.Encode()
		if err != nil {
			panic(err)
		}
		out = append(out, pinset.RemovedKey{Key: p.Key(), Value: value})
	}
	return out
}

// Peer ids that can be decoded: identity multihashes.
const (
	ann peer.ID = "\x00\x03ann"
	bob peer.ID = "\x00\x03bob"
)

// historyRig is a peer with a clock and a log that the test writes.
type historyRig struct {
	*clustertest.Peer
	t   *testing.T
	log *memberstest.ChangeLog
	at  time.Time
}

func newHistoryRig(t *testing.T) *historyRig {
	p := clustertest.New(t, 1).Peers[0]
	memberstest.Must(t, 0, p.Rights.Roles.SetPolicy(t.Context(), map[string]string{"retention": "1h"}))
	w := &historyRig{t: t, Peer: p, log: &memberstest.ChangeLog{}, at: time.Unix(1e9, 0).UTC()}
	w.open()
	return w
}

func (w *historyRig) open() {
	w.t.Helper()
	w.Peer = w.Rig().Open(0, w.Store)
	w.State.Changes = w.log
	w.Clock = func() time.Time { return w.at }
	w.apart(bob, false)
}

// apart makes a member seem to be disconnected, or connected like all others.
func (w *historyRig) apart(id peer.ID, is bool) {
	heads := map[peer.ID][]cid.Cid{ann: {}, bob: {}}
	if is {
		delete(heads, id)
	}
	w.SetFirstHeads(heads)
}

func (w *historyRig) take() {
	w.t.Helper()
	memberstest.Must(w.t, 0, w.RecordOnce(w.t.Context(), time.Hour))
}

func (w *historyRig) list() (out []string) {
	w.t.Helper()
	for r, err := range w.Removed(w.t.Context(), history.RemovedFilter{}) {
		if err != nil {
			w.t.Fatal(err)
		}
		out = append(out, fmt.Sprintf("%s by %s at %d", r.Pin.Name, string(r.By)[2:], r.At.Unix()-1e9))
	}
	return out
}

func TestRemovedPinsAreKeptForAWhile(t *testing.T) {
	w := newHistoryRig(t)
	w.log.Add(pinset.LogEntry{Author: ann, Removed: removedKeys(1)}) // before we came
	w.log.Add(pinset.LogEntry{Author: w.ID()})
	w.log.Add(pinset.LogEntry{Author: ann, Seq: 2, Removed: removedKeys(2, 3)})
	w.take()
	w.at = w.at.Add(40 * time.Minute)
	w.log.Add(pinset.LogEntry{Author: bob, Seq: 9, Removed: removedKeys(4)})
	w.take()
	want := []string{"pin 4 by bob at 2400", "pin 2 by ann at 0", "pin 3 by ann at 0"}
	if diff := cmp.Diff(want, w.list()); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}

	w.open() // and they are there after a restart, each once
	w.take()
	if diff := cmp.Diff(want, w.list()); diff != "" {
		t.Errorf("after a restart (-want +got)\n%s", diff)
	}

	w.ForgetProgress() // a crash before the mark was written: it reads all again
	w.take()
	if n := len(w.list()); n != 4 {
		t.Errorf("%d removals after all was read again, want 4: the one before we came counts then, none twice", n)
	}

	w.at = w.at.Add(21 * time.Minute)
	w.take()
	for _, r := range w.list() {
		if r[:5] == "pin 2" {
			t.Error("a removal outlives the retention time")
		}
	}
}

// Run reads the log with pauses, but users can restore a pin right after its removal.
func TestRemovedPinIsListedAtOnce(t *testing.T) {
	w := newHistoryRig(t)
	w.log.Add(pinset.LogEntry{Author: w.ID(), Seq: 1, Removed: removedKeys(1)})
	if got := w.list(); len(got) != 1 {
		t.Errorf("%d pins are listed after 1 was removed", len(got))
	}
}

func TestPinRemovedTwiceIsListedOnce(t *testing.T) {
	w := newHistoryRig(t)
	w.log.Add(pinset.LogEntry{Author: w.ID(), Seq: 1, Removed: removedKeys(1)})
	w.log.Add(pinset.LogEntry{Author: ann, Seq: 1, Removed: removedKeys(1)})
	if diff := cmp.Diff([]string{"pin 1 by ann at 0"}, w.list()); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
}

func TestOldestRemovalsArePrunedFirst(t *testing.T) {
	w := newHistoryRig(t)
	w.log.Add(pinset.LogEntry{Author: w.ID()})
	for i := range uint64(3) {
		w.log.Add(pinset.LogEntry{Author: ann, Seq: i, Removed: removedKeys(int(i))})
	}
	w.take()
	count := memberstest.Value(w.FillWithOldest(t.Context(), 2))
	if n := len(w.list()); n != 2 || count != 2 {
		t.Errorf("%d are left, %d counted, want 2", n, count)
	}
}

func TestMergesAreRecorded(t *testing.T) {
	w := newHistoryRig(t)
	w.log.Add(pinset.LogEntry{Author: w.ID(), Set: []string{keyN(1), keyN(2)}})
	w.log.Add(pinset.LogEntry{Author: w.ID(), Removed: removedKeys(3)})
	w.log.Add(pinset.LogEntry{Author: ann, Set: []string{keyN(7)}}) // not concurrent, so not recorded
	w.take()
	w.apart(bob, true)
	w.log.Add(pinset.LogEntry{Author: bob, Concurrent: true, Set: []string{keyN(1)}, Conflicts: []pinset.Conflict{{Key: keyN(1), Author: bob, Seq: 4, Others: []pinset.Rival{{Author: w.ID()}}}}})
	w.log.Add(pinset.LogEntry{Author: bob, Concurrent: true, Set: []string{keyN(3), keyN(4)}}) // 3 was removed here meanwhile
	w.take()
	w.log.Add(pinset.LogEntry{Author: bob, Concurrent: true, Removed: removedKeys(2), Restored: []pinset.Conflict{{Key: keyN(2), Author: w.ID(), Seq: 1, Others: nil}}})
	w.take()
	w.at = w.at.Add(time.Hour)
	w.apart(bob, false)
	w.take()
	w.log.Add(pinset.LogEntry{Author: ann, Concurrent: true, Set: []string{keyN(8)}}) // concurrent without a conflict, so not recorded
	w.log.Descend(6, 5)
	w.take()
	w.at = w.at.Add(time.Hour)
	w.take()
	at := time.Unix(1e9, 0).UTC()
	want := []history.Merge{{Began: at, Ended: at, From: []history.MergeSource{{Author: bob, Deltas: 3, Pinned: 3, Removed: 1}}, Contested: []history.ContestedPin{
		{CID: pinset.CIDText(memberstest.CID(1)), Winner: bob, Others: []peer.ID{w.ID()}, Rivals: []history.Rival{{By: w.ID()}}},
		{CID: pinset.CIDText(memberstest.CID(3)), Kept: true, Winner: bob, Others: []peer.ID{w.ID()}},
		{CID: pinset.CIDText(memberstest.CID(2)), Kept: true, Winner: w.ID(), Others: []peer.ID{bob}},
	}}}
	if diff := cmp.Diff(want, memberstest.Value(w.Merges(t.Context())), clustertest.Same()); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}

	w.open()
	if diff := cmp.Diff(want, memberstest.Value(w.Merges(t.Context())), clustertest.Same()); diff != "" {
		t.Errorf("after a restart (-want +got)\n%s", diff)
	}
}

func TestShortCutIsAMerge(t *testing.T) {
	for _, tc := range []struct {
		name       string
		firstHeads []cid.Cid     // of bob, whose two changes have the positions 1 and 2
		after      time.Duration // how long after this peer's own change they arrive
		concurrent bool
		want       uint64 // how many of them are reported
	}{
		{name: "bob was connected", after: time.Minute},
		{name: "both wrote at the same moment", after: time.Second, concurrent: true},
		{name: "the connection has outlasted the cut", after: 10 * time.Second, concurrent: true, want: 2},
		{name: "bob returns with the first change", firstHeads: []cid.Cid{memberstest.CID(1)}, want: 1},
		{name: "bob's return is not complete yet", firstHeads: []cid.Cid{memberstest.CID(9)}, want: 2},
		{name: "bob has returned without changes", firstHeads: []cid.Cid{memberstest.CID(0)}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w := newHistoryRig(t)
			w.log.Add(pinset.LogEntry{Author: w.ID(), Set: []string{keyN(1)}})
			w.take()

			w.at = w.at.Add(tc.after)
			w.SetFirstHeads(map[peer.ID][]cid.Cid{bob: tc.firstHeads})
			w.log.Add(pinset.LogEntry{Author: bob, Concurrent: tc.concurrent, Set: []string{keyN(2)}})
			w.log.Add(pinset.LogEntry{Author: bob, Concurrent: tc.concurrent, Set: []string{keyN(3)}})
			w.take()

			w.open() // as after kill -9
			got := uint64(0)
			for _, m := range memberstest.Value(w.Merges(t.Context())) {
				got += m.From[0].Deltas
			}
			if got != tc.want {
				t.Errorf("%d changes are reported, want %d", got, tc.want)
			}
		})
	}
}

// A new epoch starts a new log, which contains some changes of the old one again.
func TestNewEpochRepeatsNothing(t *testing.T) {
	w := newHistoryRig(t)
	w.log.Add(pinset.LogEntry{Author: w.ID()})
	w.log.Add(pinset.LogEntry{Author: ann, Seq: 1, Removed: removedKeys(3)})
	w.log.Add(pinset.LogEntry{Author: ann, Seq: 2, Removed: removedKeys(4)})
	w.take()
	w.log.Epoch = 1
	w.log.Entries = nil
	w.log.Add(pinset.LogEntry{Author: ann, Seq: 2, Removed: removedKeys(4)})
	w.log.Add(pinset.LogEntry{Author: bob, Concurrent: true, Set: []string{keyN(3)}}) // after ann's removal, which was folded
	w.take()
	if got := memberstest.Value(w.Merges(t.Context())); len(got) != 0 {
		t.Errorf("told as a merge: %+v", got)
	}

	want := []string{"pin 4 by ann at 0", "pin 3 by ann at 0"}
	if diff := cmp.Diff(want, w.list()); diff != "" {
		t.Errorf("removed (-want +got)\n%s", diff)
	}
}

func TestMergesAreBounded(t *testing.T) {
	w := newHistoryRig(t)
	w.log.Add(pinset.LogEntry{Author: w.ID()})
	w.apart(bob, true)
	for range history.MaxMerges + 5 {
		w.log.Add(pinset.LogEntry{Author: bob, Set: []string{keyN(1)}})
		w.take()
		w.at = w.at.Add(2 * history.MergeIdle)
	}

	var rivals []pinset.Conflict
	for i := range history.MaxContested + 7 {
		rivals = append(rivals, pinset.Conflict{Key: keyN(i), Author: bob, Seq: 1, Others: []pinset.Rival{{Author: w.ID()}}})
	}

	w.log.Add(pinset.LogEntry{Author: bob, Concurrent: true, Conflicts: rivals})
	w.take()
	w.at = w.at.Add(2 * history.MergeIdle)
	w.take()
	w.open()
	got := memberstest.Value(w.Merges(t.Context()))
	if len(got) != history.MaxMerges || len(got[0].Contested) != history.MaxContested || got[0].More != 7 {
		t.Errorf("%d reports, the last with %d contested and %d more", len(got), len(got[0].Contested), got[0].More)
	}
}

// broken cannot write.
type broken struct{ ds.Datastore }

func (broken) Put(context.Context, ds.Key, []byte) error { return errors.New("the disk is full") }

func TestFailedWriteIsRetried(t *testing.T) {
	w := newHistoryRig(t)
	w.log.Add(pinset.LogEntry{Author: w.ID()})
	w.log.Add(pinset.LogEntry{Author: ann, Removed: removedKeys(1)})
	w.StoreRemovalsIn(broken{w.Store})
	if err := w.ReadLog(t.Context()); err == nil {
		t.Fatal("no error where nothing can be written")
	}
	w.StoreRemovalsIn(w.Store)
	w.take()
	if n := len(w.list()); n != 1 {
		t.Errorf("%d removals, want 1", n)
	}
}

func TestPinRemovedJustBeforeACompactionCanBeRestored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ids := crdtstatetest.New(t, 1)
		state := ids.All()[0]
		c := clustertest.OnState(ids.Cluster, state)
		go c.History.Run(t.Context())
		synctest.Wait() // the History now pauses
		p := crdtstatetest.Pin(1)
		ids.Commit(state, crdtstatetest.PinOp(p))
		ids.Commit(state, crdtstatetest.UnpinOp(p))
		if err := state.Compact(); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if state.Epoch() != 1 {
			t.Fatal("no compaction")
		}

		for r, err := range c.Removed(t.Context(), history.RemovedFilter{}) {
			if err == nil && r.Pin.CID == p.CID {
				return
			}
		}
		t.Error("the pin is not in the list of removed pins")
	})
}
