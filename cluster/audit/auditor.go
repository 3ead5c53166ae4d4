// Package audit checks what members have signed. It finds pins that a member has lost, asks
// members for random blocks, and issues receipts that anybody can verify.
//
// An audit can show that a member does not have data. It cannot prevent that.
package audit

import (
	"context"
	"iter"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/cluster/ask"
	"github.com/pinfold/pinfold/cluster/internal/copies"
	"github.com/pinfold/pinfold/cluster/members"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/pinset"
)

// blockRequest returns one block, or no data if the member does not have it.
const blockRequest ask.Kind[ask.Item, []byte] = "block"

// maxBlock is the maximum size in bytes of a block in an answer. Files usually have blocks
// of 256 KiB. The limit keeps challenges cheap on a slow connection.
const maxBlock = 300 << 10

// Config contains the parts of the program that an Auditor uses.
type Config struct {
	Key    identity.Key
	Secret identity.Secret
	State  State
	Node   Node
}

// Auditor audits the members. It is safe for concurrent use.
type Auditor struct {
	cfg     Config
	members *members.Members
	reports *members.Reports
	self    peer.ID
	state   State
}

// New returns an Auditor, which answers the challenges of other members at once.
func New(ms *members.Members, cfg Config) *Auditor {
	au := &Auditor{cfg: cfg, members: ms, reports: ms.Reports(), self: ms.ID(), state: cfg.State}
	ask.Handle(ms.Mux(), blockRequest, au.localBlock)
	return au
}

// State is the replicated state. Its errors have a pinset.Kind.
type State interface {
	copies.State
	// Pins yields all pins with a higher key than the given one, sorted by key.
	Pins(ctx context.Context, after string) iter.Seq2[pinset.Pin, error]
}

// Node is this peer's IPFS node; see package ipfsclient.
type Node interface {
	LocalBlock(ctx context.Context, c cid.Cid) ([]byte, error)
}
