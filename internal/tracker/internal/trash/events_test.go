package trash

import (
	"context"
	"github.com/pinfold/pinfold/internal/tracker/internal/unsynced"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/deletion"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/tracker/internal/partstest"
	"github.com/pinfold/pinfold/internal/tracker/internal/retention"
	"github.com/pinfold/pinfold/internal/tracker/internal/scheduler"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

func newTrash(t *testing.T) (*Trash, *partstest.Parts) {
	p := partstest.New(t, 1<<20)
	s := scheduler.New(scheduler.Config{Holders: p.Holders, Node: p.Node, Account: p.Account, Unsynced: new(unsynced.Copies), Fetches: 1, RecheckInterval: time.Minute, Log: p.Log})
	tr, err := Open(t.Context(), Config{
		Holders: p.Holders, Node: p.Node, Account: p.Account, Scheduler: s, State: p.Cluster, History: p.Ledger, Store: p.Store,
		TrashPeriod: func() time.Duration { return 7 * time.Hour }, Keep: 3 * time.Hour, Log: p.Log,
	})
	partstest.Check(t, err)
	return tr, p
}

func removedNow(tr *Trash) retention.Event { return retention.Removed{At: tr.Periods().At(time.Now())} }

func TestOnlyDataFetchedForARuleIsProvisional(t *testing.T) {
	for _, tc := range []struct {
		name, owner string
		held        ledger.Depth
		want        deletion.Claim
	}{
		{"fetched for a user", "", ledger.Nothing, deletion.Removed},
		{"fetched for a rule", pinset.RuleOwner + "r", ledger.Nothing, deletion.Garbage},
		{"held before the rule", pinset.RuleOwner + "r", ledger.WholeDAG, deletion.Removed},
	} {
		tr, p := newTrash(t)
		e := ledger.Entry{State: pinset.StatusQueued, Actual: tc.held}
		tr.NotePins(&e, p.Holders.View(), []pinset.Pin{{CID: ipfsclienttest.CID(1), Owner: tc.owner}})
		if got := e.Retention.Removal(time.Now(), tr.Periods()).Claim; got != tc.want {
			t.Errorf("%s: the claim is %v, want %v", tc.name, got, tc.want)
		}
	}
}

func TestAdminEndsOnePeriodAndTheOwnerTheOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tr, p := newTrash(t)
		removed, neverPinned := ipfsclienttest.CID(1), ipfsclienttest.CID(2)
		p.Hold(t, removed, partstest.Pinned())
		p.Hold(t, neverPinned, removedNow(tr))

		for i, step := range []struct {
			choice pinset.TrashChoice
			left   time.Duration
		}{
			{pinset.OwnerAccepts, 7 * time.Hour}, // nobody has asked yet
			{pinset.AdminRequests, 3 * time.Hour},
			{pinset.OwnerAccepts, 0},
		} {
			_, err := tr.EmptyTrash(t.Context(), nil, step.choice)
			partstest.Check(t, err)
			for _, k := range []cid.Cid{removed, neverPinned} {
				if left := p.Entry(t, k).Retention.TimeLeft(time.Now(), tr.Periods()); left != step.left {
					t.Errorf("step %d: %v are left, want %v", i, left, step.left)
				}
			}
		}
	})
}

func TestLostStateUnlistsCopiesWhoseRemovalWasNotSeen(t *testing.T) {
	tr, p := newTrash(t)
	p.Ledger.RecordHeads(func() []cid.Cid { return []cid.Cid{ipfsclienttest.CID(9)} })
	missing := ipfsclienttest.CID(1)
	neverPinned := ipfsclienttest.CID(2)
	removed := ipfsclienttest.CID(3)
	p.Hold(t, missing, partstest.Pinned())
	p.Hold(t, neverPinned, removedNow(tr))
	p.Hold(t, removed, partstest.Pinned(), removedNow(tr))

	partstest.Check(t, tr.FindUnlisted(t.Context()))
	for k, unlisted := range map[cid.Cid]bool{missing: true, neverPinned: true, removed: false} {
		if e := p.Entry(t, k); e.IsUnlisted() != unlisted || e.InTrash() == unlisted {
			t.Errorf("got %+v, want unlisted: %t", e.Retention, unlisted)
		}
	}
}

func TestCopyThatVanishesWithASnapshotIsNotTrash(t *testing.T) {
	tr, p := newTrash(t)
	k := ipfsclienttest.CID(1)
	p.Hold(t, k, partstest.Pinned())
	p.Cluster.Download = "snapshot"
	partstest.Check(t, tr.markVanished(t.Context()))

	_, err := tr.EmptyTrash(t.Context(), nil, pinset.OwnerDeletes)
	partstest.Check(t, err)
	if deleted, err := tr.DeleteUnlisted(t.Context(), []cid.Cid{k}); err != nil || deleted.Copies != 1 {
		t.Errorf("DeleteUnlisted = %+v, %v; want one copy", deleted, err)
	}
}

// unreadSplits has a part whose manifest has not arrived.
type unreadSplits struct{ Splits }

func (unreadSplits) UnneededParts(context.Context) (map[string][]pinset.UnneededPart, error) {
	return map[string][]pinset.UnneededPart{"set": {{CID: ipfsclienttest.CID(9), Held: true}}}, nil
}

func TestRemnantThatIsReplacedAfterASnapshotHasNotVanished(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tr, p := newTrash(t)
		tr.cfg.Splits = unreadSplits{}
		p.Cluster.Download = "snapshot"
		vanishes := func(parent string) bool {
			e := ledger.Entry{State: pinset.StatusPinned, Actual: ledger.WholeDAG, Parent: parent}
			e.Apply(partstest.Pinned())
			tr.noteVanished(&e, nil)
			return e.Retention.HasVanished()
		}
		item := pinset.CIDText(ipfsclienttest.CID(1))
		if !vanishes(item) {
			t.Error("a remnant is not marked before all copies were compared with the snapshot")
		}

		done := make(chan error)
		go func() { done <- tr.markVanished(t.Context()) }()
		time.Sleep(manifestWait / 2)
		if vanishes(item) {
			t.Error("a remnant is marked while only manifests are awaited")
		}
		if !vanishes("") {
			t.Error("a copy that may be a part is not marked")
		}
		partstest.Check(t, <-done)
	})
}
