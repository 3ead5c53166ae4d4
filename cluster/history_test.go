package cluster

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	ds "github.com/ipfs/go-datastore"
	dssync "github.com/ipfs/go-datastore/sync"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/crdtstate/crdtstatetest"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

// changeLog is a log that a test writes.
type changeLog struct {
	epoch   uint64
	entries []pinset.LogEntry
	after   map[[2]uint64]bool // later, earlier
}

func (l *changeLog) History(_ context.Context, from pinset.LogPosition) iter.Seq2[pinset.LogEntry, error] {
	return func(yield func(pinset.LogEntry, error) bool) {
		if from.Epoch != l.epoch {
			from.Block = 0
		}
		for _, e := range l.entries[from.Block:] {
			if !yield(e, nil) {
				return
			}
		}
	}
}

func (l *changeLog) DescendsFrom(_ context.Context, later, earlier uint64) (bool, error) {
	return l.after[[2]uint64{later, earlier}], nil
}

func (l *changeLog) add(e pinset.LogEntry) {
	e.Block = uint64(len(l.entries))
	e.Next = pinset.LogPosition{Epoch: l.epoch, Block: e.Block + 1}
	l.entries = append(l.entries, e)
}

func keyN(i int) string { return pinset.Key(cidN(i), "") }

func removedKeys(ids ...int) (out []pinset.RemovedKey) {
	for _, i := range ids {
		p := pinset.Pin{CID: cidN(i), Name: fmt.Sprint("pin ", i)}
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
	*rigPeer
	t   *testing.T
	log *changeLog
	at  time.Time
}

func newHistoryRig(t *testing.T) *historyRig {
	p := newRig(t, 1).peers[0]
	must(t, 0, p.SetPolicy(t.Context(), map[string]string{"retention": "1h"}))
	w := &historyRig{t: t, rigPeer: p, log: &changeLog{}, at: time.Unix(1e9, 0).UTC()}
	w.open()
	return w
}

func (w *historyRig) open() {
	w.t.Helper()
	w.rigPeer = w.net.rig.open(0, w.store)
	w.state.history = w.log
	w.now = func() time.Time { return w.at }
}

// apart makes a member seem to be out of sync for a long time, or in sync.
func (w *historyRig) apart(id peer.ID, is bool) {
	if delete(w.presence.members, id); is {
		w.presence.members[id] = memberPresence{differs: time.Unix(1, 0)}
	}
}

func (w *historyRig) take() {
	w.t.Helper()
	err := w.history.merges.finish(w.t.Context(), w.at.Add(-mergeIdle))
	if err == nil {
		err = w.readLog(w.t.Context())
	}
	if err == nil {
		err = w.history.removed.prune(w.t.Context(), w.at.Add(-time.Hour))
	}
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *historyRig) list() (out []string) {
	w.t.Helper()
	for r, err := range w.Removed(w.t.Context(), pinset.RemovedFilter{}) {
		if err != nil {
			w.t.Fatal(err)
		}
		out = append(out, fmt.Sprintf("%s by %s at %d", r.Pin.Name, string(r.By)[2:], r.At.Unix()-1e9))
	}
	return out
}

func TestRemovedPinsAreKeptForAWhile(t *testing.T) {
	w := newHistoryRig(t)
	w.log.add(pinset.LogEntry{Author: ann, Removed: removedKeys(1)}) // before we came
	w.log.add(pinset.LogEntry{Author: w.self})
	w.log.add(pinset.LogEntry{Author: ann, Seq: 2, Removed: removedKeys(2, 3)})
	w.take()
	w.at = w.at.Add(40 * time.Minute)
	w.log.add(pinset.LogEntry{Author: bob, Seq: 9, Removed: removedKeys(4)})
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
	w.history.progress = progress{} // a crash before the mark was written: it reads all again
	w.history.progress.Joined = true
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
	w.log.add(pinset.LogEntry{Author: w.self, Seq: 1, Removed: removedKeys(1)})
	if got := w.list(); len(got) != 1 {
		t.Errorf("%d pins are listed after 1 was removed", len(got))
	}
}

func TestPinRemovedTwiceIsListedOnce(t *testing.T) {
	w := newHistoryRig(t)
	w.log.add(pinset.LogEntry{Author: w.self, Seq: 1, Removed: removedKeys(1)})
	w.log.add(pinset.LogEntry{Author: ann, Seq: 1, Removed: removedKeys(1)})
	if diff := cmp.Diff([]string{"pin 1 by ann at 0"}, w.list()); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
}

func TestOldestRemovalsArePrunedFirst(t *testing.T) {
	w := newHistoryRig(t)
	w.log.add(pinset.LogEntry{Author: w.self})
	for i := range uint64(3) {
		w.log.add(pinset.LogEntry{Author: ann, Seq: i, Removed: removedKeys(int(i))})
	}
	w.take()
	w.history.removed.count += maxRemovedPins - 2 // as if the first were large
	w.history.removed.index[0].pins += maxRemovedPins - 2
	if err := w.history.removed.prune(t.Context(), time.Time{}); err != nil {
		t.Fatal(err)
	}
	if n := len(w.list()); n != 2 || w.history.removed.count != 2 {
		t.Errorf("%d are left, %d counted, want 2", n, w.history.removed.count)
	}
}

func TestMergesAreRecorded(t *testing.T) {
	w := newHistoryRig(t)
	w.log.add(pinset.LogEntry{Author: w.self, Set: []string{keyN(1), keyN(2)}})
	w.log.add(pinset.LogEntry{Author: w.self, Removed: removedKeys(3)})
	w.log.add(pinset.LogEntry{Author: ann, Set: []string{keyN(7)}}) // not concurrent, so not recorded
	w.take()
	w.apart(bob, true)
	w.log.add(pinset.LogEntry{Author: bob, Concurrent: true, Set: []string{keyN(1)}, Conflicts: []pinset.Conflict{{Key: keyN(1), Author: bob, Seq: 4, Others: []peer.ID{w.self}}}})
	w.log.add(pinset.LogEntry{Author: bob, Concurrent: true, Set: []string{keyN(3), keyN(4)}}) // 3 was removed here meanwhile
	w.take()
	w.log.add(pinset.LogEntry{Author: bob, Concurrent: true, Removed: removedKeys(2), Restored: []pinset.Conflict{{Key: keyN(2), Author: w.self, Seq: 1, Others: nil}}})
	w.take()
	w.at = w.at.Add(time.Hour)
	w.apart(bob, false)
	w.take()
	w.log.add(pinset.LogEntry{Author: ann, Concurrent: true, Set: []string{keyN(8)}}) // concurrent without a conflict, so not recorded
	w.take()
	w.at = w.at.Add(time.Hour)
	w.take()
	at := time.Unix(1e9, 0).UTC()
	want := []pinset.Merge{{Began: at, Ended: at, From: []pinset.MergeSource{{Author: bob, Deltas: 3, Pinned: 3, Removed: 1}}, Contested: []pinset.ContestedPin{
		{CID: pinset.CIDText(cidN(1)), Winner: bob, Others: []peer.ID{w.self}},
		{CID: pinset.CIDText(cidN(3)), Kept: true, Winner: bob, Others: []peer.ID{w.self}},
		{CID: pinset.CIDText(cidN(2)), Kept: true, Winner: w.self, Others: []peer.ID{bob}},
	}}}
	if diff := cmp.Diff(want, must2(w.Merges(t.Context())), same); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
	w.open()
	if diff := cmp.Diff(want, must2(w.Merges(t.Context())), same); diff != "" {
		t.Errorf("after a restart (-want +got)\n%s", diff)
	}
}

// A new epoch starts a new log, which contains some changes of the old one again.
func TestNewEpochRepeatsNothing(t *testing.T) {
	w := newHistoryRig(t)
	w.log.add(pinset.LogEntry{Author: w.self})
	w.log.add(pinset.LogEntry{Author: ann, Seq: 1, Removed: removedKeys(3)})
	w.log.add(pinset.LogEntry{Author: ann, Seq: 2, Removed: removedKeys(4)})
	w.take()
	w.log.epoch, w.log.entries = 1, nil
	w.log.add(pinset.LogEntry{Author: ann, Seq: 2, Removed: removedKeys(4)})
	w.log.add(pinset.LogEntry{Author: bob, Concurrent: true, Set: []string{keyN(3)}}) // after ann's removal, which was folded
	w.take()
	if got := must2(w.Merges(t.Context())); len(got) != 0 {
		t.Errorf("told as a merge: %+v", got)
	}
	want := []string{"pin 4 by ann at 0", "pin 3 by ann at 0"}
	if diff := cmp.Diff(want, w.list()); diff != "" {
		t.Errorf("removed (-want +got)\n%s", diff)
	}
}

func TestMergesAreBounded(t *testing.T) {
	w := newHistoryRig(t)
	w.log.add(pinset.LogEntry{Author: w.self})
	w.apart(bob, true)
	for range maxMerges + 5 {
		w.log.add(pinset.LogEntry{Author: bob})
		w.take()
		w.at = w.at.Add(2 * mergeIdle)
	}
	var rivals []pinset.Conflict
	for i := range maxContested + 7 {
		rivals = append(rivals, pinset.Conflict{Key: keyN(i), Author: bob, Seq: 1, Others: []peer.ID{w.self}})
	}
	w.log.add(pinset.LogEntry{Author: bob, Concurrent: true, Conflicts: rivals})
	w.take()
	w.at = w.at.Add(2 * mergeIdle)
	w.take()
	w.open()
	got := must2(w.Merges(t.Context()))
	if len(got) != maxMerges || len(got[0].Contested) != maxContested || got[0].More != 7 {
		t.Errorf("%d reports, the last with %d contested and %d more", len(got), len(got[0].Contested), got[0].More)
	}
}

// broken cannot write.
type broken struct{ ds.Datastore }

func (broken) Put(context.Context, ds.Key, []byte) error { return errors.New("the disk is full") }

func TestFailedWriteIsRetried(t *testing.T) {
	w := newHistoryRig(t)
	w.log.add(pinset.LogEntry{Author: w.self})
	w.log.add(pinset.LogEntry{Author: ann, Removed: removedKeys(1)})
	w.history.removed.store = broken{w.store}
	if err := w.readLog(t.Context()); err == nil {
		t.Fatal("no error where nothing can be written")
	}
	w.history.removed.store = w.store
	w.take()
	if n := len(w.list()); n != 1 {
		t.Errorf("%d removals, want 1", n)
	}
}

func TestPinRemovedJustBeforeACompactionCanBeRestored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ids := crdtstatetest.New(t, 1)
		state := ids.All()[0]
		c, err := New(t.Context(), Config{
			Key: ids.Keys[0], Secret: ids.Secret, Founding: ids.Founding, State: sizedState{state},
			Node: new(ipfsclienttest.World).Node(), Store: dssync.MutexWrap(ds.NewMapDatastore()),
		})
		if err != nil {
			t.Fatal(err)
		}
		c.Connect(Parts{Network: &connectedNet{}, Tracker: &fakeTracker{}, Feed: state.Subscribe()})
		go c.recordHistory(t.Context())
		synctest.Wait() // recordHistory now pauses
		p := crdtstatetest.Pin(1)
		ids.Commit(state, crdtstatetest.PinOp(p))
		ids.Commit(state, crdtstatetest.UnpinOp(p))
		state.Compact()
		if synctest.Wait(); state.Epoch() != 1 {
			t.Fatal("no compaction")
		}
		for r, err := range c.Removed(t.Context(), pinset.RemovedFilter{}) {
			if err == nil && r.Pin.CID == p.CID {
				return
			}
		}
		t.Error("the pin is not in the list of removed pins")
	})
}
