package rights

import (
	"context"
	"errors"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/ask"
	"github.com/pinfold/pinfold/internal/cluster/members"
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

// Drainer changes the parts of a member's record that an admin may decide: whether the member drains, and
// whom it replaces.
type Drainer struct {
	thisPeer
	record *members.Record
}

// changeMember asks another member to change its record, because only it can sign that.
func (dr *Drainer) changeMember(ctx context.Context, id peer.ID, r recordChange) error {
	if id == dr.self {
		return dr.record.Change(ctx, r.apply)
	}
	if err := dr.members.CheckAdmin(id); err != nil {
		return err
	}
	if !dr.members.Connected()[id] {
		return pinset.Errorf(pinset.KindUnavailable, "%s is offline, and only they can change their record", dr.members.NameOf(id)).
			WithHint("if they are gone for good: %s", pinset.DoPeersEvict.With(dr.members.NameOf(id)))
	}
	_, err := dr.members.Ask(ctx, id, changeRequest, r)
	return err
}

func (dr *Drainer) answerChange(ctx context.Context, from peer.ID, r recordChange) (ask.None, error) {
	a := dr.state.Authority()
	if !a.IsMember(from) || a.Role(from) != identity.RoleAdmin {
		return ask.None{}, pinset.Errorf(pinset.KindForbidden, "%s is not an admin", from)
	}
	dr.log.Info("an admin has run a command for this computer", "peer", from, "command", r.Command)
	return ask.None{}, dr.record.Change(ctx, r.apply)
}

// Drain makes a member hand over its data to others. Only admins can drain other members.
func (dr *Drainer) Drain(ctx context.Context, id peer.ID) error {
	return dr.changeMember(ctx, id, recordChange{Command: "drain"})
}

// Undrain makes a draining member take pins again.
func (dr *Drainer) Undrain(ctx context.Context, id peer.ID) error {
	return dr.changeMember(ctx, id, recordChange{Command: "undrain"})
}
