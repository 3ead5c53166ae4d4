package members

import (
	"context"
	"errors"
	"slices"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/wait"
)

// RunDuties does what this peer's rights ask of it as soon as the members change, until ctx ends.
// Run repeats that after an error.
func (ms *Members) RunDuties(ctx context.Context, feed Feed) error {
	for {
		ch, err := feed.Next(ctx)
		if err != nil {
			return nil
		}
		if !ch.Authority && !ch.Rescan {
			continue
		}
		if ms.mayPresumeMore() {
			wait.Signal(ms.wake)
		}
		if err := ms.doDuties(ctx); err != nil && ctx.Err() == nil {
			ms.cfg.Log.Debug("cannot confirm a member or change the admins, will retry", "err", err)
		}
	}
}

// doDuties makes the changes of rights that need no user.
func (ms *Members) doDuties(ctx context.Context) error {
	if !ms.state.Authority().EverMember(ms.self) || ms.state.SigningPaused() != nil {
		return nil // the state is not complete yet
	}
	now := ms.Now().Add(max(0, -ms.clockAhead())) // with a clock that is behind, a later `--since` would miss these changes
	noted := ms.arrivals.note(ctx, ms.state.Authority(), now)
	if !ms.IsMember(ms.self) || ms.IsEvicted() {
		return noted
	}

	wait.Signal(ms.looked)
	return errors.Join(noted, ms.beginTerm(ctx), ms.writeDueLevel(ctx), ms.keepSecrets(ctx), ms.confirmOwnGuests(ctx), ms.dismissDeparted(ctx))
}

// beginTerm writes the first charter of this peer, if the steward has handed over to it.
func (ms *Members) beginTerm(ctx context.Context) error {
	ms.changing.Lock()
	defer ms.changing.Unlock()
	a := ms.state.Authority()
	if a.NextSteward() != ms.self || !slices.Equal(ms.state.Stewards(), a.Succession()) {
		return nil
	}

	line, err := a.NextTerm(ms.cfg.Key)
	if err != nil {
		return err
	}
	e, err := a.NewCharter(line, a.AllAdmins(), "")
	if err != nil {
		return err
	}
	ms.cfg.Log.Info("the steward has handed over to this computer", "peer", a.Steward())
	return ms.commit(ctx, e)
}

// writeDueLevel raises the feature level as soon as this peer may.
func (ms *Members) writeDueLevel(ctx context.Context) error {
	ms.changing.Lock()
	defer ms.changing.Unlock()
	a := ms.state.Authority()
	level := a.DueLevel()
	if level == 0 || !a.IsAdmin(ms.self) {
		return nil
	}

	ms.cfg.Log.Info("raising the feature level of the cluster", "level", level)
	return ms.commit(ctx, identity.LevelChange(level))
}

// confirmOwnGuests confirms the newcomers that this admin has invited. It leaves those of other
// admins, whose role may have ended without this peer knowing.
func (ms *Members) confirmOwnGuests(ctx context.Context) error {
	ms.changing.Lock()
	defer ms.changing.Unlock()
	a := ms.state.Authority()
	if !a.IsAdmin(ms.self) {
		return nil
	}
	var elems []identity.Element
	for _, id := range a.OwnGuests(ms.self, ms.Now()) {
		elems = append(elems, a.Confirm(id))
	}
	return ms.commit(ctx, elems[:min(len(elems), maxConfirmations)]...)
}

const maxConfirmations = 100 // in one block

// dismissDeparted makes admins who have left observers, so that their keys have no rights.
func (ms *Members) dismissDeparted(ctx context.Context) error {
	a := ms.state.Authority()
	if a.Steward() != ms.self || a.NextSteward() != "" {
		return nil
	}

	for _, id := range a.AllAdmins() {
		if !a.HasLeft(id) {
			continue
		}
		c := Change{Action: GiveRole, Member: id, Role: identity.RoleObserver.String(), Guests: KeepGuests}
		if _, err := ms.change(ctx, c); err != nil {
			return err
		}
	}
	return nil
}
