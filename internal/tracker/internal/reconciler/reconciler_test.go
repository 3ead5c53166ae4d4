package reconciler

import (
	"context"
	"github.com/pinfold/pinfold/internal/tracker/internal/unsynced"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/batch"
	"github.com/pinfold/pinfold/internal/dag/remnant"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/tracker/internal/partstest"
	"github.com/pinfold/pinfold/internal/tracker/internal/planner"
	"github.com/pinfold/pinfold/internal/tracker/internal/retention"
	"github.com/pinfold/pinfold/internal/tracker/internal/scheduler"
	"github.com/pinfold/pinfold/internal/tracker/internal/trash"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

const (
	trashPeriod = 7 * time.Hour
	gracePeriod = time.Hour
)

// oneCID is a Reconciler with the CID that a test is about.
type oneCID struct {
	*partstest.Parts
	t  *testing.T
	rc *Reconciler
	k  cid.Cid
}

func newOneCID(t *testing.T) oneCID {
	p := partstest.New(t, 1<<20)
	s := scheduler.New(scheduler.Config{Holders: p.Holders, Node: p.Node, Account: p.Account, Unsynced: new(unsynced.Copies), Fetches: 1, RecheckInterval: time.Minute, Log: p.Log})
	tr, err := trash.Open(t.Context(), trash.Config{
		Holders: p.Holders, Node: p.Node, Account: p.Account, Scheduler: s, State: p.Cluster, History: p.Ledger, Store: p.Store,
		TrashPeriod: func() time.Duration { return trashPeriod }, Log: p.Log,
	})
	partstest.Check(t, err)

	rc := New(Config{
		Holders: p.Holders, Node: p.Node, Account: p.Account, Scheduler: s, Trash: tr,
		Batches:     batch.NewRegistry("pinfold:test", nil, p.Account),
		Planner:     planner.New(planner.Config{Holders: p.Holders, Sizes: p.Cluster}),
		GracePeriod: func() time.Duration { return gracePeriod }, Log: p.Log,
	})
	return oneCID{p, t, rc, ipfsclienttest.CID(1)}
}

func (c oneCID) reconcile(why Cause) {
	c.t.Helper()
	l, err := c.rc.scheduler.Acquire(c.t.Context(), c.k)
	partstest.Check(c.t, err)
	out, err := c.rc.Reconcile(c.t.Context(), l, why)
	partstest.Check(c.t, err)
	l.Release(out)
}

func (c oneCID) wantKept(why Cause) {
	c.t.Helper()
	c.reconcile(why)
	if !c.IPFS.Holds(c.k) {
		c.t.Fatal("the copy is gone")
	}
}

func (c oneCID) wantDeleted(why Cause) {
	c.t.Helper()
	c.reconcile(why)
	if e := c.Entry(c.t, c.k); e.Exists() || c.IPFS.Holds(c.k) {
		c.t.Fatalf("the copy has stayed: %+v", e)
	}
}

func TestCopyWithAZeroRetentionGoesThroughTheTrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newOneCID(t)
		c.Hold(t, c.k)
		c.wantKept(Routine)

		time.Sleep(trashPeriod - time.Second)
		c.wantKept(FreshTrash)
		time.Sleep(time.Second)
		c.wantDeleted(Routine)
	})
}

func TestProvisionalDataGoesWhenItsImportEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newOneCID(t)
		c.Hold(t, c.k, retention.Provisional{})
		settled := c.rc.markImporting(c.k)
		c.wantKept(Routine)

		settled()
		c.wantDeleted(Routine)
	})
}

// This peer makes the same remnant that it has just begun to fetch from another member.
func TestRemnantGoesThroughTheTrashAfterACancelledFetch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newOneCID(t)
		cancelled := ledger.Entry{State: pinset.StatusUnpinQueued}
		cancelled.Apply(retention.Provisional{})
		c.Put(t, c.k, cancelled)

		c.rc.cfg.Remnants = oneRemnant{Wrapper: remnant.Wrapper{Root: c.k}, Bytes: partstest.DAGSize}
		_, err := c.rc.MakeRemnant(t.Context(), ipfsclienttest.CID(2))
		partstest.Check(t, err)

		c.wantKept(FreshTrash)
		time.Sleep(trashPeriod)
		c.wantDeleted(Routine)
	})
}

func TestFreshTrashGoesOnlyWhenItsSpaceIsNeeded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newOneCID(t)
		c.Hold(t, c.k, partstest.Pinned(), retention.Judged{IsOwn: true})
		c.wantKept(Routine)
		c.wantDeleted(FreshTrash)
	})
}

func TestMovedCopyWaitsForTheGracePeriodAndAConfirmation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newOneCID(t)
		c.Hold(t, c.k)
		c.Cluster.Pin(c.k, partstest.Other)
		c.Cluster.Reported[c.k] = true
		c.Cluster.Confirmed[c.k] = true
		c.wantKept(Routine)

		time.Sleep(gracePeriod)
		c.Cluster.Confirmed[c.k] = false
		c.wantKept(Routine)
		c.Cluster.Confirmed[c.k] = true
		c.wantDeleted(Routine)
	})
}

func TestConfirmedCopyGoesAtOnceUnlessItsPinsHaveChanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newOneCID(t)
		c.Hold(t, c.k)
		pinAndConfirm := func() Cause {
			c.Cluster.Pin(c.k, partstest.Other)
			pins, w, err := c.Holders.Read(t.Context(), c.Holders.View(), c.k)
			partstest.Check(t, err)
			return Confirmed(Excess{View: c.Holders.View(), Pins: pins, Assigned: w, Holders: 1})
		}

		outdated := pinAndConfirm()
		time.Sleep(time.Second)
		current := pinAndConfirm()
		c.wantKept(outdated)
		c.wantDeleted(current)
	})
}

// oneRemnant finds the same remnant for each DAG.
type oneRemnant remnant.Found

func (r oneRemnant) Prepare(context.Context, cid.Cid) (remnant.Found, error) {
	return remnant.Found(r), nil
}
func (oneRemnant) Awaits(context.Context, cid.Cid) bool { return false }
