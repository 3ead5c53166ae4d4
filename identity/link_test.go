package identity_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/identity/identitytest"
	"github.com/pinfold/pinfold/internal/text/cbor"
)

// link returns the change that creates a link for peer 5, also with an invalid scope.
func link(t testing.TB, scope string) identity.Element {
	raw, err := cbor.Marshal(identity.Link{Name: "south", Quota: 1000, Scope: scope})
	return identity.Element{Key: identity.LinkKey(identitytest.Key(t, 5).ID()), Value: must1(raw, err)}
}

func TestRemovedLinkStaysRemoved(t *testing.T) {
	c := identitytest.New(t, 2)
	created := link(t, identity.LinkPin)
	a := c.Authority(2).With(identity.Entry{Author: c.ID(0), Priority: 5, Key: created.Key, Value: created.Value})
	links := a.Links()
	if len(links) != 1 || links[0].Name != "south" || links[0].Quota != 1000 {
		t.Fatalf("links: %+v", links)
	}

	removed := links[0]
	removed.Removed = true
	value, err := removed.Encode()
	b := a.With(identity.Entry{Author: c.ID(0), Priority: 6, Key: created.Key, Value: must(t, value, err)})
	b = b.With(identity.Entry{Author: c.ID(0), Priority: 5, Key: created.Key, Value: created.Value})
	if l, ok := b.Link(removed.Peer); !ok || !l.Removed || len(b.Links()) != 0 {
		t.Errorf("after the removal: %+v, %v, %d links", l, ok, len(b.Links()))
	}
	if len(a.Links()) != 1 {
		t.Error("the removal has changed another Authority")
	}
}

func TestLinkInvite(t *testing.T) {
	c := identitytest.New(t, 2)
	want := identity.LinkInvite{Cluster: c.Founding.ID(), Name: "north", Key: c.Keys[1], Peers: testInvite(t).Peers}
	text := want.String()
	got, err := identity.ParseLinkInvite("Hi!\n> " + strings.ToUpper(text[:90]) + "\n> " + text[90:] + "\nsee you")
	if err != nil {
		t.Fatal(err)
	}

	if got.Key.ID() != want.Key.ID() {
		t.Errorf("ID of the key = %v, want %v", got.Key.ID(), want.Key.ID())
	}
	if got.Cluster != want.Cluster {
		t.Errorf("Cluster = %v, want %v", got.Cluster, want.Cluster)
	}
	if got.Name != want.Name {
		t.Errorf("Name = %q, want %q", got.Name, want.Name)
	}
	if diff := cmp.Diff(want.Peers, got.Peers, inviteEqual); diff != "" {
		t.Errorf("Peers (-want +got):\n%s", diff)
	}
	if _, err := identity.ParseLinkInvite(testInvite(t).String()); !errors.Is(err, identity.ErrNotLinkInvite) {
		t.Errorf("invite for a member: %v", err)
	}
	if _, err := identity.ParseInvite(text); !errors.Is(err, identity.ErrNotInvite) {
		t.Errorf("join with the invite of a link: %v", err)
	}
	if _, err := identity.ParseLinkInvite(text[:100]); !errors.Is(err, identity.ErrInviteIncomplete) {
		t.Errorf("half an invite: %v", err)
	}
}
