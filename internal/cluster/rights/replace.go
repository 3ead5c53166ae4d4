package rights

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/pinset"
)

// The endpoints of Replacer.
var (
	ListNewComputers = api.Endpoint[api.None, []NewComputer]{Method: "GET", Path: "/new-computers", Scope: pinset.ScopeRead, BeforePinset: true,
		Doc: "List the members that ask for the place of another one."}
	PlanReplacement = api.Endpoint[ReplacementQuery, ReplacementPlan]{Method: "GET", Path: "/replacement", Scope: pinset.ScopeAdmin, BeforePinset: true,
		Doc: "Show what replacing a member would do. Without a new member, show what an invite for its new computer would do."}
	Replace = api.Endpoint[Replacement, ReplacementPlan]{Method: "POST", Path: "/peers/{id}/replace", Scope: pinset.ScopeAdmin, BeforePinset: true,
		Doc: "Give the place of this member to its new computer, and evict or drain the old one. A member that has another name, and has not asked for the place, gets only the copies."}
	InviteReplacement = api.Endpoint[ReplacementInvite, pinset.Invite]{Method: "POST", Path: "/peers/{id}/invite", Scope: pinset.ScopeAdmin, BeforePinset: true,
		Doc: "Create an invite for the new computer of this member. It is this computer's yes to whoever uses it. Its text is secret."}
)

// ReplacementQuery contains the parameters of PlanReplacement.
type ReplacementQuery struct {
	Of string  `query:"of" required:"true"` // name or peer ID of a current or former member
	By peer.ID `query:"by"`                 // peer ID of the new member
}

// Replacement contains the parameters of Replace.
type Replacement struct {
	ID    peer.ID `path:"id"`                  // peer ID of a current or former member
	By    peer.ID `query:"by" required:"true"` // peer ID of the new member
	Step  Step    `query:"step"`               // the step of the plan that the user has seen; any other one is refused
	Force bool    `query:"force"`              // evict the old computer even if it has the only copy of an item
}

// Step is what a yes does on this peer. Each stands for commands that exist without it, and passes their checks.
type Step string

const (
	StepMove    Step = "move"    // give only the data to the new member
	StepConfirm Step = "confirm" // also give it the role; the old key is not entitled anyway
	StepEvict   Step = "evict"   // also evict the old key
	StepRemove  Step = "remove"  // remove the old member as absent instead, which leaves a shared secret open
	StepDrain   Step = "drain"   // drain the old computer first, because it is online; see retire.go
	StepClaim   Step = "claim"   // on the new computer of the steward: claim that role, and evict the old key
	StepAccept  Step = "accept"  // on all other computers: accept that claim
)

// ReplacementPlan says what a yes does.
type ReplacementPlan struct {
	Old      peer.ID  `json:"old"`
	Name     string   `json:"name"`           // name of the old member
	Step     Step     `json:"step"`           // move, confirm, evict, remove, drain, claim or accept
	Question string   `json:"question"`       // what to ask the user first
	Effects  []string `json:"effects"`        // one sentence for each
	Loss     string   `json:"loss,omitempty"` // names the items of which the old computer has the only copy

	closesSecret   bool
	links          []pinset.Op
	guests, rivals []peer.ID // the guests of the old member that stay, and those that lose their entitlement
}

// NeedsForce reports whether Replace refuses the plan without Replacement.Force, as an eviction would.
func (p ReplacementPlan) NeedsForce() bool { return p.Loss != "" && p.Step == StepEvict }

// belongings returns a hash of the guests and the share links about which the plan decides.
func (p ReplacementPlan) belongings() string {
	h := sha256.New()
	fmt.Fprintln(h, slices.Sorted(slices.Values(p.guests)), slices.Sorted(slices.Values(p.rivals)))
	for _, op := range p.links {
		fmt.Fprintf(h, "%q %q\n", op.Key, op.Value)
	}
	return hex.EncodeToString(h.Sum(nil))
}

// ReplacerConfig contains what a Replacer needs from the components that are built after this package.
type ReplacerConfig struct {
	// Links returns the names of a member's share links, and the changes that sign them as this peer.
	Links func(ctx context.Context, maker peer.ID) ([]string, []pinset.Op, error)
	// PreviewLeave says which of this peer's copies the cluster still needs.
	PreviewLeave func(context.Context) (pinset.LeaveResult, error)

	Replaces peer.ID // the member whose place this peer asks for, if it is joining
}

// Replacer gives the place of a member to its new computer. It is safe for concurrent use.
type Replacer struct {
	thisPeer
	cfg          ReplacerConfig
	preapprovals *preapprovals
	retirements  *retirements
	looked       <-chan struct{} // see Duties

	arrivals    *arrivals
	changer     *changer
	seed        *KeySeed
	drainer     *Drainer
	inviter     *Inviter
	stewardship *Stewardship
	roles       *Roles
	computers   *NewComputers
}

// NewReplacer reads what this peer has agreed to in advance. Call Run and Retire to act on that.
func NewReplacer(ctx context.Context, jobs *Rights, cfg ReplacerConfig) (*Replacer, error) {
	this := jobs.changer.thisPeer
	preapprovals, err := openPreapprovals(ctx, jobs.store)
	if err == nil && cfg.Replaces != "" {
		err = preapprovals.add(ctx, preapproval{Old: cfg.Replaces, New: this.self, Step: StepClaim})
	}
	retirements, loadErr := openRetirements(ctx, jobs.store)

	r := &Replacer{
		thisPeer: this, cfg: cfg, preapprovals: preapprovals, retirements: retirements, looked: jobs.Duties.looked,
		arrivals: jobs.changer.arrivals, changer: jobs.changer, seed: jobs.KeySeed, drainer: jobs.Drainer, inviter: jobs.Inviter,
		stewardship: jobs.Stewardship, roles: jobs.Roles, computers: jobs.NewComputers,
	}
	this.members.Mux().Handle(drainedRequest, r.answerDrained)
	this.members.Mux().Handle(retireRequest, r.answerRetire)
	return r, storeError(cmp.Or(err, loadErr))
}

// ReplacerRoutes returns the endpoints of a Replacer with their handlers.
func ReplacerRoutes(r interface {
	NewComputers(context.Context) ([]NewComputer, error)
	PlanReplacement(context.Context, ReplacementQuery) (ReplacementPlan, error)
	Replace(context.Context, Replacement) (ReplacementPlan, error)
	InviteReplacement(context.Context, ReplacementInvite) (pinset.Invite, error)
}) []api.Route {
	return []api.Route{
		api.Answer(ListNewComputers, r.NewComputers),
		api.Handle(PlanReplacement, r.PlanReplacement),
		api.Handle(Replace, r.Replace),
		api.Handle(InviteReplacement, r.InviteReplacement),
	}
}

// PlanReplacement returns what Replace would do, or without ReplacementQuery.By, InviteReplacement.
func (r *Replacer) PlanReplacement(ctx context.Context, q ReplacementQuery) (ReplacementPlan, error) {
	a := r.state.Authority()
	old, err := membership.FindLast(a, q.Of)
	if err != nil {
		return ReplacementPlan{}, err
	}
	if q.By == "" {
		return r.planInvite(ctx, a, old)
	}
	return r.planYes(ctx, a, old, q.By, isSamePerson(a, old, q.By))
}

func (r *Replacer) planYes(ctx context.Context, a *identity.Authority, old, by peer.ID, withRole bool) (ReplacementPlan, error) {
	switch {
	case old == by:
		return ReplacementPlan{}, pinset.Invalid("cannot replace %s with itself", r.members.NameOf(old))
	case !a.EverMember(old):
		return ReplacementPlan{}, pinset.NotFound("%s was never a member", old).WithHint("%s", pinset.DoPeers)
	case a.IsMember(by) && !withRole && a.Role(by) == identity.RoleObserver:
		return ReplacementPlan{}, pinset.Invalid("%s may only read, and so keeps no copies", r.members.NameOf(by)).WithHint("choose another member")
	case !a.IsMember(by) || !withRole:
		effect := r.members.NameOf(by) + " gets the copies of " + r.members.NameOf(old) + ", but not the role"
		return ReplacementPlan{Old: old, Name: membership.LastName(a, old), Step: StepMove, Effects: []string{effect}}, r.members.CheckAdmin(by)
	}

	step, err := r.computers.stepFor(a, old, by)
	if err != nil {
		return ReplacementPlan{}, err
	}
	p, err := r.describe(ctx, a, old, by, step)

	p.Question = fmt.Sprintf("%s has a new computer, invited by %s. Have you heard this from %[1]s in person?", p.Name, r.members.NameOf(a.InvitedBy(by)))
	if by == r.self {
		p.Question = "Does this computer replace the old one of " + p.Name + "?"
	}
	if name := membership.LastName(a, by); name != p.Name {
		p.Effects = append(p.Effects, "the new computer is called "+name)
	}
	if step != StepDrain && (r.isRunning(old) || r.members.HasHeardOf(old, by)) {
		p.Effects = append(p.Effects, "take care: the old computer has been online since the new one joined")
	}
	if step == StepAccept {
		p.Effects = append(p.Effects, r.otherEffectsOfClaim(a, old, by)...)
	}
	return p, err
}

// describe returns the plan of a step, without its question. by is "" if the new computer has not joined yet.
func (r *Replacer) describe(ctx context.Context, a *identity.Authority, old, by peer.ID, step Step) (ReplacementPlan, error) {
	p := ReplacementPlan{Old: old, Name: membership.LastName(a, old), Step: step}
	say := func(format string, args ...any) { p.Effects = append(p.Effects, fmt.Sprintf(format, args...)) }

	say("the new computer gets the place of %s, with the role %s", p.Name, a.Role(old))
	if by != "" && a.Original(by) != a.Original(old) && membership.LastName(a, by) == p.Name {
		say("%s has only the same name as %s, and can be another person", membership.Ref(a, by), membership.Ref(a, old))
	}
	if old == a.Steward() {
		say("it then appoints the admins, and could remove anybody")
	}

	links, ops, err := r.cfg.Links(ctx, old)
	if err != nil {
		return p, err
	}
	if len(links) > 0 {
		say("these share links go on: %s", listOf(links, len(links)))
	}
	p.links = ops
	p.Effects = append(p.Effects, r.roles.changer.keyCosts(ctx, Leaver{ID: old})...)

	keepGuests := func() (rivals []peer.ID) {
		if p.guests, rivals = guestsOf(a, old, by); len(p.guests) > 0 {
			say("those whom %s has let in stay, as full members: %s", p.Name, r.namesOf(p.guests))
		}
		return rivals
	}

	switch {
	case step == StepConfirm:
		return p, nil
	case step == StepDrain && a.HasOpenSecret():
		say("the old computer is online, so it hands over its copies, and can then leave. The shared secret stays open")
		return p, nil
	case step == StepDrain:
		say("the old computer is online, so it hands over its copies. Then it is evicted, and can never return")
		say("what is only in its trash goes with it, and so do the share links that it makes from now on")
		keepGuests()
		return p, nil
	case step == StepRemove:
		say("the old computer is removed. Its key can return with its role, and the shared secret stays open")
	default:
		say("the old computer can never return, but keeps the files that it has")
		p.rivals = keepGuests()
		if len(p.rivals) > 0 {
			say("these computers, which also ask for a member's place, are removed: %s", r.namesOf(p.rivals))
		}
		p.closesSecret = a.HasOpenSecret()
		p.Effects = append(p.Effects, r.seed.seedCosts([]Leaver{{old, p.Name}})...)
	}
	if p.closesSecret {
		say("%s", closedSecretCost)
	}

	p.Loss, _ = r.roles.LossOf(ctx, append([]peer.ID{old}, p.rivals...))
	return p, nil
}

// listOf joins the first of a total number of names.
func listOf(names []string, total int) string {
	const most = 5
	names = names[:min(len(names), most)]
	text := strings.Join(names, ", ")
	if total > len(names) {
		text += fmt.Sprintf(" and %d more", total-len(names))
	}
	return text
}

// guestsOf returns the guests that would drop out with the member old, except its new computer by.
// Those that ask to replace a member themselves are in rivals, because confirming them could grant
// that request.
func guestsOf(a *identity.Authority, old, by peer.ID) (guests, rivals []peer.ID) {
	for _, id := range a.GuestsOf(old) {
		switch {
		case id == by:
		case a.Original(id) != id || membership.LastName(a, id) == membership.LastName(a, old):
			rivals = append(rivals, id)
		default:
			guests = append(guests, id)
		}
	}
	return guests, rivals
}

// otherEffectsOfClaim says what accepting a new computer as the steward changes besides that.
func (r *Replacer) otherEffectsOfClaim(a *identity.Authority, old, by peer.ID) []string {
	claim, _ := r.stewardship.claimOf(by)
	after, hasArrived := r.state.IfAccepted(claim.line)
	if !hasArrived {
		return []string{"its changes have not arrived yet, so pinfold cannot say what else it has decided"}
	}
	guests, _ := guestsOf(a, old, by)
	return differences(a, after, append(guests, old, by)...)
}

// Replace says yes to a new computer, and returns what it has done. A member that has neither asked
// for the place nor has the name gets only the copies. The error has KindForbidden if this peer has no say,
// KindRefused if the plan needs force, and KindConflict if its step is not the expected one.
func (r *Replacer) Replace(ctx context.Context, q Replacement) (ReplacementPlan, error) {
	a := r.state.Authority()
	p, err := r.planYes(ctx, a, q.ID, q.By, isSamePerson(a, q.ID, q.By))
	switch {
	case err != nil:
		return p, err
	case q.Step != "" && q.Step != p.Step:
		return p, pinset.Errorf(pinset.KindConflict, "nothing was replaced, because the members have changed since you were asked").WithHint("try again")
	case p.NeedsForce() && !q.Force:
		return p, pinset.Errorf(pinset.KindRefused, "nothing has changed, because %s", p.Loss).
			WithHint("if the old computer still works, start it, and try again")
	}
	return p, r.carryOut(ctx, p, q.By)
}

// carryOut takes the step of a plan. After an error, the request stays open, and a yes can be repeated.
func (r *Replacer) carryOut(ctx context.Context, p ReplacementPlan, by peer.ID) error {
	a := r.state.Authority()
	if p.Step == StepAccept {
		_, err := r.stewardship.accept(ctx, Change{Member: by})
		return err
	}

	if original := a.Original(p.Old); a.Original(by) != original {
		if err := r.drainer.changeMember(ctx, by, recordChange{Command: "replace", Peer: original}); err != nil {
			return err
		}
	}

	// If the new computer of an earlier replacement is replaced in turn, that replacement is not called off.
	var retiring []peer.ID
	if p.Step != StepMove {
		retiring = slices.DeleteFunc(r.retirements.waitingFor(p.Old), func(old peer.ID) bool { return old == by })
	}
	if p.Step == StepDrain {
		retiring = append(retiring, p.Old)
	}

	// The links end with the old key, so they come first, unless only its claim lets this peer write.
	steps := []func() error{
		func() error { return r.signLinks(ctx, p) },
		func() error { return r.changeRights(ctx, p, by) },
	}
	if !a.CanWrite(r.self) {
		slices.Reverse(steps)
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}

	for _, old := range retiring {
		if err := r.retirements.add(ctx, retirement{Old: old, New: by}); err != nil {
			return pinset.Wrap(pinset.KindUnavailable, err, "store your yes")
		}
	}
	if p.Step != StepDrain && (p.Step != StepMove || !r.isRunning(p.Old)) {
		return nil
	}
	if err := r.drainer.Drain(ctx, p.Old); err != nil {
		return pinset.Errorf(pinset.KindOf(err), "%s now gets the items of %s, but the old member does not hand over their data yet: %w", r.members.NameOf(by), r.members.NameOf(p.Old), err).
			WithHint("try again: %s", pinset.DoDrain.With(r.members.NameOf(p.Old)))
	}
	return nil
}

func (r *Replacer) signLinks(ctx context.Context, p ReplacementPlan) error {
	const perBlock = 100
	for ops := range slices.Chunk(p.links, perBlock) {
		if _, err := r.state.Commit(ctx, ops...); err != nil {
			return pinset.Wrap(pinset.KindOf(err), err, "keep the share links")
		}
	}
	return nil
}

// changeRights writes all rights of a step in one block, so that no member sees half of it.
func (r *Replacer) changeRights(ctx context.Context, p ReplacementPlan, by peer.ID) (err error) {
	c := Change{Guests: DropGuests} // only those that the plan names are kept
	if p.Step == StepClaim {
		r.catchUp(ctx)
		c.Revive = true // the user's own changes
	}

	_, err = r.changer.commitPlan(ctx, c, func(block *plan) error {
		if p.Step == StepMove {
			return block.confirm(r.changer, by)
		}
		if now, err := r.computers.stepFor(block.now, p.Old, by); now != p.Step {
			return cmp.Or[error](err, pinset.Errorf(pinset.KindConflict, "the members have just changed").WithHint("try again"))
		}

		for _, id := range p.guests {
			block.elems = append(block.elems, block.now.Confirm(id))
		}
		if p.Step == StepClaim {
			return block.claim(r.changer, "")
		}
		return block.replace(r.changer, p.Old, by, p.Step)
	})
	return err
}

// replace confirms a member with the present role of another one, and ends that one's membership.
func (p *plan) replace(ch *changer, old, by peer.ID, step Step) error {
	a := p.now
	if err := ch.members.CheckAdmin(by); err != nil {
		return err
	}
	p.elems = append(p.elems, a.ConfirmLike(by, old)...)

	switch {
	case step == StepEvict:
		p.elems = append(p.elems, identity.Eviction(old, ch.self))
		p.newKey = true
	case step == StepRemove && a.IsMember(old):
		absence, err := a.LastingAbsence(old, ch.self)
		if err != nil {
			return pinset.Wrap(pinset.KindConflict, err, "remove the old member")
		}
		p.elems = append(p.elems, absence)
	}

	switch {
	case !a.IsAdmin(old):
		return nil
	case old == a.Steward():
		return p.handOver(ch, by)
	}

	admins := append(a.AllAdmins(), by)
	if step == StepEvict {
		admins = slices.DeleteFunc(admins, func(id peer.ID) bool { return id == old })
		p.elems = append(p.elems, identity.Confirmation(old, identity.RoleWriter))
	}
	p.promoted = by
	return p.setAdmins(ch, admins, a.NextSteward())
}
