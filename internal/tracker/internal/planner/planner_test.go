package planner

import (
	"github.com/pinfold/pinfold/internal/tracker/internal/unsynced"
	"slices"
	"testing"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/tracker/internal/partstest"
	"github.com/pinfold/pinfold/internal/tracker/internal/retention"
	"github.com/pinfold/pinfold/internal/tracker/internal/scheduler"
	"github.com/pinfold/pinfold/internal/tracker/internal/trash"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

const trashPeriod = time.Hour

func newPlanner(t *testing.T) (*Planner, *partstest.Parts) {
	p := partstest.New(t, 1<<20)
	s := scheduler.New(scheduler.Config{Holders: p.Holders, Node: p.Node, Account: p.Account, Unsynced: new(unsynced.Copies), Fetches: 1, RecheckInterval: time.Minute, Log: p.Log})
	s.NoteResync()
	tr, err := trash.Open(t.Context(), trash.Config{
		Holders: p.Holders, Node: p.Node, Account: p.Account, Scheduler: s, State: p.Cluster, History: p.Ledger, Store: p.Store,
		TrashPeriod: func() time.Duration { return trashPeriod }, Log: p.Log,
	})
	partstest.Check(t, err)

	return New(Config{Holders: p.Holders, Account: p.Account, Scheduler: s, Trash: tr, State: p.Cluster, Sizes: p.Cluster}), p
}

func evaluateAll(t *testing.T, pl *Planner) {
	t.Helper()
	_, err := pl.EvaluateAll(t.Context(), true)
	partstest.Check(t, err)
}

func TestOnlyAssignedPinsGetAnEntryAndAJob(t *testing.T) {
	pl, p := newPlanner(t)
	ours, theirs := ipfsclienttest.CID(1), ipfsclienttest.CID(2)
	p.Cluster.Pin(ours, partstest.Self)
	p.Cluster.Pin(theirs, partstest.Other)
	evaluateAll(t, pl)

	if e := p.Entry(t, ours); e.State != pinset.StatusQueued || !e.Retention.WasSeen() {
		t.Errorf("the entry is %+v", e)
	}
	if p.Entry(t, theirs).Exists() {
		t.Error("the other member's pin has an entry")
	}
	if missing := pl.scheduler.Report().Missing; !slices.Equal(missing, []cid.Cid{ours}) {
		t.Errorf("the report lacks %v", missing)
	}
}

func TestPinThatReturnsTakesItsCopyOutOfTheTrash(t *testing.T) {
	pl, p := newPlanner(t)
	k := ipfsclienttest.CID(1)
	pinned := partstest.Pinned()
	p.Hold(t, k, pinned, retention.Removed{At: pinned.At})
	p.Cluster.Pin(k, partstest.Self)
	partstest.Check(t, pl.EvaluateChanges(t.Context(), p.Holders.View(), pinset.Changes{CIDs: []cid.Cid{k}}))

	if e := p.Entry(t, k); e.Retention.InTrash() || e.Desired != ledger.WholeDAG {
		t.Errorf("the entry is %+v", e)
	}
}

func TestSizeThatIsFarTooLargeIsCorrected(t *testing.T) {
	pl, p := newPlanner(t)
	k := ipfsclienttest.CID(1)
	p.Hold(t, k)
	p.Cluster.Pin(k, partstest.Other)
	p.Cluster.Pins[k][0].Size = 1 << 40
	evaluateAll(t, pl)

	if size := p.Cluster.Published[k]; size != partstest.DAGSize {
		t.Errorf("the published size is %d", size)
	}
}

func TestChangeDuringALeaseIsLeftToAWorker(t *testing.T) {
	pl, p := newPlanner(t)
	k := ipfsclienttest.CID(1)
	l, err := pl.scheduler.Acquire(t.Context(), k)
	partstest.Check(t, err)
	p.Cluster.Pin(k, partstest.Self)
	evaluateAll(t, pl)
	if p.Entry(t, k).Exists() {
		t.Error("the planner has written an entry without its lease")
	}

	l.Release(scheduler.Outcome{})
	if jobs := pl.scheduler.Stats(); jobs.Ready != 1 || jobs.Missing != 1 {
		t.Errorf("after the lease: %+v", jobs)
	}
}
