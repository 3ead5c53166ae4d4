package members

import (
	"context"
	"errors"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/ask"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/pinset"
)

// changeRequest asks a member to change its record. Only admins may send it.
const changeRequest ask.Kind[recordChange, ask.None] = "change"

// recordChange contains the arguments of changeRequest.
type recordChange struct {
	Command string  `cbor:"c"`           // "drain", "undrain" or "replace"
	Peer    peer.ID `cbor:"p,omitempty"` // member whose pins the receiver of "replace" takes over
}

// Check returns an error if the change is unknown or incomplete.
func (rc recordChange) Check() error {
	if rc.Command == "drain" || rc.Command == "undrain" || rc.Command == "replace" && rc.Peer != "" {
		return nil
	}
	return errors.New("the change is unknown, or the member to replace is missing")
}

func (rc recordChange) apply(r *identity.Record) error {
	switch rc.Command {
	case "drain":
		r.State = identity.Draining
	case "undrain":
		r.State = identity.Active
	case "replace":
		r.Replaces = rc.Peer
	}
	return nil
}

// changeMember asks another member to change its record, because only it can sign that.
func (ms *Members) changeMember(ctx context.Context, id peer.ID, r recordChange) error {
	if id == ms.self {
		return ms.cfg.Record.change(ctx, r.apply)
	}
	if err := ms.CheckAdmin(id); err != nil {
		return err
	}
	if !ms.Connected()[id] {
		return pinset.Errorf(pinset.KindUnavailable, "%s is offline, and only they can change their record", ms.NameOf(id)).
			WithHint("if they are gone for good: %s", pinset.DoPeersEvict.With(ms.NameOf(id)))
	}
	_, err := Ask(ctx, ms, id, changeRequest, r)
	return err
}

func (ms *Members) answerChange(ctx context.Context, from peer.ID, r recordChange) (ask.None, error) {
	a := ms.state.Authority()
	if !a.IsMember(from) || a.Role(from) != identity.RoleAdmin {
		return ask.None{}, pinset.Errorf(pinset.KindForbidden, "%s is not an admin", from)
	}
	ms.cfg.Log.Info("an admin has run a command for this computer", "peer", from, "command", r.Command)
	return ask.None{}, ms.cfg.Record.change(ctx, r.apply)
}

// Drain makes a member hand over its data to others. Only admins can drain other members.
func (ms *Members) Drain(ctx context.Context, id peer.ID) error {
	return ms.changeMember(ctx, id, recordChange{Command: "drain"})
}

// Undrain makes a draining member take pins again.
func (ms *Members) Undrain(ctx context.Context, id peer.ID) error {
	return ms.changeMember(ctx, id, recordChange{Command: "undrain"})
}

// CheckAdmin returns an error unless this peer is an admin and target is a member.
func (ms *Members) CheckAdmin(target peer.ID) error {
	a := ms.state.Authority()
	if ms.IsEvicted() {
		return ms.removedError()
	}
	return ms.leadToClaim(membership.CheckAdmin(a, ms.self, target))
}

// Policy returns the keys of the cluster's policy with their values.
func (ms *Members) Policy(context.Context) ([]pinset.Rule, error) {
	return membership.ListPolicy(ms.state.Authority().Policy()), nil
}

// SetPolicy changes several keys of the policy, or none if one change is invalid.
func (ms *Members) SetPolicy(ctx context.Context, changes map[string]string) error {
	_, err := ms.Change(ctx, Change{Action: ChangePolicy, Policy: changes})
	return err
}

// raiseLevelFor raises the cluster's feature level if a policy needs that.
func (ms *Members) raiseLevelFor(ctx context.Context, p identity.Policy) error {
	if p.Min != pinset.PerRegion || !ms.state.Authority().IsAdmin(ms.self) {
		return nil
	}
	return ms.raiseLevel(ctx, identity.RegionLevel)
}

// raiseLevel raises the cluster's feature level, if all members' versions support it.
func (ms *Members) raiseLevel(ctx context.Context, level uint64) error {
	a := ms.state.Authority()
	if a.Level() >= level {
		return nil
	}

	for _, m := range a.Members() {
		if m.State == identity.Active && m.Level < level {
			return pinset.Errorf(pinset.KindConflict, "%s has an older version of pinfold, which does not support this setting", m.Name).
				WithHint("update pinfold on that computer and start it, then try again")
		}
	}
	return ms.commit(ctx, identity.LevelChange(level))
}

// SetRole changes a member's role. Only the steward can change who is an admin.
func (ms *Members) SetRole(ctx context.Context, id peer.ID, role string) error {
	_, err := ms.Change(ctx, Change{Action: GiveRole, Member: id, Role: role})
	return err
}

// removedError explains why the other members refuse this peer.
func (ms *Members) removedError() error {
	if ms.network.Excluded() == identity.Dropped {
		return membership.DroppedError()
	}
	return membership.RemovedError(ms.state.Authority(), ms.self)
}

// CheckWriter returns an error unless this peer may change pins.
func (ms *Members) CheckWriter() error {
	a := ms.state.Authority()
	if ms.IsEvicted() {
		return ms.removedError()
	}
	return ms.leadToClaim(membership.CheckWriter(a, ms.self))
}
