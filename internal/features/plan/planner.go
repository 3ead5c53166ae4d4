// Package plan explains the allocation: why certain members hold a pin, how evenly the
// members are filled, and what would happen after a change. It changes nothing.
package plan

import (
	"context"
	"iter"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/pinset"
)

// Planner answers questions about the allocation. It is safe for concurrent use.
type Planner struct {
	reports *members.Reports
	state   State
	peers   Peers
	losses  Losses
}

// New returns a Planner.
func New(reports *members.Reports, state State, peers Peers, losses Losses) *Planner {
	return &Planner{reports: reports, state: state, peers: peers, losses: losses}
}

// State is the replicated state. Its errors have a pinset.Kind.
type State interface {
	pinset.RecordReader
	PinsOf(ctx context.Context, c cid.Cid) ([]pinset.Pin, error)
	// SizedPins is like Pins, but the pins also contain the sizes that members have published.
	SizedPins(ctx context.Context, after string) iter.Seq2[pinset.Pin, error]
	QueryPins(ctx context.Context, q pinset.PinQuery) iter.Seq2[pinset.Pin, error]
	// Size returns the published size of a CID in bytes, or 0 if there is none.
	Size(ctx context.Context, c cid.Cid) (uint64, error)
	Authority() *identity.Authority // members, roles and policy
}

// Peers describes the members; see package cluster.
type Peers interface {
	Peers(ctx context.Context) iter.Seq2[pinset.Peer, error]
}

// Losses is the check that an eviction must pass; see rights.Roles.
type Losses interface {
	LossOf(ctx context.Context, leavers []peer.ID) (text string, only pinset.OnlyCopies)
}
