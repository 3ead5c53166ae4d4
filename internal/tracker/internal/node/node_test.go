package node_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/pinfold/pinfold/internal/deletion"
	"github.com/pinfold/pinfold/internal/tracker/internal/node"
	"github.com/pinfold/pinfold/internal/tracker/internal/partstest"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

// restart returns the Node of the peer's next run. confirmedID is the setting ipfs.id.
func restart(t *testing.T, p *partstest.Parts, client node.Client, confirmedID string) *node.Node {
	t.Helper()
	n, err := node.Open(t.Context(), node.Config{Client: client, NodeID: confirmedID, Ledger: p.Ledger, Store: p.Store, Prefix: partstest.Prefix, Log: p.Log})
	partstest.Check(t, err)
	n.Start(t.Context())
	return n
}

func TestUnpinNeedsAVerdict(t *testing.T) {
	p := partstest.New(t, 1<<20)
	k := ipfsclienttest.CID(1)
	e := p.Hold(t, k)
	if err := p.Node.Unpin(t.Context(), k, e, pinset.Recursive, deletion.Verdict{}); err == nil || !p.IPFS.Holds(k) {
		t.Fatalf("without a verdict: %v; held: %t", err, p.IPFS.Holds(k))
	}

	partstest.Check(t, p.Node.Unpin(t.Context(), k, e, pinset.Recursive, deletion.Verdict{Reason: deletion.GivenUp}))
	if p.IPFS.Holds(k) {
		t.Error("the pin has stayed despite a verdict")
	}
}

func TestAnotherNodeIsWrongUntilTheOwnerConfirmsIt(t *testing.T) {
	p := partstest.New(t, 1<<20)
	p.Node.Start(t.Context())
	p.Hold(t, ipfsclienttest.CID(1))

	other := p.World.Node()
	if restart(t, p, other, "").IdentityError() == nil {
		t.Error("a node without the pins is accepted")
	}
	partstest.Check(t, restart(t, p, other, other.ID().String()).IdentityError())
}

func TestOutageBeginsAfterAMinuteAndSurvivesARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := partstest.New(t, 1<<20)
		p.IPFS.Stop()
		p.Node.Start(t.Context())
		if s := p.Node.Status(); !s.Offline.Present() || s.OutageIsDue() {
			t.Fatalf("at first: %+v", s)
		}

		time.Sleep(time.Minute)
		if s := p.Node.Status(); !s.OutageIsDue() || !p.Node.BeginOutage(s.Offline.Since) {
			t.Fatalf("after a minute: %+v", s)
		}
		partstest.Check(t, p.Node.StoreOutage(t.Context()))

		n := restart(t, p, p.IPFS, "")
		if !n.Status().CannotServe().Present() {
			t.Error("the restart has ended the outage")
		}

		p.IPFS.Start()
		n.Probe(t.Context())
		partstest.Check(t, n.Status().CannotServe().Err)
	})
}
