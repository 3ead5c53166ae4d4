package rights

import (
	"context"
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// A newcomer asks to replace a member by naming it in Record.Replaces, or by having the same name
// while that member is offline or absent. Anybody can do both, so the request gives no right. It only
// makes pinfold ask a user for approval (a "yes"), which Replacer carries out.

// NewComputer is a member that asks for the place of another one.
type NewComputer struct {
	ID        peer.ID `json:"id"`
	Ref       string  `json:"ref"`        // what commands call it, such as "alice (new computer)"
	Old       peer.ID `json:"old"`        // current or former member whose place it asks for
	Name      string  `json:"name"`       // name of that member
	InvitedBy string  `json:"invited_by"` // name of the member who has let it in
	MayAnswer bool    `json:"may_answer"` // whether this peer can say yes
	Starting  bool    `json:"starting"`   // whether it is this peer, and has just started, so that a yes may come by itself

	hasAsked bool // false if it only has the name
}

// NewComputers finds the requests to replace a member, and knows what this peer may do about each.
type NewComputers struct {
	thisPeer
	stewardship *Stewardship
}

// requests returns the requests to replace a member that still need approval, at most one for
// each new computer.
func (nc *NewComputers) requests() (out []NewComputer) {
	a := nc.state.Authority()
	if !a.IsMember(nc.self) || nc.members.IsEvicted() {
		return nil
	}

	everybody := slices.Concat(a.Members(), a.Absentees())
	for _, m := range a.Members() {
		n := NewComputer{ID: m.Peer, Old: membership.Predecessor(a, m.Peer), hasAsked: true}
		if n.Old == "" || !isSamePerson(a, n.Old, n.ID) || hasHadYes(a, n.Old, n.ID) {
			n.Old = nc.goneNamesake(a, m, everybody)
			n.hasAsked = false
		}
		if n.Old == "" {
			continue
		}

		_, refusal := nc.stepFor(a, n.Old, n.ID)
		n.MayAnswer = refusal == nil
		n.Starting = n.ID == nc.self && nc.members.Starting()
		n.Ref = membership.Ref(a, n.ID)
		n.Name = membership.LastName(a, n.Old)
		n.InvitedBy = membership.Ref(a, a.InvitedBy(n.ID))
		out = append(out, n)
	}
	return out
}

// questions returns the requests that health reports. It leaves out a confirmed host that only has the
// name of a removed one, because no yes is needed there.
func (nc *NewComputers) questions() []NewComputer {
	a := nc.state.Authority()
	return slices.DeleteFunc(nc.requests(), func(n NewComputer) bool {
		isNewHost := !n.hasAsked && a.CameWithSecret(n.ID) && a.IsConfirmed(n.ID)
		return isNewHost && membership.IsHost(a, n.Old) && !a.IsMember(n.Old)
	})
}

// isSamePerson reports whether a member should get the role of another one, and not only its data. A
// member that has got only the data also has Record.Replaces, but is confirmed.
func isSamePerson(a *identity.Authority, old, id peer.ID) bool {
	hasAsked := a.IsGuest(id) && a.Original(id) == a.Original(old)
	return hasAsked || membership.LastName(a, old) == membership.LastName(a, id)
}

// hasHadYes reports whether the replacement of old by id is complete: id is confirmed, and old is
// draining or out of the cluster.
func hasHadYes(a *identity.Authority, old, id peer.ID) bool {
	if !a.IsConfirmed(id) || a.Original(id) != a.Original(old) {
		return false
	}
	before, _ := a.LastRecord(old)
	hasEnded := !a.IsEntitled(old) || a.HasLeft(old) || before.State == identity.Draining
	return hasEnded || !a.IsMember(old) && isReplacedHost(a, before)
}

// goneNamesake returns an older peer with the name of an online member, if that is offline or absent.
func (nc *NewComputers) goneNamesake(a *identity.Authority, m identity.Record, among []identity.Record) peer.ID {
	for _, old := range among {
		if old.Name != m.Name || old.Peer == m.Peer || a.JoinHeight(old.Peer) > a.JoinHeight(m.Peer) {
			continue
		}
		if nc.isRunning(m.Peer) && !nc.isRunning(old.Peer) && !hasHadYes(a, old.Peer, m.Peer) {
			return old.Peer
		}
	}
	return ""
}

// isInQuestion reports whether a peer is the old or the new computer of a request. Other advice about
// it would compete with the question.
func (nc *NewComputers) isInQuestion(id peer.ID) bool {
	return slices.ContainsFunc(nc.questions(), func(n NewComputer) bool { return n.ID == id || n.Old == id })
}

// isAskedAbout reports whether a claim to the steward's role comes from the steward's new computer,
// whose request the user is already asked to approve.
func (nc *NewComputers) isAskedAbout(c Claim) bool {
	steward := nc.state.Authority().Steward()
	isClaimer := func(n NewComputer) bool { return n.ID == c.ID && n.Old == steward && n.MayAnswer }
	return c.isDirect() && slices.ContainsFunc(nc.questions(), isClaimer)
}

// isOwnNewComputer reports whether a claim to this peer's role comes from a peer with its name. An old
// computer that wakes knows nothing else about its successor.
func (nc *NewComputers) isOwnNewComputer(c Claim) bool {
	a := nc.state.Authority()
	name := nc.network.StewardName(c.ID)
	return a.Steward() == nc.self && c.isDirect() && !a.EverMember(c.ID) && name == membership.LastName(a, nc.self)
}

// Predecessors returns the earlier computers of this peer's user, whose place it has taken or has asked for.
// While a yes is missing, or a member that has given it only the copies is still there, it also returns an error that says so.
// Nothing of theirs may be taken over then.
func (nc *NewComputers) Predecessors() ([]peer.ID, error) {
	a := nc.state.Authority()
	gone := slices.DeleteFunc(membership.EarlierComputers(a, nc.self), a.IsMember)
	for _, n := range nc.requests() {
		if n.ID == nc.self && !nc.haveRunTogether(n) {
			return append(gone, n.Old), pinset.Errorf(pinset.KindConflict, "this computer has not replaced the old one of %s yet", n.Name).
				WithHint("%s", nc.whoSaysYes(a, n))
		}
	}

	if old := membership.Predecessor(a, nc.self); a.IsMember(old) {
		if isSamePerson(a, old, nc.self) && hasHadYes(a, old, nc.self) {
			return append(gone, old), nil
		}
		return append(gone, old), pinset.Errorf(pinset.KindConflict, "%s is still a member", nc.members.NameOf(old)).
			WithHint("when that computer has handed over its copies, run there: %s", pinset.DoLeave.With().Elsewhere())
	}
	return gone, nil
}

// haveRunTogether reports whether two computers probably just have the same name.
func (nc *NewComputers) haveRunTogether(n NewComputer) bool {
	return !n.hasAsked && nc.members.HasHeardOf(n.Old, n.ID)
}

// whoSaysYes returns advice on who must approve a new computer, and how.
func (nc *NewComputers) whoSaysYes(a *identity.Authority, n NewComputer) pinset.Todo {
	yes := pinset.DoPeersReplace.With(pinset.Name(n.Name))
	if n.MayAnswer {
		return pinset.Advise("if it should: %s", yes)
	}

	if n.Old == a.Steward() && !nc.isRunning(n.Old) {
		return pinset.Advise("you are asked when the new computer is ready, which normally takes seconds. If not, its page says why")
	}
	return pinset.Advise("%s must say yes, on their page or with: %s", nc.whoMayEvict(a, n.Old), yes.Elsewhere())
}

func (nc *NewComputers) whoMayEvict(a *identity.Authority, id peer.ID) string {
	if a.IsAdmin(id) || len(a.Admins()) == 0 {
		return nc.members.NameOf(a.Steward())
	}
	if admins := a.Admins(); len(admins) == 1 {
		return nc.members.NameOf(admins[0])
	}
	return "an admin (" + membership.Names(a, a.Admins()) + ")"
}

// NewComputers returns the members that ask for the place of another one.
func (r *Replacer) NewComputers(context.Context) ([]NewComputer, error) {
	return append([]NewComputer{}, r.computers.requests()...), nil
}

// Health asks about new computers, and reports the decisions of this peer that have missed one.
func (r *Replacer) Health() (out []health.Finding) {
	a := r.state.Authority()
	for _, n := range r.computers.questions() {
		out = append(out, r.question(a, n))
	}
	return slices.Concat(out, r.checkRetirements(a), r.checkMissedDecisions(a))
}

func (r *Replacer) question(a *identity.Authority, n NewComputer) health.Finding {
	args := health.Args{"member": n.Name, "inviter": n.InvitedBy}
	step, _ := r.computers.stepFor(a, n.Old, n.ID)
	isPresumedReplaced := r.members.PresumedReplaced()[n.Old]
	isHost := a.HasOpenSecret() && !n.hasAsked

	// Hosts overlap when they are moved, and a majority removes the old one in the end.
	canWait := r.computers.haveRunTogether(n)
	if isHost {
		canWait = !a.IsMember(n.Old)
	}

	var f health.Finding
	switch {
	case r.preapprovals.has(a, n.ID):
		f = kindNewComputerWaits.Found(args).WithCure(pinset.Advise("no action is needed: this computer says yes by itself"))
	case step == StepAccept:
		f = kindNewSteward.Found(args)
	case isHost && isPresumedReplaced && n.Old == a.Steward():
		return r.seed.withSeedAdvice(kindStewardInDoubt.Found(health.Args{"steward": n.Name}).From(r.members.LastSeen(n.Old)), n.Old)
	case !n.MayAnswer:
		f = kindNewComputerWaits.Found(args).WithCure(r.computers.whoSaysYes(a, n))
	case canWait:
		f = kindNamesakes.Found(args)
	case n.ID == r.self:
		f = kindOwnNewComputer.Found(args)
	case !n.hasAsked:
		f = kindSameName.Found(args)
	default:
		f = kindNewComputer.Found(args)
	}

	if name := membership.LastName(a, n.ID); name != n.Name {
		f.Title += " (it is called " + name + ")"
	}
	if r.isRunning(n.Old) {
		f.Title += ", but the old one is online, too"
	}
	if !n.hasAsked {
		f = f.SeenWith(n.ID)
	}
	if isPresumedReplaced {
		f = r.seed.withSeedAdvice(f, n.Old)
	}
	return f.About(n.ID.String())
}

// checkMissedDecisions reports this admin's demotions and evictions that another admin did not know when
// it replaced their target. Any role that the new computer is given ends that.
func (r *Replacer) checkMissedDecisions(a *identity.Authority) (out []health.Finding) {
	all := a.Decisions()
	last := func(kind identity.DecisionKind, id, author peer.ID) (found identity.Decision) {
		for _, d := range all {
			if d.Kind == kind && d.Peer == id && (author == "" || d.Author == author) {
				found = d
			}
		}
		return found
	}

	for _, m := range a.Members() {
		old := membership.Predecessor(a, m.Peer)
		if old == "" || a.IsAdmin(m.Peer) || !a.IsAdmin(r.self) {
			continue
		}

		// If the approving admin had known of the eviction, it would not have removed or drained the old
		// computer.
		before, _ := a.LastRecord(old)
		tookPlace := membership.WasRemovedFor(a, old, m.Peer) || before.State == identity.Draining && before.Name == m.Name
		yes := last(identity.Confirms, m.Peer, "")
		isOthersYes := yes.Author != "" && yes.Author != r.self
		if !tookPlace || !isOthersYes || last(identity.GivesRole, m.Peer, "").Height > yes.Height {
			continue
		}

		isMissed := func(d identity.Decision) bool {
			isOwnYes := slices.ContainsFunc(membership.Computers(a, old), func(id peer.ID) bool {
				return last(identity.Confirms, id, r.self).SharesBlock(d)
			})
			return d.Author == r.self && !isOwnYes && r.arrivals.timeOf(d.ID, r.clock.Now()).Before(r.arrivals.timeOf(yes.ID, r.clock.Now()))
		}
		args := health.Args{"member": r.members.NameOf(m.Peer), "admin": r.members.NameOf(yes.Author), "role": a.Role(m.Peer), "lower": a.Role(old)}
		if isMissed(last(identity.Evicts, old, r.self)) {
			out = append(out, kindEvictionMissed.Found(args).About(m.Peer.String()))
		} else if a.Role(old) < a.Role(m.Peer) && isMissed(last(identity.GivesRole, old, "")) {
			out = append(out, kindDemotionMissed.Found(args).About(m.Peer.String()))
		}
	}
	return out
}

// endOfOld returns the step by which an admin retires the old computer in a replacement.
func (nc *NewComputers) endOfOld(a *identity.Authority, old peer.ID) Step {
	switch {
	case !a.IsEntitled(old):
		return StepConfirm
	case nc.isRunning(old):
		return StepDrain
	case a.HasOpenSecret():
		return StepRemove
	}
	return StepEvict
}

// mayEvict reports whether this peer has the right to evict a peer, or is the steward itself.
func (nc *NewComputers) mayEvict(a *identity.Authority, id peer.ID) bool {
	return nc.self == a.Steward() || a.IsAdmin(nc.self) && !a.IsAdmin(id)
}

// stepFor returns what a yes to a new computer does on this peer, or an error if it has no say.
func (nc *NewComputers) stepFor(a *identity.Authority, old, id peer.ID) (Step, error) {
	if old == a.Steward() {
		claim, err := nc.stewardship.claimOf(id)
		switch {
		case id == nc.self && !nc.isRunning(old):
			return StepClaim, nil
		case old != nc.self && claim.isDirect():
			return StepAccept, nil
		case err == nil || claim.Rival:
			return "", pinset.Errorf(pinset.KindConflict, "%s already acts as the steward, who appoints the admins", nc.members.NameOf(id)).
				WithHint("to see what you can do: %s", pinset.DoSteward)
		}
	}

	if !nc.mayEvict(a, old) {
		n := NewComputer{Old: old, Name: membership.LastName(a, old)}
		return "", pinset.Forbidden("this computer cannot give away the place of %s", n.Name).WithHint("%s", nc.whoSaysYes(a, n))
	}
	return nc.endOfOld(a, old), nil
}
