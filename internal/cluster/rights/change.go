package rights

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/pinset"
)

// A change of rights can reach further than its author thinks: guests lose their entitlement with the
// member who let them in, and a former admin's entries count again when it gets the role back.
// So each change is first computed, and is made only if the user has answered for these effects.

// ChangeRights is the endpoint for all changes of rights.
var ChangeRights = api.Endpoint[api.Body[Change], Outcome]{Method: "POST", Path: "/rights", Scope: pinset.ScopeAdmin, BeforePinset: true,
	Doc: "Evict or confirm a member, or change a role, the policy or the steward. With dry_run, only show what would change."}

// Action is a kind of Change.
type Action string

const (
	Evict         Action = "evict"   // remove Member for good
	GiveRole      Action = "role"    // give Role to Member
	Confirm       Action = "confirm" // let the guest Member stay, whatever becomes of the one who let it in
	ChangePolicy  Action = "policy"  // change the keys in Policy
	GiveSteward   Action = "give"    // hand the steward's role over to Member
	ClaimSteward  Action = "claim"   // make this peer the steward; the old one gets Role, or is evicted if that is ""
	AcceptSteward Action = "accept"  // make this peer obey Member, who has claimed the role
)

// Answers for Change.Guests.
const (
	KeepGuests = "keep"
	DropGuests = "drop"
)

// Change is a change of rights, with the user's answers to the questions that it raises.
type Change struct {
	Action Action            `json:"action"` // evict, role, confirm, policy, give, claim or accept
	Member peer.ID           `json:"member,omitempty"`
	Role   string            `json:"role,omitempty"`
	Policy map[string]string `json:"policy,omitempty"`

	// Since undoes the changes of rights that have arrived at this peer within this time: those of
	// Member for evict and role, and those of the old steward's key for claim. In nanoseconds.
	Since time.Duration `json:"since,omitempty"`

	Guests string `json:"guests,omitempty"`  // keep or drop; needed if Outcome.Guests is not empty
	Revive bool   `json:"revive,omitempty"`  // needed if Outcome.Revived is not empty
	Alone  bool   `json:"alone,omitempty"`   // needed if Outcome.Unreached is not empty
	Force  bool   `json:"force,omitempty"`   // needed if Outcome.Loss is set, except for a change of the steward
	DryRun bool   `json:"dry_run,omitempty"` // only compute the Outcome
}

// Outcome is what a Change does.
type Outcome struct {
	Changes []string       `json:"changes"`           // one sentence for each difference, such as "bob is evicted"
	Guests  []Guest        `json:"guests,omitempty"`  // guests who lose their entitlement, unless they are kept
	Revived []string       `json:"revived,omitempty"` // a former admin's changes that count again, as commands
	Undone  []peer.ID      `json:"undone,omitempty"`  // keys whose changes `since` undoes; the pins that they have removed in that time come back
	Leaving []Leaver       `json:"leaving,omitempty"` // who loses its entitlement, with the guests only if they are dropped
	Loss    string         `json:"loss,omitempty"`    // only in a dry run: which items can be lost with these members
	Instead pinset.Todo    `json:"instead,omitzero"`  // what to do about Loss
	Costs   []string       `json:"costs,omitempty"`   // what stops working, such as share links
	Notes   []string       `json:"notes,omitempty"`   // what else the user should know
	Invite  *pinset.Invite `json:"invite,omitempty"`  // after a claim: for `pinfold join --again` on peers that were cut off

	Unreached    []string `json:"unreached,omitempty"`     // for a claim: the other members, if this peer has reached none of them
	NewComputer  string   `json:"new_computer,omitempty"`  // set if `since` hits a computer that has replaced another: what the client should ask first
	ClosesSecret bool     `json:"closes_secret,omitempty"` // whether a shared secret is closed for good

	Restored uint64   `json:"restored,omitempty"` // number of removed pins that `since` has brought back
	Warnings []string `json:"warnings"`           // what has gone wrong with these pins; the rights have changed anyway
}

// Refusal returns the error with which a change that has a Loss is refused.
func (o Outcome) Refusal() error {
	return pinset.Errorf(pinset.KindRefused, "%s", o.Loss).WithHint("%s", o.Instead)
}

// WhyNotAlone says what a claim risks if it has reached nobody.
func (o Outcome) WhyNotAlone() string {
	return "this computer has reached none of the other members (" + strings.Join(o.Unreached, ", ") + "). If it has missed changes, they may have to join again"
}

// Guest is a member that no admin has confirmed.
type Guest struct {
	ID        peer.ID `json:"id"`
	Name      string  `json:"name"`
	InvitedBy string  `json:"invited_by"` // name of the member who has made its invite
}

// plan collects the entries of the block that carries out a Change.
type plan struct {
	now       *identity.Authority
	base      *identity.Authority // now, without what Change.Since undoes
	elems     []identity.Element
	newKey    bool
	promoted  peer.ID // peer that becomes an admin, or ""
	notes     []string
	unreached []string // see Outcome.Unreached
}

func newPlan(a *identity.Authority) *plan { return &plan{now: a, base: a} }

// changer computes changes of rights, and commits them. All jobs share one, and with it one lock.
type changer struct {
	thisPeer
	key        identity.Key
	arrivals   *arrivals
	rendezvous *rendezvous
	seed       *KeySeed
	keyLoss    func(context.Context, []peer.ID) string // see Config

	mu sync.Mutex
}

// keyCosts returns at most one warning. Members may go anyway, because that destroys no key, and a thief must be evicted.
func (ch *changer) keyCosts(ctx context.Context, leavers ...Leaver) []string {
	if ch.keyLoss == nil {
		return nil
	}
	var ids []peer.ID
	for _, l := range leavers {
		ids = append(ids, l.ID)
	}
	return slices.DeleteFunc([]string{ch.keyLoss(ctx, ids)}, func(text string) bool { return text == "" })
}

// lock keeps the other jobs from computing a change of rights until unlock is called. Two changes that were
// computed from the same state could undo each other, for example with two lists of admins.
//
// Votes on absence, a departure, closed invites and the renewal of the rendezvous key are written without it.
// They only add entries, and name no admins.
func (ch *changer) lock() (unlock func()) {
	ch.mu.Lock()
	return ch.mu.Unlock
}

// change computes a Change, and commits it as one block.
func (ch *changer) change(ctx context.Context, c Change) (Outcome, error) {
	return ch.commitPlan(ctx, c, func(p *plan) error { return p.add(ch, c) })
}

// commitPlan commits the block that fill makes, if c answers its questions.
func (ch *changer) commitPlan(ctx context.Context, c Change, fill func(*plan) error) (Outcome, error) {
	unlock := ch.lock()
	defer unlock()
	p := newPlan(ch.state.Authority())
	if err := fill(p); err != nil {
		return Outcome{}, err
	}

	out := p.outcome(ch.self, c)
	out.Costs = slices.Concat(out.Costs, ch.seed.seedCosts(out.Leaving), ch.keyCosts(ctx, out.Leaving...))
	if c.DryRun {
		return out, nil
	}
	if err := checkAnswers(c, out); err != nil {
		return out, err
	}

	policy := p.now.After(ch.self, p.elems...).Policy()
	if err := ch.raiseLevelFor(ctx, policy); err != nil {
		return out, err
	}
	if c.Action == ChangePolicy {
		ch.members.Confirmations().Add(ctx, pinset.Replication{Min: policy.Min, Max: policy.Max}.String())
	}
	if p.newKey {
		return out, ch.rendezvous.commitWithNewKey(ctx, p.elems...)
	}
	return out, ch.commit(ctx, p.elems...)
}

func (p *plan) add(ch *changer, c Change) error {
	if c.Since > 0 {
		p.undoSince(ch, c)
	}

	switch c.Action {
	case Evict:
		return p.evict(ch, c)
	case GiveRole:
		return p.giveRole(ch, c)
	case Confirm:
		return p.confirm(ch, c.Member)
	case ChangePolicy:
		return p.changePolicy(ch, c.Policy)
	case GiveSteward:
		return p.handOver(ch, c.Member)
	case ClaimSteward:
		return p.claim(ch, c.Role)
	}
	return pinset.Invalid("unknown action %q: want evict, role, confirm, policy, give, claim or accept", c.Action)
}

// undoSince sets p.base to the state without the changes of rights that c.Member has made within
// c.Since. A claim to the steward's role undoes those of all authors, because the thief of the
// steward's key can have appointed any admin.
func (p *plan) undoSince(ch *changer, c Change) {
	from := ch.clock.Now().Add(-c.Since)
	p.base = p.now.Without(func(id identity.EntryID, author peer.ID) bool {
		isSuspect := c.Action == ClaimSteward || author == c.Member
		return isSuspect && ch.arrivals.isSince(id, from)
	})
	if first := ch.arrivals.firstSync(); first.After(from) && ch.self != p.now.Founding().Founder() {
		p.notes = append(p.notes, "this computer has known the cluster only since "+first.Local().Format("2006-01-02 15:04")+", so it cannot undo earlier changes")
	}
}

// outcome adds the confirmations of the guests that the user keeps, and describes the result.
func (p *plan) outcome(self peer.ID, c Change) Outcome {
	out := Outcome{Notes: p.notes, Unreached: p.unreached}
	p.ratify(self)
	for _, id := range p.base.Stranded(p.now.After(self, p.elems...)) {
		out.Guests = append(out.Guests, Guest{ID: id, Name: membership.LastName(p.now, id), InvitedBy: membership.LastName(p.now, p.base.InvitedBy(id))})
		if c.Guests == KeepGuests {
			p.elems = append(p.elems, p.base.Confirm(id))
		}
	}

	for _, v := range p.now.Void() {
		if v.Author == p.promoted {
			out.Revived = append(out.Revived, commandFor(p.now, v).String())
		}
	}

	after := p.now.After(self, p.elems...)
	out.Changes = differences(p.now, after)
	if p.now.HasOpenSecret() && (p.newKey || !after.HasOpenSecret()) {
		out.ClosesSecret = true
		out.Costs = append(out.Costs, closedSecretCost)
		out.Notes = append(out.Notes, closedSecretNote)
		out.Notes = append(out.Notes, ratifiedNote(p.now, after)...)
	} else {
		out.Notes = append(out.Notes, openSecretNote(p.now, after)...)
	}
	if c.Action == ClaimSteward {
		out.Notes = append(out.Notes, mustAcceptNote(after)...)
	}
	if c.Guests == "" {
		out.addCosts(p.now, after, out.Guests)
	} else {
		out.addCosts(p.now, after, nil)
	}
	if c.Since > 0 {
		out.Undone = p.undone(self, c, after)
		if out.NewComputer = p.hitsNewComputer(c, after); out.NewComputer != "" {
			out.Costs = append(out.Costs, out.NewComputer)
		}
	}
	return out
}

// hitsNewComputer returns a sentence if a change with Since takes rights from the new computer of
// its member. The user probably means the old one, and only that.
func (p *plan) hitsNewComputer(c Change, after *identity.Authority) string {
	for _, id := range membership.Computers(p.now, c.Member) {
		old := membership.Predecessor(p.now, id)
		isHit := !after.IsEntitled(id) || after.Role(id) < p.now.Role(id)
		if old != "" && isHit && p.now.IsMember(id) {
			return "this hits the new computer of " + membership.LastName(p.now, id) + ". The old one has the ID " + old.String()
		}
	}
	return ""
}

// undone returns the peers whose changes Change.Since undoes, and those that lose rights with them,
// such as the guests of a thief.
func (p *plan) undone(self peer.ID, c Change, after *identity.Authority) []peer.ID {
	return slices.DeleteFunc(p.now.EverMembers(), func(id peer.ID) bool {
		wasSteward := c.Action == ClaimSteward && (id == p.now.Steward() || id == p.base.Steward())
		losesEntitlement := p.now.IsEntitled(id) && !after.IsEntitled(id)
		isDemoted := after.Role(id) < p.now.Role(id)
		cameAndWent := !p.base.IsEntitled(id) && !p.base.IsEvicted(id) && !after.IsEntitled(id)
		isSuspect := id == c.Member || wasSteward || losesEntitlement || isDemoted || cameAndWent
		return id == self || !isSuspect
	})
}

func checkAnswers(c Change, out Outcome) error {
	if len(out.Guests) > 0 && c.Guests == "" {
		var names []string
		for _, g := range out.Guests {
			names = append(names, g.Name)
		}
		return pinset.Errorf(pinset.KindConflict, "no admin has confirmed these guests, so they would lose their place: %s", strings.Join(names, ", ")).
			WithHint("repeat the command with --guests keep or --guests drop. To keep only some of them, first run: %s", pinset.DoPeersConfirm.With("NAME"))
	}
	if len(out.Unreached) > 0 && !c.Alone {
		return pinset.Errorf(pinset.KindConflict, "%s", out.WhyNotAlone()).WithHint("try again when one of them is online, or agree to go on alone")
	}
	if len(out.Revived) > 0 && !c.Revive {
		return pinset.Errorf(pinset.KindConflict, "changes that this member made as an admin would count again: %s", strings.Join(out.Revived, "; ")).
			WithHint("if you want that, %s", pinset.DoConfirmRole)
	}
	return nil
}

// differences describes what changes between two states, in sentences for users, except for some peers.
func differences(before, after *identity.Authority, except ...peer.ID) []string {
	out := []string{}
	if before.Steward() != after.Steward() && !slices.Contains(except, after.Steward()) {
		out = append(out, membership.LastName(after, after.Steward())+" becomes the steward")
	}

	for _, id := range after.EverMembers() {
		if text := difference(before, after, id); text != "" && !slices.Contains(except, id) {
			out = append(out, membership.Ref(after, id)+" "+text)
		}
	}

	for _, r := range changedRules(before.Policy(), after.Policy()) {
		out = append(out, "the policy's "+r.Key+" becomes "+r.Value)
	}
	for _, l := range after.Links() {
		if old, ok := before.Link(l.Peer); !ok || old.Removed {
			out = append(out, "another cluster can use this one through the link "+l.Name)
		}
	}

	for _, l := range before.Links() {
		if now, ok := after.Link(l.Peer); !ok || now.Removed {
			out = append(out, "the link "+l.Name+" ends")
		}
	}
	return out
}

// difference returns what changes for one peer, or "".
func difference(before, after *identity.Authority, id peer.ID) string {
	had := before.EverMember(id) && before.IsEntitled(id)
	switch has := after.IsEntitled(id); {
	case after.IsEvicted(id) && !before.IsEvicted(id):
		return "is evicted"
	case had && !has:
		return "is no longer a member"
	case !has:
		return ""
	case !had:
		return "becomes a member, with the role " + after.Role(id).String()
	case before.Role(id) != after.Role(id):
		return "gets the role " + after.Role(id).String()
	case before.IsGuest(id) && !after.IsGuest(id):
		return "is confirmed"
	case !before.IsGuest(id) && after.IsGuest(id):
		return "is a guest again"
	}
	return ""
}

// commandFor returns the action that repeats a change.
func commandFor(a *identity.Authority, v identity.VoidChange) pinset.Action {
	name := cmp.Or(v.Evicts, v.Confirms, v.RoleOf).String()
	if id := cmp.Or(v.Evicts, v.Confirms, v.RoleOf); a.IsMember(id) {
		name = membership.Ref(a, id)
	}

	switch {
	case v.Evicts != "":
		return pinset.DoPeersEvict.With(name)
	case v.Confirms != "":
		return pinset.DoPeersConfirm.With(name)
	case v.RoleOf != "":
		return pinset.DoPeersRole.With(name, v.Role)
	case v.Closes != "":
		return pinset.DoInviteRm.With(identity.InviteID(v.Closes))
	case v.Link != nil && v.Link.Removed:
		return pinset.DoLinkRm.With(v.Link.Name)
	case v.Link != nil:
		return pinset.DoLinkInvite.With(v.Link.Name)
	}

	var rules []any
	for _, r := range changedRules(a.Policy(), *v.Policy) {
		rules = append(rules, r.Key+"="+r.Value)
	}
	return pinset.DoPolicySet.With(rules...)
}
