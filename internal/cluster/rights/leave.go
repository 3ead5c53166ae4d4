package rights

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/dustin/go-humanize/english"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/internal/work/wait"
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

// checkRole returns an error if the cluster cannot go on without this peer, which is its last writer or its steward.
func (dp *Departure) checkRole() error {
	a := dp.state.Authority()
	if founder := a.Founding().Founder(); len(a.Members()) < 2 && founder != dp.self && !a.EverMember(founder) {
		return pinset.Errorf(pinset.KindUnavailable, "this computer has not received the list of members yet").
			WithHint("wait until %q lists the other members. To leave without them, stop pinfold and delete the folder \"clusters\" in its directory", pinset.DoPeers)
	}

	switch {
	case dp.isOut():
		return nil
	case len(a.Members()) < 2 && a.CanWrite(dp.self): // a keeper that is left alone can only take its data to a new cluster
		return pinset.Errorf(pinset.KindConflict, "this computer is the last member, so leaving would end the cluster").
			WithHint("stop pinfold, and remove its directory if you no longer need the items")
	case a.Steward() == dp.self:
		return dp.handOverFirstError()
	}
	return nil
}

// isOut reports whether leaving changes nothing for the others, because this peer is no member.
func (dp *Departure) isOut() bool {
	return !dp.state.Authority().IsMember(dp.self) || dp.members.IsEvicted()
}

// Check returns why this peer may not leave now. plan has the tracker's count of its copies, and Check adds
// the rest. force overrides every reason but that of checkRole.
func (dp *Departure) Check(ctx context.Context, plan *pinset.LeaveResult, force bool) error {
	a := dp.state.Authority()
	hasOthers := len(a.Members()) > 1
	plan.Announced = !hasOthers || len(dp.members.Connected()) > 0
	plan.ClosesSecret = a.ClosesSecretByLeaving(dp.self)
	switch {
	case len(plan.Guests) > 0:
		plan.Obstacle = pinset.Advise("the copies of guests do not count until an admin runs: %s", pinset.DoPeersConfirm.With(plan.Guests[0]))
	case plan.Shortage != pinset.NoReason:
		plan.Obstacle = pinset.Advise("nobody can take over, because %s; %s", plan.Shortage.Words(), plan.Shortage.Cure(""))
	case plan.Needed.Copies > 0:
		plan.Obstacle = pinset.Advise("it waits for %s to confirm a copy", cmp.Or(dp.namesOf(plan.WaitsFor), "the others"))
	}
	if plan.Short.Copies > 0 && hasOthers && !dp.isOut() {
		text := "too few members would remain to take over " + copiesText(plan.Short) + ", so items would stay below their minimum of copies"
		plan.Questions = append(plan.Questions, pinset.Question{Code: pinset.TooFewMembers, Text: text, ScriptMayPass: true})
	}

	for _, text := range dp.roles.changer.keyCosts(ctx, Leaver{ID: dp.self}) {
		plan.Questions = append(plan.Questions, pinset.Question{Code: pinset.LastReader, Text: text, ScriptMayPass: true})
	}

	// The role comes first, so that a steward need not drain for hours to hear of it.
	if err := dp.checkRole(); err != nil || force || dp.isOut() {
		return err
	}
	if !plan.Announced {
		return pinset.Errorf(pinset.KindUnavailable, "no other member is online, so nobody would know").WithHint("try again later, or leave anyway: %s", pinset.DoLeaveForce)
	}

	isNew := func(id peer.ID) bool { return a.IsMember(id) && a.JoinHeight(id) > a.JoinHeight(dp.self) }
	computers := slices.DeleteFunc(membership.Computers(a, dp.self), func(id peer.ID) bool { return !isNew(id) })
	if len(computers) > 0 && !slices.ContainsFunc(computers, dp.isRunning) {
		return pinset.Errorf(pinset.KindUnavailable, "your new computer is offline").WithHint("switch it on, or leave anyway: %s", pinset.DoLeaveForce)
	}

	if plan.Needed.Copies > 0 && hasOthers {
		next := pinset.Advise("run %q and wait", pinset.DoDrain)
		if record, _ := a.LastRecord(dp.self); record.State == identity.Draining {
			next = pinset.Advise("try again later")
		}
		return pinset.Errorf(pinset.KindRefused, "other members still need %s from this computer", copiesText(plan.Needed)).
			WithHint("%s\n%s, or leave anyway: %s", plan.Obstacle, next, pinset.DoLeaveForce).WithCause(pinset.ErrStillNeeded)
	}

	// Like an eviction, leaving needs a witness for each item who answers now.
	if loss, only := dp.roles.LossOf(ctx, []peer.ID{dp.self}); loss != "" {
		instead := dp.roles.adviseOnLoss(Change{Action: Evict, Member: dp.self}, only)
		return pinset.Errorf(pinset.KindRefused, "%s", loss).WithHint("%s", instead).WithCause(pinset.ErrStillNeeded)
	}
	return nil
}

func copiesText(a pinset.Amount) string {
	return english.Plural(int(a.Copies), "copy", "copies") + " (" + pinset.FormatSize(a.Bytes) + ")"
}

// Leave removes this peer from the cluster, unless the cluster cannot go on without it. Call Check first.
func (dp *Departure) Leave(ctx context.Context) error {
	if err := dp.checkRole(); err != nil {
		return err
	}

	if !dp.isOut() {
		e, err := dp.state.Authority().Departure(dp.self)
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

// Remove evicts another member from the cluster, and changes the rendezvous key. Only an admin can evict members.
// A former member can be evicted too, so that it cannot return. Remove refuses if items can be lost.
func (dp *Departure) Remove(ctx context.Context, id peer.ID) error {
	_, err := dp.roles.Change(ctx, Change{Action: Evict, Member: id})
	return err
}
