// Package partstest builds the lower parts of the tracker on fakes, for tests that need no Tracker.
package partstest

import (
	"log/slog"
	"testing"
	"time"

	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	dssync "github.com/ipfs/go-datastore/sync"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/tracker/internal/account"
	"github.com/pinfold/pinfold/internal/tracker/internal/holders"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/tracker/internal/node"
	"github.com/pinfold/pinfold/internal/tracker/internal/quota"
	"github.com/pinfold/pinfold/internal/tracker/internal/retention"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

// The members of the fake cluster, and the mark of this peer's pins.
const (
	Self   = peer.ID("self")
	Other  = peer.ID("other")
	Prefix = ledger.PinPrefix("abcdefghijklmnop")
)

// DAGSize is the size of each DAG on the fake node, in bytes.
const DAGSize = 1 << 10

// Parts are the parts that all others stand on.
type Parts struct {
	Cluster *Cluster
	World   *ipfsclienttest.World
	IPFS    *ipfsclienttest.Fake // can fetch every CID, as a DAG of DAGSize bytes
	Store   ds.Batching
	Log     *slog.Logger

	Ledger  *ledger.Ledger
	Holders *holders.Holders
	Node    *node.Node
	Account *account.Account
}

// New returns the parts of a peer that has the whole pinset, holds nothing, and lends the given bytes.
func New(t testing.TB, lent uint64) *Parts {
	t.Helper()
	world := &ipfsclienttest.World{SimulatedDAG: ipfsclienttest.Everything}
	c := newCluster()
	p := &Parts{Cluster: c, World: world, IPFS: world.Node(), Store: dssync.MutexWrap(ds.NewMapDatastore()), Log: slog.New(slog.DiscardHandler)}

	caughtUp := make(chan struct{})
	close(caughtUp)
	p.Holders = holders.New(holders.Config{
		Self: Self, Cluster: "cluster", Prefix: Prefix, Store: p.Store,
		State: c, CaughtUp: caughtUp, Views: c, Coverage: c, Members: c, Absence: c,
	})

	var err error
	p.Ledger, err = ledger.Open(t.Context(), p.Store, "cluster")
	Check(t, err)
	p.Node, err = node.Open(t.Context(), node.Config{Client: p.IPFS, Ledger: p.Ledger, Store: p.Store, Prefix: Prefix, Log: p.Log})
	Check(t, err)
	p.Account, err = account.Open(t.Context(), account.Config{
		Ledger: p.Ledger, Store: p.Store, Node: p.Node, Log: p.Log,
		Lent:          func() uint64 { return lent },
		TrafficLimits: func() quota.TrafficLimits { return quota.TrafficLimits{} },
	})
	Check(t, err)
	Check(t, p.Account.Count(t.Context()))
	return p
}

// Check ends the test if there is an error.
func Check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Entry returns a CID's entry in the ledger.
func (p *Parts) Entry(t testing.TB, k cid.Cid) ledger.Entry {
	t.Helper()
	e, err := p.Account.Get(t.Context(), k)
	Check(t, err)
	return e
}

// Put replaces a CID's entry in the ledger.
func (p *Parts) Put(t testing.TB, k cid.Cid, e ledger.Entry) {
	t.Helper()
	Check(t, p.Account.Write(t.Context(), account.Synced, ledger.Change{CID: k, Old: p.Entry(t, k), New: e}))
}

// Hold pins a CID on the node, and records an unassigned copy to which the given events have happened.
func (p *Parts) Hold(t testing.TB, k cid.Cid, events ...retention.Event) ledger.Entry {
	t.Helper()
	e := ledger.Entry{Name: Prefix.PinName("x"), Actual: ledger.WholeDAG, Size: DAGSize, State: pinset.StatusPinned}
	for _, event := range events {
		e.Apply(event)
	}

	p.Put(t, k, e)
	Check(t, p.Node.Pin(t.Context(), k, e, pinset.PinOptions{Name: e.Name}))
	return e
}

// Pinned returns the event of a new pin at the present time.
func Pinned() retention.Pinned {
	return retention.Pinned{At: retention.Clocks{Wall: time.Now()}, Options: 1, Policy: 1}
}
