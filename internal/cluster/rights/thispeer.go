package rights

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// thisPeer is what all jobs stand on. It has no state of its own, so each job embeds a copy.
type thisPeer struct {
	self    peer.ID
	clock   wait.Clock
	log     *slog.Logger
	state   State
	network Network
	members *members.Members
}

// commit writes some entries in one block, or does nothing if there are none.
func (tp thisPeer) commit(ctx context.Context, elems ...identity.Element) error {
	if len(elems) == 0 {
		return nil
	}
	ops := make([]pinset.Op, len(elems))
	for i, e := range elems {
		ops[i] = pinset.Op{Key: e.Key, Value: e.Value}
	}
	_, err := tp.state.Commit(ctx, ops...)
	return err
}

// isRunning reports whether a peer is a member that is online.
func (tp thisPeer) isRunning(id peer.ID) bool {
	return tp.members.IsMember(id) && (tp.members.Answering()[id] || !slices.Contains(tp.members.Offline(), id))
}

// isUnmetServer reports whether a peer is a server that this peer has never seen online. Its old
// reports do not count.
func (tp thisPeer) isUnmetServer(id peer.ID) bool {
	return tp.members.IsServer(id) && tp.members.Presence(id).LastSeen.IsZero()
}

func (tp thisPeer) namesOf(ids []peer.ID) string {
	var names []string
	for _, id := range ids {
		names = append(names, tp.members.NameOf(id))
	}
	slices.Sort(names)
	return strings.Join(names, ", ")
}

// checkSteward returns an error unless this peer is the steward.
func (tp thisPeer) checkSteward(a *identity.Authority) error {
	if a.Steward() == tp.self {
		return nil
	}
	name := membership.LastName(a, a.Steward())
	e := pinset.Forbidden("only the steward, %s, can change who is an admin", name)
	if tp.members.IsLongOffline(a, a.Steward()) {
		return e.WithHint("%s has not been seen for a long time; %s", name, claimAdvice)
	}
	return e.WithHint("ask %s to run this command", name)
}

func (tp thisPeer) handOverFirstError() error {
	return pinset.Errorf(pinset.KindConflict, "%s is the steward, who appoints the admins, and the cluster needs one", tp.members.NameOf(tp.self)).
		WithHint("hand the role over to another member first: %s", pinset.DoStewardGive.With("NAME"))
}

// lacksSnapshot reports whether a member is in an earlier epoch. As the steward, it could not catch
// up, because it would trust only its own acknowledgement.
func (tp thisPeer) lacksSnapshot(id peer.ID) bool {
	return tp.members.States()[id].Epoch < tp.state.Epoch()
}

// catchUp fetches the changes of the connected members, and reports whether it has them all.
// Those of a member with another steward cannot be had.
func (tp thisPeer) catchUp(ctx context.Context) bool {
	asked := time.Now()
	own := tp.state.Stewards()
	for id := range tp.members.Connected() {
		tp.network.Refresh(id)
	}

	isMissing := func(head cid.Cid) bool {
		known, err := tp.state.Known(ctx, head)
		return err != nil || !known
	}
	return waitUntil(ctx, stewardTime, func() bool {
		return !slices.ContainsFunc(tp.network.Peers(), func(s pinset.PeerState) bool {
			canGive := s.Connected && own.BeginsWith(s.Stewards) && !tp.members.IsEvicted()
			return canGive && (s.LastSeen.Before(asked) || slices.ContainsFunc(s.Heads, isMissing))
		})
	})
}

// stewardTime is how long a command waits for the other members.
const stewardTime = 15 * time.Second

// waitUntil reports whether a condition becomes true within a time.
func waitUntil(ctx context.Context, limit time.Duration, condition func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	backoff := wait.Backoff{First: 10 * time.Millisecond, Max: 250 * time.Millisecond}
	for !condition() {
		if wait.Sleep(ctx, backoff.Next()) != nil {
			return false
		}
	}
	return true
}
