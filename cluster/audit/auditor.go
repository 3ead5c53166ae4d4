// Package audit checks what members have signed. It finds pins that a member has lost, asks
// members for random blocks, and issues receipts that anybody can verify.
//
// An audit can show that a member does not have data. It cannot prevent that.
package audit

import (
	"context"
	"iter"
	"sync"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/cluster/internal/copies"
	"github.com/pinfold/pinfold/cluster/members"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/pinset"
)

// Config contains the parts of the program that an Auditor uses.
type Config struct {
	Key    identity.Key
	State  State
	Blocks Blocks
}

// Auditor audits the members. It is safe for concurrent use.
type Auditor struct {
	cfg     Config
	members *members.Members
	reports *members.Reports
	self    peer.ID
	state   State

	failures sync.Map // maps the ID of each member to its latest failure

	disputing sync.Mutex
	disputes  map[dispute]disputeTimes
}

// New returns an Auditor.
func New(ms *members.Members, cfg Config) *Auditor {
	return &Auditor{cfg: cfg, members: ms, reports: ms.Reports(), self: ms.ID(), state: cfg.State, disputes: map[dispute]disputeTimes{}}
}

// State is the replicated state. Its errors have a pinset.Kind.
type State interface {
	copies.State
	// Pins yields all pins with a higher key than the given one, sorted by key.
	Pins(ctx context.Context, after string) iter.Seq2[pinset.Pin, error]
}

// Blocks asks members for blocks; see package fetch.
type Blocks interface {
	// From returns KindNotFound if the member does not send the right data.
	From(ctx context.Context, member peer.ID, root, c cid.Cid) ([]byte, error)
}
