package rights

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	ds "github.com/ipfs/go-datastore"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/internal/storage/stored"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// preapproval is the user's advance approval of a replacement, given by making an invite for a new
// computer, or by joining as one. It is only on this peer's disk, so that nobody else can forge it.
// It holds only for what the user was told. If it is lost or ends, the user gets the question.
type preapproval struct {
	Old  peer.ID `cbor:"old"`
	Step Step    `cbor:"step"`
	New  peer.ID `cbor:"new,omitempty"` // this peer, or "" for whoever uses the invite

	Invite   peer.ID  `cbor:"invite,omitempty"` // public key
	Standing standing `cbor:"standing"`         // when the invite was made
	Seen     int64    `cbor:"seen"`             // the old computer has returned if it is seen after this time, in Unix milliseconds
	Shown    string   `cbor:"shown"`            // ReplacementPlan.belongings
}

// standing is what an invite for a new computer assumes about the old one.
type standing struct {
	Role       identity.Role `cbor:"role"`
	IsSteward  bool          `cbor:"steward"`
	IsEntitled bool          `cbor:"place"`
	Computers  int           `cbor:"computers"` // how many have had the place; it rises with each replacement
	HasSecret  bool          `cbor:"secret"`    // whether a shared secret is open
}

func standingOf(a *identity.Authority, old peer.ID) standing {
	return standing{
		Role: a.Role(old), IsSteward: old == a.Steward(), IsEntitled: a.IsEntitled(old),
		Computers: len(membership.Computers(a, old)), HasSecret: a.HasOpenSecret(),
	}
}

// invite returns the zero value if the preapproval has none, or if it is not in the state.
func (p preapproval) invite(a *identity.Authority) identity.InviteState {
	for _, s := range a.Invites() {
		if s.Key == p.Invite {
			return s
		}
	}
	return identity.InviteState{}
}

// newcomer returns the peer to which the preapproval applies, or "".
func (p preapproval) newcomer(a *identity.Authority) peer.ID {
	if joined := p.invite(a).Joined; len(joined) == 1 {
		return joined[0]
	}
	return p.New
}

// covers reports whether a plan does only what the user was told, and loses nothing. A claim counts
// only where it is accepted, so its guests and links are shown there.
func (p preapproval) covers(plan ReplacementPlan) bool {
	if plan.Step != p.Step || plan.Loss != "" {
		return false
	}
	if p.Step == StepClaim {
		return !plan.closesSecret
	}
	return plan.belongings() == p.Shown
}

// preapprovals contains the open preapprovals of this peer.
type preapprovals struct {
	stored stored.Value[[]preapproval]

	mu   sync.Mutex
	open []preapproval // replaced, and never changed
}

func openPreapprovals(ctx context.Context, store ds.Datastore) (_ *preapprovals, err error) {
	ps := &preapprovals{stored: stored.CBOR[[]preapproval](store, ds.NewKey("/promises"))}
	ps.open, err = ps.stored.Load(ctx)
	return ps, err
}

func (ps *preapprovals) all() []preapproval {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	return ps.open
}

func (ps *preapprovals) has(a *identity.Authority, newcomer peer.ID) bool {
	return slices.ContainsFunc(ps.all(), func(p preapproval) bool { return p.newcomer(a) == newcomer })
}

func (ps *preapprovals) add(ctx context.Context, p preapproval) error    { return ps.replace(ctx, p, p) }
func (ps *preapprovals) remove(ctx context.Context, p preapproval) error { return ps.replace(ctx, p) }

func (ps *preapprovals) replace(ctx context.Context, old preapproval, by ...preapproval) error {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	open := slices.DeleteFunc(slices.Clone(ps.open), func(p preapproval) bool { return p == old })
	open = append(open, by...)
	if err := ps.stored.SaveAndSync(ctx, open); err != nil {
		return err
	}
	ps.open = open
	return nil
}

// ReplacementInvite contains the parameters of InviteReplacement.
type ReplacementInvite struct {
	ID       peer.ID       `path:"id"`                                    // peer ID of a current or former member
	ExpireIn time.Duration `query:"expire-in" default:"168h" zero:"true"` // how long the invite works, such as 720h, or 0s for ever
	Kubo     bool          `query:"kubo"`                                 // as for POST /cluster/invite
}

func (r *Replacer) planInvite(ctx context.Context, a *identity.Authority, old peer.ID) (ReplacementPlan, error) {
	if !a.EverMember(old) {
		return ReplacementPlan{}, pinset.NotFound("%s was never a member", old).WithHint("%s", pinset.DoPeers)
	}
	if err := r.inviter.checkRoom(); err != nil {
		return ReplacementPlan{}, err
	}
	if err := r.inviter.checkInviter(identity.RoleDefault); err != nil {
		return ReplacementPlan{}, r.members.LeadToClaim(err)
	}

	step := r.computers.endOfOld(a, old)
	if old == a.Steward() && old != r.self {
		if step == StepDrain {
			return ReplacementPlan{}, pinset.Errorf(pinset.KindConflict, "the old computer of %s is online, and appoints the admins", membership.LastName(a, old)).
				WithHint("make the invite on that computer. If it was stolen, see %s", theftGuide)
		}
		step = StepAccept
	}

	p, err := r.describe(ctx, a, old, "", step)
	p.Question = "Whoever uses this invite becomes " + p.Name + ". Have you heard from " + p.Name + " in person that they have a new computer?"
	if old == r.self {
		p.Question = "Whoever uses this invite replaces this computer. Do you have a new one?"
	}

	switch {
	case step == StepAccept && len(a.Members())+len(a.Absentees()) > 2:
		p.Effects = append(p.Effects, "each of the other members must then say yes, too")
	case step != StepAccept && !r.computers.mayEvict(a, old):
		p.Effects = append(p.Effects, "all that happens only when "+r.computers.whoMayEvict(a, old)+" has said yes")
	}
	for _, id := range a.EverMembers() { // anybody can take the name of a former member
		if membership.LastName(a, id) == p.Name && a.Original(id) != a.Original(old) {
			p.Effects = append(p.Effects, "take care: another member has had this name. If you mean that one, it is "+id.String())
		}
	}
	if a.IsEntitled(old) && old != r.self {
		p.Effects = append(p.Effects, "if the old computer was stolen, lock the thief out first, or what they have done stays: see "+theftGuide)
	}
	return p, err
}

var theftGuide = pinset.Document("guide/computer-has-died.md#if-a-key-was-stolen")

// termsFor returns the options of an invite that gives no more than the role of the old computer.
func termsFor(a *identity.Authority, old peer.ID) InviteOptions {
	o := InviteOptions{Uses: 1, Note: "new computer of " + membership.LastName(a, old)}
	if a.Role(old) < defaultRole(a) {
		o.Role = a.Role(old).String()
	}
	return o
}

// InviteReplacement creates an invite for the new computer of a current or former member. It works once,
// and is this peer's yes. Errors are those of Inviter.Invite, and KindConflict for a steward that is online.
func (r *Replacer) InviteReplacement(ctx context.Context, q ReplacementInvite) (pinset.Invite, error) {
	a := r.state.Authority()
	plan, err := r.planInvite(ctx, a, q.ID)
	if err != nil {
		return pinset.Invite{}, err
	}
	key, err := identity.NewKey()
	if err != nil {
		return pinset.Invite{}, err
	}

	seen := max(r.clock.Now().UnixMilli(), r.members.LastSeen(q.ID).UnixMilli()) // its clock may have been ahead
	o := termsFor(a, q.ID)
	o.ExpireIn = q.ExpireIn
	o.Kubo = q.Kubo
	invite, err := r.inviter.inviteAs(ctx, key, q.ID, o, true)
	if err != nil {
		return pinset.Invite{}, err
	}

	err = r.preapprovals.add(ctx, preapproval{Old: q.ID, Step: plan.Step, Invite: key.ID(), Standing: standingOf(a, q.ID), Seen: seen, Shown: plan.belongings()})
	return invite, pinset.Wrap(pinset.KindUnavailable, err, "store your yes")
}

const (
	// listenTime is how long a peer listens for the old computer after a start, before it acts on a preapproval.
	listenTime = 10 * time.Second
	// preapprovalInterval is how often it then looks whether it can. Claims come with heartbeats, which wake nobody.
	preapprovalInterval = time.Second
)

// Run acts on the preapprovals of this peer, and closes the invites of those that no longer hold, until ctx ends.
func (r *Replacer) Run(ctx context.Context) error {
	loop := wait.Loop{Wake: r.looked, Report: func(_ context.Context, err error) {
		if err != nil {
			r.log.Debug("cannot replace a member, will retry", "err", err)
		}
	}}
	return loop.Run(ctx, func(ctx context.Context) (idle time.Duration, failed error) {
		idle = wait.UntilWoken
		if !r.members.IsMember(r.self) || r.members.IsEvicted() || r.state.SigningPaused() != nil {
			return idle, nil
		}

		for _, p := range r.preapprovals.all() {
			isOver, err := r.keep(ctx, p)
			if isOver && err == nil {
				err = r.preapprovals.remove(ctx, p)
			} else if err == nil && r.members.IsMember(p.newcomer(r.state.Authority())) {
				idle = preapprovalInterval
			}
			failed = errors.Join(failed, err)
		}
		return idle, failed
	})
}

// keep carries out a preapproved replacement once the new computer has joined. isOver is true if the
// preapproval can be deleted, because it was acted on or no longer holds.
func (r *Replacer) keep(ctx context.Context, p preapproval) (isOver bool, err error) {
	a := r.state.Authority()
	if !r.holds(a, p) {
		if s := p.invite(a); s.Key != "" && !s.Removed && len(s.Joined) <= 1 { // invite-overused reports the others
			return true, r.commit(ctx, identity.CloseInvite(p.Invite))
		}
		return true, nil
	}

	by := p.newcomer(a)
	if !a.IsMember(by) || len(r.members.Answering()) == 0 || r.clock.Monotonic().Sub(r.members.AwakeSince()) < listenTime {
		return false, nil
	}
	if step, _ := r.computers.stepFor(a, p.Old, by); step != p.Step {
		// A claim that this peer waits to accept may still come. Any other change of the step ends the preapproval.
		return p.Step != StepAccept, nil
	}

	// The others may know of a demotion. If so, the next round sees it.
	r.catchUp(ctx)
	if a != r.state.Authority() {
		return false, nil
	}

	plan, err := r.planYes(ctx, a, p.Old, by, true)
	if err == nil && p.covers(plan) {
		err = r.carryOut(ctx, plan, by)
	}
	if err != nil && ctx.Err() == nil {
		r.log.Warn("cannot say yes to a new computer, so you will be asked", "peer", by, "err", err)
	}
	return true, ctx.Err()
}

// holds reports whether the assumptions of a preapproval are still true, for example that the old
// computer has not returned.
func (r *Replacer) holds(a *identity.Authority, p preapproval) bool {
	if p.New == r.self {
		return p.Old == a.Steward() && !r.isRunning(p.Old) && !r.members.HasHeardOf(p.Old, r.self)
	}

	s := p.invite(a)
	hasExpired := !s.Expire.IsZero() && !r.clock.Now().Before(s.Expire)
	isUsable := s.Maker == r.self && !s.Closed && !hasExpired
	wasOffline := p.Step != StepDrain && p.Standing.IsEntitled
	wasSeen := r.isRunning(p.Old) || r.members.LastSeen(p.Old).UnixMilli() > p.Seen
	hasReturned := wasOffline && (wasSeen || r.members.HasHeardOf(p.Old, p.newcomer(a)))
	return isUsable && len(s.Joined) <= 1 && !hasReturned && standingOf(a, p.Old) == p.Standing
}
