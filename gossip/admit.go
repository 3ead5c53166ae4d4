package gossip

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// errAskAnother means that an invite is valid, but this peer cannot let the newcomer in.
var errAskAnother = errors.New("ask another member")

// admit returns nil if p may join. Unless p was admitted before, it checks p's ticket, and
// commits the admission. Errors are errAskAnother, identity.ErrFull and those of identity.Authority.Admit.
func (n *Network) admit(ctx context.Context, p peer.ID, ticket []byte) error {
	n.admitting.Lock() // otherwise, two newcomers could both take the last use of an invite
	defer n.admitting.Unlock()
	a := n.deps.Authority()
	if a.IsAdmitted(p, n.cfg.Clock()) {
		return nil
	}

	e, err := a.Admit(p, ticket, n.cfg.Clock())
	if err != nil {
		return err
	}
	if len(a.Members()) >= identity.MaxMembers {
		return identity.ErrFull
	}
	if !a.IsMember(n.ID()) || !a.MayAdmit(n.ID()) {
		return fmt.Errorf("only a writer or an admin can let you in: %w", errAskAnother)
	}
	if _, err := n.deps.Commit(ctx, pinset.Op{Key: e.Key, Value: e.Value}); err != nil {
		n.log.Warn("cannot let a peer join", "peer", p, "err", err)
		return fmt.Errorf("this member cannot save changes at the moment: %w", errAskAnother)
	}
	return nil
}

// noteEndedInvite tells the user if a member has refused this peer because its invite has ended
// between "pinfold join" and the first start.
func (n *Network) noteEndedInvite(refusal string) {
	ended := []string{identity.ErrInviteExpired.Error(), identity.ErrInviteUsedUp.Error(), identity.ErrInviteClosed.Error()}
	if !slices.Contains(ended, refusal) || n.deps.Authority().EverMember(n.ID()) {
		return
	}

	f := kindInviteEnded.Found(health.Args{"reason": refusal}).From(time.Now())
	if n.inviteEnded.CompareAndSwap(nil, &f) {
		n.log.Warn(f.Title, "do", f.Advice)
	}
}
