//go:build secondtier

package web_test

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

func (a *archive) hasMade(t *testing.T, want rights.Change) {
	t.Helper()
	a.mu.Lock()
	defer a.mu.Unlock()
	if !reflect.DeepEqual(a.made, want) {
		t.Errorf("the last change is %+v, want %+v", a.made, want)
	}
}

func TestAdminDecidesAboutGuests(t *testing.T) {
	a := harbourStreet()
	a.members[0].Steward = true
	a.members[1].Role = "writer"
	a.members[3].Guest = true
	a.members[3].InvitedBy = a.members[2].ID
	a.findings = []health.Finding{{Code: "guests-wait", Severity: health.Info}}
	b := open(t, a, "/", desktop)
	b.sees("attic has invited them")
	b.press("Confirm")
	b.sees("now a confirmed member")
	a.hasMade(t, rights.Change{Action: rights.Confirm, Member: testPeer("yuki 雪")})

	b.press("Members")
	b.sees("Together they lend")
	if strings.Contains(eval[string](b, "document.body.textContent"), "steward") {
		t.Error("a group with one admin has to learn the word steward")
	}

	a.change(func() { a.outcome.Guests = []rights.Guest{{ID: testPeer("dora"), Name: "dora", InvitedBy: "attic"}} })
	b.press("Actions for attic")
	b.press("Change role")
	b.sees("What may attic do?")
	eval[bool](b, "document.querySelector('dialog [value=keeper]').checked = true; document.querySelector('dialog .primary').click(); true")
	b.sees("dora came with an invite from attic")
	b.views("guests-question")
	eval[bool](b, "document.querySelector('dialog [value=keep]').checked = true; document.querySelector('dialog .primary').click(); true")
	b.sees("Changed the role of attic")
	b.expectError("422")
	a.hasMade(t, rights.Change{Action: rights.GiveRole, Member: testPeer("attic"), Role: "keeper", Guests: rights.KeepGuests})
}

func TestMemberAcceptsAndClaims(t *testing.T) {
	a := harbourStreet()
	a.members[0].Role = "keeper"
	a.members[1].Steward = true
	a.findings = []health.Finding{
		{Code: "steward-claim", Severity: health.Warning},
		{Code: "steward-unconfirmed", Severity: health.Warning, Title: "attic has not confirmed that"},
	}
	a.steward = rights.Steward{ID: testPeer("bilal-nas"), Name: "bilal-nas", Claims: []rights.Claim{
		{ID: testPeer("attic"), Name: "attic", Confirmed: true, Between: []string{"cellar"}, Accepted: []string{"yuki 雪"}},
		{ID: testPeer("attic"), Name: "attic", Between: []string{"mallory"}},
	}}
	a.outcome.Changes = []string{"attic becomes the steward", "bilal-nas is evicted"}
	b := open(t, a, "/", desktop)
	b.sees("attic has not confirmed that")
	b.press("Look at the claim")
	b.sees("You would also accept these stewards before attic: cellar.")
	b.sees("Have you heard this from attic in person?")
	b.sees("bilal-nas is evicted")
	b.views("accept-steward")
	b.press("Yes, accept")
	b.sees("has a new steward")
	a.hasMade(t, rights.Change{Action: rights.AcceptSteward, Member: testPeer("attic"), Force: true})

	a.change(func() {
		a.steward.Behind = []string{"attic"}
		a.outcome.Warnings = []string{"cannot bring back the removed items"}
		a.outcome.Invite = &pinset.Invite{Text: strings.Repeat("pinfold1again", 90)}
	})
	b.press("Actions for bilal-nas")
	b.press("They are gone, or their key was stolen")
	b.sees("Become the steward in place of bilal-nas?")
	b.enter("[name=since]", "2d")
	b.press("Show what would change")
	b.sees("This would change")
	b.press("Become the steward")
	b.sees("You are the steward, but cannot bring back the removed items")
	b.sees("pinfold1again")
	b.sees("These computers have not accepted yet: attic")
	b.views("claimed")
	a.hasMade(t, rights.Change{Action: rights.ClaimSteward, Since: 48 * time.Hour, Revive: true, Force: true})
}

func TestStewardHandsOverAndMemberJoinsAgain(t *testing.T) {
	a := harbourStreet()
	a.members[0].Steward, a.steward.ID = true, a.members[0].ID
	b := open(t, a, "/web/members", desktop)
	b.sees("steward")
	b.press("Actions for attic")
	b.press("Hand over to them")
	b.sees("Hand over to attic?")
	b.press("Hand over")
	b.sees("has a new steward")
	a.hasMade(t, rights.Change{Action: rights.GiveSteward, Member: testPeer("attic")})

	b = open(t, a, "/web/members?steward=again", desktop)
	b.enter("[name=again]", "pinfold1abc")
	b.press("Join again")
	b.sees("fetches the cluster’s list anew")
}
