package account_test

import (
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/tracker/internal/account"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/tracker/internal/partstest"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

const lent = 10 << 20

func wantUsed(t *testing.T, a *account.Account, want uint64) {
	t.Helper()
	if used := lent - a.Left(); used != want {
		t.Errorf("%d bytes are used, want %d", used, want)
	}
}

func TestAllDataOnTheNodeCountsAlsoAfterARestart(t *testing.T) {
	p := partstest.New(t, lent)
	p.Hold(t, ipfsclienttest.CID(1))
	p.Put(t, ipfsclienttest.CID(2), ledger.Entry{State: pinset.StatusQueued, Partial: 100, MaxPartial: 300})
	p.Put(t, ipfsclienttest.CID(3), ledger.GarbageEntry(false, 50, time.Now()))
	wantUsed(t, p.Account, partstest.DAGSize+300+50)

	next, err := account.Open(t.Context(), account.Config{Ledger: p.Ledger, Store: p.Store, Node: p.Node, Lent: p.Account.Lent, Log: p.Log})
	partstest.Check(t, err)
	partstest.Check(t, next.Count(t.Context()))
	wantUsed(t, next, partstest.DAGSize+300+50)
}

func TestUploadWithoutAPinCountsUntilTheCollection(t *testing.T) {
	a := partstest.New(t, lent).Account
	a.NoteUnpinned(70)
	wantUsed(t, a, 70)
	if a.Garbage() != 70 || a.Collectable() != 0 {
		t.Errorf("%d bytes are garbage, and %d are collectable without the owner's permission", a.Garbage(), a.Collectable())
	}

	a.ForgetUnpinned()
	wantUsed(t, a, 0)
}

func TestOverlapCountsOnceWhileTheBaseIsHeld(t *testing.T) {
	const size = 1 << 20
	p := partstest.New(t, lent)
	base := ipfsclienttest.CID(1)
	e := ledger.Entry{State: pinset.StatusPinned, Actual: ledger.WholeDAG, Size: size}
	p.Put(t, base, e)
	p.Put(t, ipfsclienttest.CID(2), e.WithBaseOf(ledger.Entry{Base: base.String(), BaseSize: size, OwnSize: size, Overlap: size - 100}))
	wantUsed(t, p.Account, size+100)

	p.Put(t, base, ledger.Entry{})
	wantUsed(t, p.Account, size)
}
