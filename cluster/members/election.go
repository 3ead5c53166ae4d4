package members

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/cluster/internal/membership"
	"github.com/pinfold/pinfold/httpapi/api"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// The endpoints with which the writers appoint a new admin.
var (
	GetElection = api.Endpoint[api.None, Election]{Method: "GET", Path: "/election", Scope: pinset.ScopeRead,
		Doc: "Show whether the writers can appoint a new admin, and how they have voted."}
	Vote = api.Endpoint[ByID, Election]{Method: "POST", Path: "/peers/{id}/vote", Scope: pinset.ScopeAdmin,
		Doc: "Vote for a member as the new admin. This peer must be a writer that has seen no admin for the policy's time `absent`."}
)

// Election is the state of the vote for a new admin, as this peer sees it.
type Election struct {
	Open       bool        `json:"open"`               // true if this peer has seen no admin for long enough
	MayVote    bool        `json:"may_vote"`           // true if this peer is a writer, and is not draining
	Admins     []peer.ID   `json:"admins"`             // members that have the role admin
	LastSeen   time.Time   `json:"last_seen,omitzero"` // when this peer last heard from one of them
	Writers    int         `json:"writers"`            // number of members that may vote
	Online     int         `json:"online"`             // how many of them are online
	Needed     int         `json:"needed"`             // number of votes that appoint an admin
	Candidates []Candidate `json:"candidates"`         // members that have votes; the one with the most comes first
}

// Candidate is a member for which writers have voted.
type Candidate struct {
	ID     peer.ID  `json:"id"`
	Name   string   `json:"name"`
	Voters []string `json:"voters"` // names of the writers
	Mine   bool     `json:"mine"`   // true if this peer is one of them
}

// adminTimeout returns how long the admins must be away before the writers can vote. A policy
// that never removes absent members must not keep the group from getting an admin.
func adminTimeout(a *identity.Authority) time.Duration {
	return cmp.Or(a.Policy().Absent, identity.DefaultPolicy().Absent)
}

// adminsAreGone reports whether this peer has seen no admin for adminTimeout.
//
// The offline times of presence stand still while this peer is alone, as the survivor of two
// members is. So the time since an admin's last message also counts, once this peer has looked
// for the admin for a while.
func adminsAreGone(ms *Members, a *identity.Authority) bool {
	if !a.IsMember(ms.self) || ms.IsEvicted() {
		return false
	}
	limit, awake, offline := adminTimeout(a), ms.presence.awakeSince(), ms.Offline()
	hasLooked := ms.Now().Sub(awake) >= min(limit, ms.cfg.Outage)
	for _, id := range a.Admins() {
		silent := ms.Now().Sub(cmp.Or(ms.LastSeen(id), awake))
		if !slices.Contains(offline, id) || ms.presence.of(id).offline < limit && (!hasLooked || silent < limit) {
			return false
		}
	}
	return true
}

// Election returns the state of the vote for a new admin.
func (ms *Members) Election(context.Context) (Election, error) { return electionOf(ms), nil }

func electionOf(ms *Members) Election {
	a, offline := ms.state.Authority(), ms.Offline()
	t := a.Tally()
	e := Election{Open: adminsAreGone(ms, a), MayVote: a.MayVote(ms.self), Admins: a.Admins(), Writers: len(t.Voters), Needed: t.Needed()}
	for _, id := range e.Admins {
		if at := ms.LastSeen(id); at.After(e.LastSeen) {
			e.LastSeen = at
		}
	}
	for _, id := range t.Voters {
		if !slices.Contains(offline, id) {
			e.Online++
		}
	}
	for id, voters := range t.Votes {
		c := Candidate{ID: id, Name: membership.Ref(a, id), Mine: slices.Contains(voters, ms.self)}
		for _, voter := range voters {
			c.Voters = append(c.Voters, membership.Ref(a, voter))
		}
		slices.Sort(c.Voters)
		e.Candidates = append(e.Candidates, c)
	}
	slices.SortFunc(e.Candidates, func(x, y Candidate) int {
		return cmp.Or(len(y.Voters)-len(x.Voters), cmp.Compare(x.Name, y.Name))
	})
	return e
}

// Vote votes for a member as the new admin, in place of an earlier vote. The vote that completes
// the majority appoints the member. The error has KindForbidden if this peer has no vote, and
// KindConflict if it has seen an admin lately.
func (ms *Members) Vote(ctx context.Context, candidate peer.ID) (Election, error) {
	a := ms.state.Authority()
	if err := checkVote(ms, a, candidate); err != nil {
		return Election{}, err
	}
	e, err := a.Ballot(candidate, ms.self)
	if err != nil {
		return Election{}, pinset.Wrap(pinset.KindConflict, err, "vote")
	}
	if _, err := ms.state.Commit(ctx, pinset.Op{Key: e.Key, Value: e.Value}); err != nil {
		return Election{}, err
	}
	err = followElection(ctx, ms)
	return electionOf(ms), err
}

func checkVote(ms *Members, a *identity.Authority, candidate peer.ID) error {
	if err := ms.CheckWriter(); err != nil {
		return err
	}
	switch {
	case !a.IsMember(candidate):
		return pinset.NotFound("%s is not a member", candidate).WithHint("pinfold peers")
	case a.Role(ms.self) == identity.RoleAdmin:
		return pinset.Errorf(pinset.KindConflict, "this peer is an admin, so no vote is needed").
			WithHint("pinfold role %s admin", ms.NameOf(candidate))
	case !adminsAreGone(ms, a):
		return pinset.Errorf(pinset.KindConflict, "the writers can vote only when no admin has been seen for %s", pinset.FormatDuration(adminTimeout(a))).
			WithHint("ask an admin (%s) to run: pinfold role %s admin", membership.Names(a, a.Admins()), ms.NameOf(candidate))
	case a.Role(candidate) == identity.RoleAdmin:
		return pinset.Invalid("%s is an admin already, but is offline", ms.NameOf(candidate)).WithHint("vote for another member. To see all members: pinfold peers")
	case !a.MayVote(ms.self):
		return pinset.Errorf(pinset.KindForbidden, "this peer is draining, and has no vote").WithHint("pinfold undrain")
	}
	return nil
}

// followElection appoints the winner of the vote. A majority can also come about without a new
// vote, when ballots meet after a split or a dead writer is removed. On an admin's peer,
// followElection cancels the votes, with a higher incarnation in the member record.
func followElection(ctx context.Context, ms *Members) error {
	a := ms.state.Authority()
	t := a.Tally()
	if len(t.Votes) > 0 && a.IsMember(ms.self) && a.Role(ms.self) == identity.RoleAdmin {
		return ms.cfg.Record.change(ctx, func(r *identity.Record) error { r.Incarnation++; return nil })
	}
	winner := t.Winner()
	if winner == "" || !a.MayVote(ms.self) || !adminsAreGone(ms, a) {
		return nil
	}
	value, err := identity.RoleAdmin.Encode()
	if err != nil {
		return err
	}
	if _, err := ms.state.Commit(ctx, pinset.Op{Key: identity.RoleKey(winner), Value: value}); err != nil {
		return err
	}
	ms.cfg.Log.Info("the writers have appointed a new admin", "peer", winner, "votes", len(t.Votes[winner]), "writers", len(t.Voters))
	return nil
}

// Advice says what the user can do while the vote is open.
func (e Election) Advice() string {
	const startAgain = "`pinfold state export FILE` saves the pins for a new cluster"
	switch {
	case e.Writers == 0:
		return "no writer is left who could appoint one. If no admin or writer comes back, " + startAgain
	case e.Online < e.Needed:
		return fmt.Sprintf("a new admin needs the votes of %d of the %d writers, and too few are online. Each votes with `pinfold vote NAME`. "+
			"If the others are gone for good, invite new writers. Or %s", e.Needed, e.Writers, startAgain)
	case !e.MayVote:
		return "ask the writers to appoint a new admin. Each of them runs: pinfold vote NAME"
	case slices.ContainsFunc(e.Candidates, func(c Candidate) bool { return c.Mine }):
		return "you have voted. Ask the other writers to run: pinfold vote " + e.Candidates[0].Name
	}
	return "vote for a new admin, who can also be you: pinfold vote NAME"
}

func checkAdmins(ms *Members) []health.Finding {
	if !adminsAreGone(ms, ms.state.Authority()) {
		return nil
	}
	e := electionOf(ms)
	f := health.Finding{Code: "no-admin", Severity: health.Warning, Since: e.LastSeen, Title: "no admin has been seen for a long time", Advice: e.Advice()}
	var votes []string
	for _, c := range e.Candidates {
		votes = append(votes, fmt.Sprintf("%s has %d of the %d votes needed", c.Name, len(c.Voters), e.Needed))
	}
	f.Detail = cmp.Or(strings.Join(votes, "; "), "without an admin, nobody can change roles or the policy, or evict a member")
	return []health.Finding{f}
}

// checkElected tells an admin that the writers have appointed another one. Nobody can check
// their claim that the admins were absent, except these admins.
func checkElected(ms *Members) (out []health.Finding) {
	a := ms.state.Authority()
	if !a.IsMember(ms.self) || a.Role(ms.self) != identity.RoleAdmin {
		return nil
	}
	for _, id := range a.ElectedWithout(ms.self) {
		name := membership.Ref(a, id)
		out = append(out, health.Finding{
			Code: "admin-elected", Severity: health.Warning,
			Title:  "the writers have made " + name + " an admin",
			Detail: "they may do that only after they have seen no admin for " + pinset.FormatDuration(adminTimeout(a)),
			Advice: fmt.Sprintf("if you agree: pinfold role %s admin. If an admin was online at that time, somebody has cheated: pinfold evict %[1]s", name),
		})
	}
	return out
}

// leadToVote replaces the hint of a refusal for lack of rights if there is no admin to ask.
func leadToVote(ms *Members, err error) error {
	if err == nil || pinset.KindOf(err) != pinset.KindForbidden || !adminsAreGone(ms, ms.state.Authority()) {
		return err
	}
	return pinset.Errorf(pinset.KindForbidden, "%v", err).WithHint("no admin has been seen for a long time; %s", electionOf(ms).Advice())
}
