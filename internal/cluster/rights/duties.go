package rights

import (
	"context"
	"errors"
	"sync"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/system/logs"
	"github.com/pinfold/pinfold/internal/work/wait"
)

// Duties does what this peer's rights ask of it, without its user.
type Duties struct {
	thisPeer
	arrivals    *arrivals
	changer     *changer
	rendezvous  *rendezvous
	secret      *SharedSecret
	stewardship *Stewardship
	voter       *absenceVoter

	looked chan struct{} // wakes the Replacer after each look at the members
}

// Run does the duties until ctx ends: after each update of presence, and as soon as the members change.
// The next update also repeats what has failed.
func (du *Duties) Run(ctx context.Context, feed members.Feed) error {
	// A Round can wait seconds for a silent member, and a guest should not wait so long for its confirmation.
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { du.followChanges(ctx, feed) })

	note := logs.Retrying(du.log, "do this computer's duties as a member")
	for {
		select {
		case <-du.members.Updated():
		case <-ctx.Done():
			return nil
		}

		err := du.Round(ctx)
		if ctx.Err() == nil && !errors.Is(err, errReturning) { // the health check of Return reports that
			note(ctx, err)
		}
	}
}

// Round does all duties once. Call it only after an update of presence. The offline times that a peer
// has stored would otherwise make it vote against members who have returned since.
func (du *Duties) Round(ctx context.Context) error {
	if err := du.voter.voteOnAbsence(ctx); err != nil {
		return err
	}
	return errors.Join(du.doDuties(ctx), du.rendezvous.followRendezvousKey(ctx))
}

// followChanges does the duties that need not wait for presence, each time the members change.
func (du *Duties) followChanges(ctx context.Context, feed members.Feed) {
	for {
		ch, err := feed.Next(ctx)
		if err != nil {
			return
		}
		if !ch.Authority && !ch.Rescan {
			continue
		}

		du.members.LookForNamesakes()
		if err := du.doDuties(ctx); err != nil && ctx.Err() == nil {
			du.log.Debug("cannot confirm a member or change the admins, will retry", "err", err)
		}
	}
}

// doDuties makes the changes of rights that need no user.
func (du *Duties) doDuties(ctx context.Context) error {
	if !du.state.Authority().EverMember(du.self) || du.state.SigningPaused() != nil {
		return nil // the state is not complete yet
	}
	now := du.clock.Now().Add(max(0, -du.members.ClockAhead())) // with a clock that is behind, a later `--since` would miss these changes
	noted := du.arrivals.note(ctx, du.state.Authority(), now)
	if !du.members.IsMember(du.self) || du.members.IsEvicted() {
		return noted
	}

	wait.Signal(du.looked)
	return errors.Join(noted, du.stewardship.beginTerm(ctx), du.writeDueLevel(ctx), du.secret.keepSecrets(ctx), du.confirmOwnGuests(ctx), du.dismissDeparted(ctx))
}

// writeDueLevel raises the feature level as soon as this peer may.
func (du *Duties) writeDueLevel(ctx context.Context) error {
	unlock := du.changer.lock()
	defer unlock()
	a := du.state.Authority()
	level := a.DueLevel()
	if level == 0 || !a.IsAdmin(du.self) {
		return nil
	}

	du.log.Info("raising the feature level of the cluster", "level", level)
	return du.commit(ctx, identity.LevelChange(level))
}

// confirmOwnGuests confirms the guests that this admin has invited. It leaves those of other
// admins, whose role may have ended without this peer knowing.
func (du *Duties) confirmOwnGuests(ctx context.Context) error {
	unlock := du.changer.lock()
	defer unlock()
	a := du.state.Authority()
	if !a.IsAdmin(du.self) {
		return nil
	}
	var elems []identity.Element
	for _, id := range a.OwnGuests(du.self, du.clock.Now()) {
		elems = append(elems, a.Confirm(id))
	}
	return du.commit(ctx, elems[:min(len(elems), maxConfirmations)]...)
}

const maxConfirmations = 100 // in one block

// dismissDeparted makes admins who have left observers, so that their keys have no rights.
func (du *Duties) dismissDeparted(ctx context.Context) error {
	a := du.state.Authority()
	if a.Steward() != du.self || a.NextSteward() != "" {
		return nil
	}

	for _, id := range a.AllAdmins() {
		if !a.HasLeft(id) {
			continue
		}
		c := Change{Action: GiveRole, Member: id, Role: identity.RoleObserver.String(), Guests: KeepGuests}
		if _, err := du.changer.change(ctx, c); err != nil {
			return err
		}
	}
	return nil
}
