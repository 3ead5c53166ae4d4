package identity_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/identity/identitytest"
)

func TestWeakSecretsAreRefused(t *testing.T) {
	good := strings.Repeat("0123abcd", 8)
	for text, valid := range map[string]bool{
		good: true, strings.ToUpper(good) + "\n": true,
		"": false, "correct horse": false, good[2:]: false, good + "00": false,
		strings.Repeat("01", 32): false, strings.Repeat("abcdABCD", 8): false,
	} {
		secret, err := identity.ParseSecret(text)
		if (err == nil) != valid {
			t.Errorf("ParseSecret(%q): %v; want success: %v", text, err, valid)
		}
		if printed := fmt.Sprintf("%v %#v %x", secret, secret, secret); valid && printed != "[secret] [secret] [secret]" {
			t.Errorf("a secret prints as %s", printed)
		}
	}
}

func TestSecretEndsWithItsRendezvousKey(t *testing.T) {
	c := identitytest.New(t, 3)
	steward, admin, writer := c.ID(0), c.ID(1), c.ID(2)
	secret, err := identity.ParseSecret(strings.Repeat("0123abcd", 8))
	must(t, secret, err)

	opening := func(a *identity.Authority, key identity.RendezvousKey) []identity.Element {
		invite, err := identity.Terms{Rendezvous: string(key.Hash())}.Element(secret.InviteKey(c.Founding.ID()).ID())
		must(t, invite, err)
		change, err := a.RendezvousChange(key)
		must(t, change, err)
		return []identity.Element{invite, change}
	}

	start := c.Authority(3)
	start = start.After(steward, identitytest.RoleChange(t, start, admin, identity.RoleAdmin)...)
	first := opening(start, identity.RendezvousKey{1})
	second := opening(start, identity.RendezvousKey{2})
	open := start.After(steward, first...)
	rotated := open.After(admin, second[1])

	for name, tc := range map[string]struct {
		a    *identity.Authority
		want identity.SecretState
	}{
		"at first":                 {start, identity.SecretUnopened},
		"an admin has opened it":   {open, identity.SecretOpen},
		"the key has changed":      {rotated, identity.SecretClosed},
		"the old key is back":      {rotated.After(steward, first[1]), identity.SecretClosed},
		"the change was undone":    {rotated.After(steward, identitytest.RoleChange(t, open, admin, identity.RoleWriter)...), identity.SecretClosed},
		"another admin opens it":   {rotated.After(admin, second...), identity.SecretClosed},
		"an eviction without keys": {open.After(steward, identity.Eviction(writer, steward)), identity.SecretClosed},
	} {
		if got := tc.a.StateOf(secret); got != tc.want {
			t.Errorf("%s: the secret is %s, want %s", name, got, tc.want)
		}
	}

	c.Keys = append(c.Keys, identitytest.Key(t, 3)) // nobody has admitted this one
	ticket := must1(identity.Invite{Cluster: c.Founding.ID(), Key: secret.InviteKey(c.Founding.ID())}.Ticket(c.ID(3)))
	admission := must1(open.Admit(c.ID(3), ticket, identitytest.Start()))
	record := identity.Element{Key: identity.MemberKey(c.ID(3)), Value: c.Seal(3, c.Record(3))}
	for want, a := range []*identity.Authority{open, rotated} {
		if got := a.After(writer, admission).After(c.ID(3), record).Latecomers(steward, func(identity.EntryID) int64 { return 0 }); len(got) != want {
			t.Errorf("guests of closed secrets: %v, want %d", got, want)
		}
	}

	if start.Check(writer, first[:1]) == nil {
		t.Error("a writer may open a secret")
	}
}
