package rights

import (
	"context"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/pinset"
)

// Departure takes this peer, or another member, out of the cluster.
type Departure struct {
	thisPeer
	roles *Roles

	left  context.Context // cancelled when this peer has left the cluster
	leave context.CancelFunc
}

func newDeparture(this thisPeer, roles *Roles) *Departure {
	dp := &Departure{thisPeer: this, roles: roles}
	dp.left, dp.leave = context.WithCancel(context.Background())
	return dp
}

// Left returns a channel that is closed when this peer has left and should stop.
func (dp *Departure) Left() <-chan struct{} { return dp.left.Done() }

// CheckLeave returns the error with which Leave would refuse: this peer is the last member and a writer, or the steward.
func (dp *Departure) CheckLeave() error {
	a := dp.state.Authority()
	if founder := a.Founding().Founder(); len(a.Members()) < 2 && founder != dp.self && !a.EverMember(founder) {
		return pinset.Errorf(pinset.KindUnavailable, "this computer has not received the list of members yet").
			WithHint("wait until %q lists the other members. To leave without them, stop pinfold and delete the folder \"clusters\" in its directory", pinset.DoPeers)
	}

	switch {
	case !a.IsMember(dp.self) || dp.members.IsEvicted():
		return nil
	case len(a.Members()) < 2 && a.CanWrite(dp.self): // a keeper that is left alone can only take its data to a new cluster
		return pinset.Errorf(pinset.KindConflict, "this computer is the last member, so leaving would end the cluster").
			WithHint("stop pinfold, and remove its directory if you no longer need the items")
	case a.Steward() == dp.self:
		return dp.handOverFirstError()
	}
	return nil
}

// CheckTime is like CheckLeave, and also returns an error if the user should wait: nobody would hear that
// this peer has left, or its new computer is offline.
func (dp *Departure) CheckTime() error {
	a := dp.state.Authority()
	if err := dp.CheckLeave(); err != nil || !a.IsMember(dp.self) || len(a.Members()) < 2 {
		return err
	}
	if len(dp.members.Connected()) == 0 {
		return pinset.Errorf(pinset.KindUnavailable, "no other member is online, so nobody would know").WithHint("try again later")
	}

	isNew := func(id peer.ID) bool { return a.IsMember(id) && a.JoinHeight(id) > a.JoinHeight(dp.self) }
	computers := slices.DeleteFunc(membership.Computers(a, dp.self), func(id peer.ID) bool { return !isNew(id) })
	if len(computers) > 0 && !slices.ContainsFunc(computers, dp.isRunning) {
		return pinset.Errorf(pinset.KindUnavailable, "your new computer is offline").WithHint("switch it on")
	}
	return nil
}

// CheckLoss returns an error if items can be lost when this peer leaves.
func (dp *Departure) CheckLoss(ctx context.Context) error {
	if err := dp.CheckLeave(); err != nil || !dp.members.IsMember(dp.self) || dp.members.IsEvicted() {
		return nil // leaving is refused anyway, or changes nothing for the others
	}
	loss, only := dp.roles.LossOf(ctx, []peer.ID{dp.self})
	if loss == "" {
		return nil
	}
	return Outcome{Loss: loss, Instead: dp.roles.adviseOnLoss(Change{Action: Evict, Member: dp.self}, only)}.Refusal()
}

// Leave removes this peer from the cluster, unless CheckLeave returns an error.
func (dp *Departure) Leave(ctx context.Context) error {
	if err := dp.CheckLeave(); err != nil {
		return err
	}

	if a := dp.state.Authority(); a.IsMember(dp.self) && !dp.members.IsEvicted() {
		e, err := a.Departure(dp.self)
		if err != nil {
			return pinset.Wrap(pinset.KindConflict, err, "remove member")
		}
		if err := dp.commit(ctx, e); err != nil {
			return err
		}
		dp.waitSynced(ctx)
	}

	dp.leave()
	return nil
}

// waitSynced waits up to ten seconds until a member has the same pinset as this peer.
func (dp *Departure) waitSynced(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	for {
		digest := dp.state.Summary().Digest
		connected := false
		for _, s := range dp.network.Peers() {
			if s.Connected && s.Digest == digest {
				return
			}
			connected = connected || s.Connected
		}
		if !connected || wait.Sleep(ctx, 100*time.Millisecond) != nil {
			return
		}
	}
}

// Remove evicts a member from the cluster, and changes the rendezvous key. Only an admin can evict members.
// A former member can be evicted too, so that it cannot return. Remove refuses if items can be lost.
func (dp *Departure) Remove(ctx context.Context, id peer.ID) error {
	if id == dp.self {
		return dp.Leave(ctx)
	}
	_, err := dp.roles.Change(ctx, Change{Action: Evict, Member: id})
	return err
}
