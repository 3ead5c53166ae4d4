package identity_test

import (
	"errors"
	"math/rand"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/identity"
)

var inviteEqual = cmp.Options{
	cmpopts.EquateEmpty(),
	cmp.Comparer(func(a, b ma.Multiaddr) bool { return a.Equal(b) }),
	cmp.Comparer(func(a, b peer.ID) bool { return a == b }),
	cmp.Comparer(func(a, b identity.Key) bool { return a.Private().Equals(b.Private()) }),
	cmp.Comparer(func(a, b identity.RendezvousKey) bool { return a == b }),
}

func TestInviteChangedByChatPrograms(t *testing.T) {
	want := testInvite(t)
	text := want.String()
	var wrapped strings.Builder
	for i, r := range text {
		if i > 0 && i%72 == 0 {
			wrapped.WriteString("\r\n> ")
		}
		wrapped.WriteRune(r)
	}

	for name, s := range map[string]string{
		"as it is":          text,
		"space around":      "  \t" + text + "\n\n",
		"wrapped, quoted":   "> " + wrapped.String(),
		"capitalised":       strings.ToUpper(text[:1]) + text[1:],
		"all capitals":      strings.ToUpper(text),
		"in code marks":     "```\n" + text + "\n```",
		"in angle brackets": "<" + text + ">",
		"in curly quotes":   "“" + text + "”",
		"zero-width spaces": text[:40] + "\u200b" + text[40:80] + "\u00a0" + text[80:] + "\ufeff",
		"a whole message":   "Hi! Install pinfold 1.0, and type:\n\npinfold web\n\nKeep this to yourself:\n\n" + text + "\n",
		"a greeting":        text + " Grüße, Ann 🙂",
		"wrapped in a mail": "Hi!\n> " + wrapped.String() + "\nsee you",
		"broken early":      text[:10] + "\n" + text[10:],
		"twice":             text + text,
		"a full stop":       text + ".",
	} {
		got, err := identity.ParseInvite(s)
		if err != nil {
			t.Errorf("%s: ParseInvite: %v", name, err)
			continue
		}
		if diff := cmp.Diff(want, got, inviteEqual); diff != "" {
			t.Errorf("%s: invite (-want +got):\n%s", name, diff)
		}
	}
}

func TestInvalidInvites(t *testing.T) {
	text := testInvite(t).String()
	typo := func(i int) string {
		c := byte('a')
		if text[i] == c {
			c = 'b'
		}
		return text[:i] + string(c) + text[i+1:]
	}

	for _, tc := range []struct {
		name, text string
		want       error
		say        string
	}{
		{"nothing", "", identity.ErrNotInvite, "pinfold1"},
		{"something else", "hello", identity.ErrNotInvite, "pinfold1"},
		{"only the word", "pinfold", identity.ErrInviteIncomplete, "incomplete"},
		{"only the version", "pinfold1", identity.ErrInviteIncomplete, "0 characters"},
		{"cut in the head", text[:12], identity.ErrInviteIncomplete, "4 characters"},
		{"cut in the middle", text[:100], identity.ErrInviteIncomplete, "92 of"},
		{"cut by one", text[:len(text)-1], identity.ErrInviteIncomplete, "incomplete"},
		{"a typo in the head", typo(9), identity.ErrInviteTypo, "beginning"},
		{"a typo in the body", typo(80), identity.ErrInviteTypo, "copy it again"},
		{"a typo at the end", typo(len(text) - 3), identity.ErrInviteTypo, "copy it again"},
		{"a character that cannot occur", text[:50] + "1" + text[51:], identity.ErrInviteTypo, "copy it again"},
		{"a character too many", text[:50] + "a" + text[50:], identity.ErrInviteTypo, "copy it again"},
		{"a typo, in a message", "Hi! " + typo(80) + " see you", identity.ErrInviteTypo, "copy it again"},
		{"a character missing, in a message", text[:50] + text[51:] + " see you", identity.ErrInviteTypo, "copy it again"},
		{"prose", "pinfold 1.0 is what we use", identity.ErrNotInvite, "pinfold1"},
		{"a newer version", "pinfold2" + text[8:], identity.ErrNewer, "newer version"},
		{"a much newer version", "pinfold8" + text[8:], identity.ErrNewerInvite, "version 8"},
		{"the program's name", "pinfold join", identity.ErrNotInvite, "not an invite"},
	} {
		_, err := identity.ParseInvite(tc.text)
		if !errors.Is(err, tc.want) || !strings.Contains(err.Error(), tc.say) {
			t.Errorf("%s: got %v, want %v with %q", tc.name, err, tc.want, tc.say)
		}
		if err != nil && len(tc.text) > 40 && strings.Contains(err.Error(), tc.text[20:40]) {
			t.Errorf("%s: the error shows the invite: %v", tc.name, err)
		}
	}
}

// One or two wrong characters are always detected.
func TestTyposInInvitesAreDetected(t *testing.T) {
	text := testInvite(t).String()
	const digits = "abcdefghijklmnopqrstuvwxyz234567"
	rnd := rand.New(rand.NewSource(1))
	for range 3000 {
		b := []byte(text)
		for range 1 + rnd.Intn(2) {
			b[8+rnd.Intn(len(b)-8)] = digits[rnd.Intn(len(digits))]
		}
		if string(b) == text {
			continue
		}
		if i, err := identity.ParseInvite(string(b)); err == nil && i.String() != text {
			t.Fatalf("accepted %s", b)
		} else if err == nil {
			t.Fatalf("a second spelling: %s", b)
		}
	}
}

func FuzzParseInvite(f *testing.F) {
	f.Add(testInvite(f).String())
	f.Add("pinfold1")
	f.Fuzz(func(t *testing.T, s string) {
		i, err := identity.ParseInvite(s)
		if err != nil {
			return
		}
		again, err := identity.ParseInvite(i.String())
		if err != nil || !cmp.Equal(i, again, inviteEqual) {
			t.Fatalf("the invite %q differs after String and ParseInvite: %v", s, err)
		}
	})
}
