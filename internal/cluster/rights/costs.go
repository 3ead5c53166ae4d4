package rights

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/pinset"
)

// Leaver is a member that loses its entitlement through a Change.
type Leaver struct {
	ID   peer.ID `json:"id"`
	Name string  `json:"name"`
}

// addCosts sets Leaving and Costs. It leaves out the guests about whom the user has not decided.
func (o *Outcome) addCosts(before, after *identity.Authority, undecided []Guest) {
	var leaving, silenced []string
	for _, id := range before.EverMembers() {
		if slices.ContainsFunc(undecided, func(g Guest) bool { return g.ID == id }) {
			continue
		}

		name := membership.LastName(before, id)
		if before.IsEntitled(id) && !after.IsEntitled(id) {
			o.Leaving = append(o.Leaving, Leaver{id, name})
			leaving = append(leaving, name)
		}
		if before.CanWrite(id) && !after.IsWriter(id) {
			silenced = append(silenced, name)
		}
	}

	if len(leaving) > 0 {
		o.Costs = append(o.Costs, "any share links made by "+strings.Join(leaving, " or ")+" end")
	}
	if len(silenced) > 0 {
		o.Costs = append(o.Costs, "any folders followed by "+strings.Join(silenced, " or ")+" are no longer saved")
	}
}

// LossOf says what is known about the items that can be lost with some members, and returns them. The text is ""
// only if the check has run, and has found none.
func (ro *Roles) LossOf(ctx context.Context, leavers []peer.ID) (text string, only pinset.OnlyCopies) {
	if len(leavers) == 0 {
		return "", only
	}

	err := ro.awaitItems(ctx, leavers)
	if err == nil {
		only, err = ro.onlyOn(ctx, leavers)
	}
	if err != nil {
		return "pinfold cannot check whether an item would lose its only copy: " + pinset.Message(err), pinset.OnlyCopies{}
	}
	if len(only.CIDs) == 0 {
		return "", only
	}

	have := english.PluralWord(len(only.Holders), "has the only copy", "have the only copies")
	if !only.IsCertain {
		have = english.PluralWord(len(only.Holders), "may have the only copy", "may have the only copies")
	}
	text = fmt.Sprintf("%s %s of %s: %s", ro.lastNames(only.Holders), have, english.Plural(only.Items, "item", ""), listOf(only.Names, only.Items))
	if n := len(only.Unconfirmed); n > 0 {
		text += fmt.Sprintf(". %s %s not confirmed a copy", ro.lastNames(only.Unconfirmed), english.PluralWord(n, "has", "have"))
	}
	if n := len(only.Silent); n > 0 {
		text += fmt.Sprintf(". %s had a copy, but %s not answer now", ro.lastNames(only.Silent), english.PluralWord(n, "does", "do"))
	}
	return text, only
}

// awaitItems fetches the changes of the others, and returns an error if this peer may still lack some. It cannot
// miss the only copy of an item that it does not know. If the leavers are all the others, nobody can tell it more.
func (ro *Roles) awaitItems(ctx context.Context, leavers []peer.ID) error {
	others := slices.DeleteFunc(slices.Clone(ro.members.IDs()), func(id peer.ID) bool { return id == ro.self })
	hasHeard := func() bool {
		awake := ro.members.AwakeSince()
		return slices.ContainsFunc(ro.network.Peers(), func(s pinset.PeerState) bool { return s.Connected || s.LastSeen.After(awake) })
	}
	if ro.members.Starting() && len(others) > 0 {
		waitUntil(ctx, connectTime, hasHeard)
	}

	staying := slices.DeleteFunc(others, func(id peer.ID) bool { return slices.Contains(leavers, id) })
	if len(staying) > 0 && !hasHeard() {
		return fmt.Errorf("this computer has heard no other member since it started, and may not know the latest items. Wait for %s", ro.lastNames(staying))
	}

	// A member that hangs never answers, and must not keep an eviction from going on.
	limited, cancel := context.WithTimeout(ctx, connectTime)
	defer cancel()
	isSending := func(s pinset.PeerState) bool { return s.Sync != nil }
	if !ro.catchUp(limited) && slices.ContainsFunc(ro.network.Peers(), isSending) {
		return errors.New("this computer is still fetching the latest items")
	}
	return nil
}

// connectTime is how long the check for a loss waits for another member, and then for its changes.
const connectTime = 5 * time.Second

func (ro *Roles) lastNames(ids []peer.ID) string {
	var names []string
	for _, id := range ids {
		names = append(names, membership.LastName(ro.state.Authority(), id))
	}
	slices.Sort(names)
	return english.WordSeries(names, "and")
}

// adviseOnLoss says what to do about a result of LossOf.
func (ro *Roles) adviseOnLoss(c Change, only pinset.OnlyCopies) pinset.Todo {
	var first pinset.Todo
	if len(only.Silent) > 0 {
		first = pinset.Advise("wait for %s to come online. If that is not possible:\n", ro.lastNames(only.Silent))
	}
	for _, id := range only.Holders {
		name := ro.members.NameOf(id)
		switch record, _ := ro.state.Authority().LastRecord(id); {
		case !ro.isRunning(id):
			first = pinset.Advise("%son the computer of %s, start pinfold\n", first, name)
		case record.State != identity.Draining:
			first = pinset.Advise("%srun: %s\n", first, pinset.DoDrain.With(name))
		}
	}

	force := pinset.Advise("repeat the command with --force")
	if c.Action == Evict && c.Member == ro.self {
		force = pinset.Advise("run on that computer: %s", pinset.DoLeaveForce.Elsewhere())
	} else if c.Action == Evict {
		force = pinset.Advise("run: %s", pinset.DoPeersEvictForce.With(ro.members.NameOf(c.Member)))
	}
	return pinset.Advise("%stry again when the others have confirmed their copies. To see what they wait for: %s\nTo risk the loss instead, %s", first, pinset.DoStatus, force)
}
