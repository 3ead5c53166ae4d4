// Package partstest builds the lower parts of the tracker on fakes, for tests that need no Tracker.
package partstest

import (
	"log/slog"
	"testing"

	ds "github.com/ipfs/go-datastore"
	dssync "github.com/ipfs/go-datastore/sync"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/tracker/internal/account"
	"github.com/pinfold/pinfold/tracker/internal/holders"
	"github.com/pinfold/pinfold/tracker/internal/ledger"
	"github.com/pinfold/pinfold/tracker/internal/node"
	"github.com/pinfold/pinfold/tracker/internal/quota"
)

// The members of the fake cluster, and the mark of this peer's pins.
const (
	Self   = peer.ID("self")
	Other  = peer.ID("other")
	Prefix = ledger.PinPrefix("abcdefghijklmnop")
)

// Parts are the parts that all others stand on.
type Parts struct {
	Cluster *Cluster
	World   *ipfsclienttest.World
	IPFS    *ipfsclienttest.Fake // can fetch every CID, as a DAG of 1 KiB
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
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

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
	check(err)
	p.Node, err = node.Open(t.Context(), node.Config{Client: p.IPFS, Ledger: p.Ledger, Store: p.Store, Prefix: Prefix, Log: p.Log})
	check(err)
	p.Account, err = account.Open(t.Context(), account.Config{
		Ledger: p.Ledger, Store: p.Store, Node: p.Node, Log: p.Log,
		Lent:          func() uint64 { return lent },
		TrafficLimits: func() quota.TrafficLimits { return quota.TrafficLimits{} },
	})
	check(err)
	check(p.Account.Count(t.Context()))
	return p
}
