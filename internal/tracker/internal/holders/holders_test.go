package holders_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/tracker/internal/holders"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/tracker/internal/partstest"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

func TestOnlyTheHolderPlansAFetch(t *testing.T) {
	for holder, want := range map[peer.ID]bool{partstest.Self: true, partstest.Other: false} {
		p := partstest.New(t, 1<<20)
		k := ipfsclienttest.CID(1)
		p.Cluster.Pin(k, holder)
		pins, w, err := p.Holders.Read(t.Context(), p.Holders.View(), k)
		partstest.Check(t, err)

		e := w.Plan(time.Now(), ledger.Entry{}, len(pins))
		if w.Required != want || (e.State == pinset.StatusQueued) != want {
			t.Errorf("pinned at %s: the assignment is %+v, and the state is %v", string(holder), w, e.State)
		}
	}
}

// moved returns a CID that only the other member should hold, and what this peer needs to delete it.
func moved(t *testing.T, p *partstest.Parts) (cid.Cid, map[cid.Cid][]holders.Requirement) {
	t.Helper()
	k := ipfsclienttest.CID(1)
	p.Cluster.Pin(k, partstest.Other)
	required, possible, err := p.Holders.Requirements(t.Context(), p.Holders.View(), p.Cluster.Pins[k], ledger.Nothing, 0)
	if !possible || err != nil {
		t.Fatalf("possible: %t, %v", possible, err)
	}
	return k, map[cid.Cid][]holders.Requirement{k: required}
}

func TestHolderMustReportAndConfirmItsCopy(t *testing.T) {
	for _, tc := range []struct{ reports, confirms bool }{{true, true}, {true, false}, {false, true}} {
		p := partstest.New(t, 1<<20)
		k, required := moved(t, p)
		p.Cluster.Reported[k] = tc.reports
		p.Cluster.Confirmed[k] = tc.confirms

		got, err := p.Holders.CollectConfirmations(t.Context(), required, true)
		partstest.Check(t, err)
		if counts := p.Holders.IsConfirmed(t.Context(), required[k], got[k]); counts != (tc.reports && tc.confirms) {
			t.Errorf("%+v: IsConfirmed = %t", tc, counts)
		}
	}
}

func TestStoredConfirmationCountsForADay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := partstest.New(t, 1<<20)
		k, required := moved(t, p)
		p.Cluster.Reported[k] = true
		p.Cluster.Confirmed[k] = true
		_, err := p.Holders.CollectConfirmations(t.Context(), required, true)
		partstest.Check(t, err)

		p.Cluster.Confirmed[k] = false
		if p.Holders.ConfirmedNow(t.Context(), required)[k] {
			t.Error("ConfirmedNow relies on the stored answer")
		}

		for i, want := range []bool{true, false} {
			time.Sleep(12 * time.Hour)
			got, err := p.Holders.CollectConfirmations(t.Context(), required, false)
			partstest.Check(t, err)
			if p.Holders.IsConfirmed(t.Context(), required[k], got[k]) != want {
				t.Errorf("after %d hours: IsConfirmed = %t", 12*(i+1), !want)
			}
		}
	})
}
