// Package audit checks what members have signed. It finds pins that a member has lost, asks
// members for random blocks, and issues receipts and reports that anybody can verify.
//
// An audit can show that a member does not have data. It cannot prevent that.
package audit

import (
	"context"
	"iter"
	"log/slog"
	"sync"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/fetch/nodes"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/repair"
	"github.com/pinfold/pinfold/internal/cluster/status/copies"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// Config contains the components that an Auditor uses.
type Config struct {
	Clock wait.Clock
	Log   *slog.Logger

	Key       identity.Key
	State     State
	Blocks    Blocks
	SplitPins SplitPins

	// OwnNode describes this peer's IPFS node.
	OwnNode func(context.Context) nodes.Info
	// Condition describes this peer's copy of a CID.
	Condition func(context.Context, cid.Cid) (repair.Condition, error)
}

// Auditor audits the members. It is safe for concurrent use.
type Auditor struct {
	cfg     Config
	members *members.Members
	reports *members.Reports
	self    peer.ID
	state   State

	disputing sync.Mutex
	disputes  map[dispute]disputeState
}

// New returns an Auditor, which answers the requests of other members at once.
func New(ms *members.Members, cfg Config) *Auditor {
	au := &Auditor{cfg: cfg, members: ms, reports: ms.Reports(), self: cfg.Key.ID(), state: cfg.State, disputes: map[dispute]disputeState{}}
	ms.Mux().Handle(inventoryRequest, au.signInventory)
	return au
}

// State is the replicated state. Its errors have a pinset.Kind.
type State interface {
	pinset.RecordReader
	copies.State
	// Pins yields all pins with a higher key than the given one, sorted by key.
	Pins(ctx context.Context, after string) iter.Seq2[pinset.Pin, error]
}

// Blocks asks members for blocks; see package fetch.
type Blocks interface {
	// From returns KindNotFound if the member does not send the right data.
	From(ctx context.Context, member peer.ID, root, c cid.Cid) ([]byte, error)
}

// SplitPins knows the parts of split pins; see package status.
type SplitPins interface {
	HasAllParts(ctx context.Context, parent pinset.Pin) (bool, error)
	PartsOf(ctx context.Context, parent pinset.Pin) ([]cid.Cid, error)
}
