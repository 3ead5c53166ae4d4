package identity_test

import (
	"slices"
	"testing"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/identity/identitytest"
)

func TestLevelNeverFalls(t *testing.T) {
	c := identitytest.New(t, 3)
	steward, admin, heir := c.ID(0), c.ID(1), c.ID(2)
	old := c.Authority(3)
	promoted := old.After(steward, identitytest.RoleChange(t, old, admin, identity.RoleAdmin)...)
	raised := promoted.After(admin, identity.LevelChange(identity.ConvergeLevel))
	claim := func(known *identity.Authority) *identity.Authority {
		return raised.After(heir, must1(known.NewCharter(must1(known.NextTerm(c.Keys[2])), nil, "")))
	}

	undone := raised.Without(func(id identity.EntryID, _ peer.ID) bool { return !slices.Contains(old.Grants(), id) })
	if got := claim(undone).Level(); got != identity.ConvergeLevel {
		t.Errorf("after a claim that undoes the raise and its author's role, the level is %d", got)
	}

	missed := claim(old)
	due := identity.LevelChange(missed.DueLevel())
	if err := missed.Check(heir, []identity.Element{due}); err != nil {
		t.Fatalf("a claimer who has missed the raise cannot repeat it: %v", err)
	}
	if a := missed.After(heir, due); a.Level() != identity.ConvergeLevel || a.DueLevel() != 0 {
		t.Errorf("then the level is %d, and %d is due", a.Level(), a.DueLevel())
	}
}
