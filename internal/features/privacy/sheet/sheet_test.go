package sheet

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"filippo.io/age"
	"github.com/google/go-cmp/cmp"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/dag/private"
	"github.com/pinfold/pinfold/internal/text/keyline"
	"github.com/pinfold/pinfold/pinset"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func member(seed byte) identity.Key {
	return must(identity.KeyFromSeed(bytes.Repeat([]byte{seed}, 32)))
}

// afterEviction returns the sheet of a member with one earlier key.
func afterEviction() Sheet {
	old := private.KeyOf(member(2))
	friend := peer.AddrInfo{ID: member(3).ID(), Addrs: []ma.Multiaddr{ma.StringCast("/ip4/192.0.2.1/tcp/4001")}}
	return Sheet{
		Member: member(1).Succeeding(member(2), old.Secret()), Earlier: []private.Key{old}, Name: "ann",
		Directions: identity.Invite{
			Cluster: "bafyreifyoaxmg4xe2eegmdonlguappug45bt3gvduokynkigkhrlgdksn4", Name: "family",
			RendezvousKey: identity.RendezvousKey{7}, Peers: []peer.AddrInfo{friend}, Stewards: identity.Succession{friend.ID},
		},
	}
}

func inUTF16(text string) (out string) {
	for _, unit := range utf16.Encode([]rune("\ufeff" + text)) {
		out += string([]byte{byte(unit), byte(unit >> 8)})
	}
	return out
}

func TestSheetGivesAllThatWasPrinted(t *testing.T) {
	s := afterEviction()
	byHand, _, _ := strings.Cut(s.Text(), "Whoever")
	for name, text := range map[string]string{
		"printed": s.Text(), "from PowerShell": inUTF16(strings.ReplaceAll(s.Text(), "\n", "\r\n")), "by hand": strings.ReplaceAll(byHand, "#", ""),
	} {
		got := must(ReadMember(text))
		if diff := cmp.Diff(string(must(s.Member.Text())), string(must(got.Member.Text()))); diff != "" {
			t.Errorf("%s: the key differs:\n%s", name, diff)
		}
		if got.Bad+len(got.Mended) > 0 {
			t.Errorf("%s: %d bad and %d mended keys", name, got.Bad, len(got.Mended))
		}
		if name != "by hand" && got.Directions.Directions() != s.Directions.Directions() {
			t.Errorf("%s: the directions are %v", name, got.Directions.Peers)
		}
	}

	if _, err := identity.ParseInvite(s.Text()); err == nil {
		t.Error("the sheet has an invite")
	}
	if ids, err := age.ParseIdentities(strings.NewReader(s.Text())); err != nil || len(ids) != 2 {
		t.Errorf("age finds %d keys: %v", len(ids), err)
	}
}

func TestHeirCanOnlyRead(t *testing.T) {
	s := afterEviction()
	_, cut, _ := strings.Cut(s.Text(), "8<")
	got := must(Read(cut))
	if got.HasMember() || len(got.Keys()) != 2 {
		t.Errorf("member %q, and %d keys", got.Member.ID(), len(got.Keys()))
	}
	if _, err := ReadMember(cut); pinset.KindOf(err) != pinset.KindInvalid {
		t.Errorf("as a member: %v", err)
	}
}

func TestTypedKeyIsReadInEveryForm(t *testing.T) {
	key := private.KeyOf(member(1))
	secret := key.Secret()
	body := strings.TrimPrefix(secret, agePrefix)

	for _, text := range []string{
		secret, "# a sheet\r\n" + secret + "\r\n", strings.ToLower(secret), secret[:30] + "\n " + secret[30:50] + "\u00a0– " + secret[50:],
		"age secret key pq l" + strings.NewReplacer("0", "O", "8", "B", "L", "1").Replace(body),
		secret[:50] + "\n" + secret, // a bad line does not refuse a good one
		string(must(member(1).Text())), inUTF16(string(must(member(1).Text()))),
	} {
		if got, err := Read(text); err != nil || !slices.Equal(idsOf(got.Keys()), []string{key.ID}) || got.Mended != nil {
			t.Errorf("%q: got %v, %v", text, got.Mended, err)
		}
	}
	for _, text := range []string{"", secret[:70]} {
		if _, err := Read(text); pinset.KindOf(err) != pinset.KindInvalid || strings.Contains(fmt.Sprint(err), secret[20:30]) {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func TestOneWrongCharacterOfAReadingKeyIsMended(t *testing.T) {
	key := private.KeyOf(member(2))
	dice := rand.New(rand.NewPCG(1, 0))
	withErrors := func(positions ...int) string {
		const letters = len(keyline.Alphabet)
		body := []byte(ageLine(key).body)
		for _, i := range positions {
			body[i] = keyline.Alphabet[(strings.IndexByte(keyline.Alphabet, body[i])+1+dice.IntN(letters-1))%letters]
		}
		return agePrefix + string(body)
	}

	for i := range ageLength {
		if got, err := Read(withErrors(i)); err != nil || !slices.Equal(got.Mended, []string{key.ID}) {
			t.Errorf("character %d: got %v, %v", i, got.Mended, err)
		}
	}
	for round := range 21 {
		positions := dice.Perm(ageLength)[:2+round%3]
		if got, err := Read(withErrors(positions...)); err == nil && got.Earlier[0].ID != key.ID {
			t.Errorf("errors at %v have given another key", positions)
		}
	}
}

func TestCopyCountsWhenAllOfItWasReadBack(t *testing.T) {
	s := afterEviction()
	own, earlier := s.lines()[0], s.lines()[1]

	var c Copies
	for i := range own.body {
		wrong := own.body[:i] + "?" + own.body[i+1:]
		err := c.Confirm(s, keyline.InGroups(own.prefix, wrong))
		if want := fmt.Sprintf("group %d ", i/keyline.GroupSize+1); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("character %d: %v, want %q", i, err, want)
		}
	}
	if err := c.Confirm(s, own.body[54:]); err == nil || c.State(s) != None {
		t.Errorf("the last group alone: %v, state %d", err, c.State(s))
	}

	for i, l := range []line{own, earlier} {
		if err := c.Confirm(s, strings.ToLower(keyline.InGroups("", l.body))); err != nil {
			t.Fatal(err)
		}
		if left := c.Unconfirmed(s); len(left) != 1-i {
			t.Errorf("after line %d, %q are left", i, left)
		}
	}
	if c.State(s) != Current {
		t.Errorf("state %d", c.State(s))
	}
}

func TestCopiesFollowChanges(t *testing.T) {
	first := Sheet{Member: member(2), Directions: afterEviction().Directions}
	id := private.KeyOf(first.Member).ID
	c := Copies{Keys: []string{id}, Unchecked: []string{id}}

	moved := first
	moved.Directions.RendezvousKey[0]++
	for _, step := range []struct {
		what  string
		sheet Sheet
		typed string
		want  State
		left  int
	}{
		{"six characters", first, "", Unchecked, 1},
		{"the whole key of the older sheet", first, private.KeyOf(first.Member).Secret(), OlderKind, 1},
		{"a new sheet", first, first.lines()[0].body, Current, 0},
		{"a new rendezvous key", moved, "", Outdated, 0},
		{"printed again", moved, " ", Current, 0},
		{"a new key, whose earlier one is not asked again", afterEviction(), "", Outdated, 1},
	} {
		if step.typed != "" {
			if err := c.Confirm(step.sheet, step.typed); err != nil {
				t.Fatalf("%s: %v", step.what, err)
			}
		}
		if got, left := c.State(step.sheet), c.Unconfirmed(step.sheet); got != step.want || len(left) != step.left {
			t.Errorf("%s: state %d with %q left, want %d with %d", step.what, got, left, step.want, step.left)
		}
	}
}
