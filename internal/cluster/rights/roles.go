package rights

import (
	"context"
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/pinset"
)

// Roles makes the changes of rights that a user asks for.
type Roles struct {
	thisPeer
	changer     *changer
	stewardship *Stewardship
	onlyOn      func(context.Context, []peer.ID) (pinset.OnlyCopies, error)
	turn        chan struct{} // held from the check for a loss until the change is made
}

// Change makes a change of rights. The error has KindConflict if an answer is missing, and
// KindRefused if items can be lost.
func (ro *Roles) Change(ctx context.Context, c Change) (Outcome, error) {
	if c.Guests != "" && c.Guests != KeepGuests && c.Guests != DropGuests {
		return Outcome{}, pinset.Invalid("guests is %q: want keep or drop", c.Guests)
	}
	if c.Since < 0 || c.Since > 0 && !slices.Contains([]Action{Evict, GiveRole, ClaimSteward}, c.Action) {
		return Outcome{}, pinset.Invalid("since needs a time such as 2d, and works only with evict, role and claim")
	}

	// A change of the steward may be urgent, so only its dry run looks for a loss.
	mayLose := c.Force || c.Action == AcceptSteward || c.Action == ClaimSteward
	if mayLose && !c.DryRun {
		return ro.apply(ctx, c)
	}

	// Two members that are evicted at the same time must not be each other's witness.
	if !c.DryRun {
		select {
		case ro.turn <- struct{}{}:
			defer func() { <-ro.turn }()
		case <-ctx.Done():
			return Outcome{}, ctx.Err()
		}
	}

	preview := c
	preview.DryRun = true
	out, err := ro.apply(ctx, preview)
	if err != nil {
		return out, err
	}
	var leavers []peer.ID
	for _, m := range out.Leaving {
		leavers = append(leavers, m.ID)
	}
	if loss, only := ro.LossOf(ctx, leavers); loss != "" {
		out.Loss = loss
		out.Instead = ro.adviseOnLoss(c, only)
	}
	switch {
	case c.DryRun:
		return out, nil
	case out.Loss != "":
		return out, out.Refusal()
	}
	return ro.apply(ctx, c)
}

func (ro *Roles) apply(ctx context.Context, c Change) (Outcome, error) {
	switch c.Action {
	case AcceptSteward:
		return ro.stewardship.accept(ctx, c)
	case ClaimSteward:
		return ro.stewardship.claim(ctx, c)
	case GiveSteward:
		return ro.stewardship.handOver(ctx, c)
	}
	return ro.changer.change(ctx, c)
}

// SetRole changes a member's role. Only the steward can change who is an admin.
func (ro *Roles) SetRole(ctx context.Context, id peer.ID, role string) error {
	_, err := ro.Change(ctx, Change{Action: GiveRole, Member: id, Role: role})
	return err
}

// Policy returns the keys of the cluster's policy with their values.
func (ro *Roles) Policy(context.Context) ([]pinset.Rule, error) {
	return membership.ListPolicy(ro.state.Authority().Policy()), nil
}

// SetPolicy changes several keys of the policy, or none if one change is invalid.
func (ro *Roles) SetPolicy(ctx context.Context, changes map[string]string) error {
	_, err := ro.Change(ctx, Change{Action: ChangePolicy, Policy: changes})
	return err
}
