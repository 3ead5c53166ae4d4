package reclaimer

import (
	"github.com/pinfold/pinfold/internal/tracker/internal/unsynced"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/dag/batch"
	"github.com/pinfold/pinfold/internal/tracker/internal/partstest"
	"github.com/pinfold/pinfold/internal/tracker/internal/reconciler"
	"github.com/pinfold/pinfold/internal/tracker/internal/retention"
	"github.com/pinfold/pinfold/internal/tracker/internal/scheduler"
	"github.com/pinfold/pinfold/internal/tracker/internal/trash"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
)

const trashPeriod = time.Hour

func newReclaimer(t *testing.T, lent uint64) (*Reclaimer, *partstest.Parts) {
	p := partstest.New(t, lent)
	s := scheduler.New(scheduler.Config{Holders: p.Holders, Node: p.Node, Account: p.Account, Unsynced: new(unsynced.Copies), Fetches: 1, RecheckInterval: time.Minute, Log: p.Log})
	tr, err := trash.Open(t.Context(), trash.Config{
		Holders: p.Holders, Node: p.Node, Account: p.Account, Scheduler: s, State: p.Cluster, History: p.Ledger, Store: p.Store,
		TrashPeriod: func() time.Duration { return trashPeriod }, Log: p.Log,
	})
	partstest.Check(t, err)

	rc := reconciler.New(reconciler.Config{
		Holders: p.Holders, Node: p.Node, Account: p.Account, Scheduler: s, Trash: tr,
		Batches:     batch.NewRegistry("pinfold:test", nil, p.Account),
		GracePeriod: func() time.Duration { return time.Hour }, Log: p.Log,
	})
	return New(Config{Holders: p.Holders, Node: p.Node, Account: p.Account, Scheduler: s, Trash: tr, Reconciler: rc, Log: p.Log}), p
}

func TestFreshTrashGoesFirstAndThenConfirmedExcess(t *testing.T) {
	fresh, protected := ipfsclienttest.CID(1), ipfsclienttest.CID(2)
	confirmed := ipfsclienttest.CID(3)
	unconfirmed := ipfsclienttest.CID(4)
	required := ipfsclienttest.CID(5)
	all := []cid.Cid{fresh, protected, confirmed, unconfirmed, required}

	for _, tc := range []struct {
		name string
		need uint64
		gone []cid.Cid
	}{
		{"fresh trash is enough", partstest.DAGSize, []cid.Cid{fresh}},
		{"an excess replica follows", 2 * partstest.DAGSize, []cid.Cid{fresh, confirmed}},
		{"nothing goes for data that would still not fit", 3 * partstest.DAGSize, nil},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, p := newReclaimer(t, uint64(len(all))*partstest.DAGSize)
				p.Hold(t, fresh, partstest.Pinned(), retention.Judged{IsOwn: true})
				p.Hold(t, protected, partstest.Pinned(), retention.Judged{IsOwn: true}, retention.Protected{})
				for k, holder := range map[cid.Cid]peer.ID{confirmed: partstest.Other, unconfirmed: partstest.Other, required: partstest.Self} {
					p.Hold(t, k)
					p.Cluster.Pin(k, holder)
					p.Cluster.Reported[k] = true
					p.Cluster.Confirmed[k] = k != unconfirmed
				}

				_, _, err := r.reclaim(t.Context(), []uint64{tc.need}, forFetches)
				partstest.Check(t, err)
				if gone := slices.DeleteFunc(slices.Clone(all), p.IPFS.Holds); !slices.Equal(gone, tc.gone) {
					t.Errorf("%v are gone, want %v", gone, tc.gone)
				}
			})
		})
	}
}

func TestOldestFreshTrashGoesFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, p := newReclaimer(t, 3*partstest.DAGSize)
		all := []cid.Cid{ipfsclienttest.CID(1), ipfsclienttest.CID(2), ipfsclienttest.CID(3)}
		for _, k := range all {
			p.Hold(t, k, partstest.Pinned(), retention.Judged{IsOwn: true}, retention.Removed{At: r.trash.Periods().At(time.Now())})
			time.Sleep(time.Minute)
		}

		r.reclaimFreshFor(t.Context(), 1)
		if gone := slices.DeleteFunc(slices.Clone(all), p.IPFS.Holds); !slices.Equal(gone, all[:1]) {
			t.Errorf("%v are gone, want %v", gone, all[:1])
		}
	})
}

func TestHolderIsAskedAgainBeforeACopyGoes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, p := newReclaimer(t, partstest.DAGSize)
		k := ipfsclienttest.CID(1)
		p.Hold(t, k)
		p.Cluster.Pin(k, partstest.Other)
		p.Cluster.Confirmed[k] = true
		found, _, err := r.FindExcess(t.Context(), 1)
		if len(found) != 1 || err != nil {
			t.Fatalf("FindExcess = %v, %v", found, err)
		}

		p.Cluster.Confirmed[k] = false
		r.reclaimExcess(t.Context(), found)
		if !p.IPFS.Holds(k) {
			t.Error("the last copy is gone")
		}
	})
}
