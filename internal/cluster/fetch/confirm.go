package fetch

import (
	"context"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/ask"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/pinset"
)

// KeptRequest asks a member which of some CIDs it holds and intends to keep. Package status
// answers it.
const KeptRequest ask.Kind[ask.Items, ask.Statuses] = "kept"

// Confirm returns those of at most ask.BatchStatuses CIDs that a member holds and intends to
// keep. It fails at once if the member is not connected.
func (ft *Fetcher) Confirm(ctx context.Context, member peer.ID, cids []cid.Cid) ([]pinset.Local, error) {
	if !ft.members.Connected()[member] {
		return nil, pinset.Errorf(pinset.KindUnavailable, "%s is not connected", member)
	}
	ctx, cancel := context.WithTimeout(ctx, members.TaskTimeout) // the member asks its IPFS node about each CID
	defer cancel()
	return ft.members.AskSlow(ctx, member, KeptRequest, ask.Items{CIDs: cids})
}

// MayAsk reports whether this peer is a member, so that others answer it.
func (ft *Fetcher) MayAsk() bool { return ft.members.IsMember(ft.self) && !ft.members.IsEvicted() }

// Unconfirmed reports whether no admin has confirmed a member, and returns its name then.
func (ft *Fetcher) Unconfirmed(member peer.ID) (name string, is bool) {
	if ft.members.Authority().IsConfirmed(member) {
		return "", false
	}
	return ft.members.NameOf(member), true
}

// Newcomers returns the peers that other admins have confirmed since this peer's first sync.
func (ft *Fetcher) Newcomers() []pinset.Newcomer { return ft.newcomers() }
