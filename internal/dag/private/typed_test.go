package private

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/pinset"
)

func TestTypedKeyIsReadInEveryForm(t *testing.T) {
	key := KeyOf(member(1))
	secret := key.Secret()
	body := strings.TrimPrefix(secret, secretPrefix)

	for _, text := range []string{
		secret, "# a sheet\r\n" + secret + "\r\n", strings.ToLower(secret), secret[:30] + "\n " + secret[30:50] + "\u00a0– " + secret[50:],
		"age secret key pq l" + strings.NewReplacer("0", "O", "8", "B", "L", "1").Replace(body),
		secret[:50] + "\n" + secret, // a bad line does not refuse a good one
		string(must(member(1).Text())),
	} {
		if got, err := ParseKeys(text); err != nil || len(got.Keys) != 1 || got.Keys[0].ID != key.ID || got.Mended != nil {
			t.Errorf("%q: got %v, %v", text, got.Mended, err)
		}
	}
	for _, text := range []string{"", secret[:76]} {
		if _, err := ParseKeys(text); pinset.KindOf(err) != pinset.KindInvalid || strings.Contains(fmt.Sprint(err), secret[20:30]) {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func TestOneWrongCharacterIsMendedAndMoreGiveNoOtherKey(t *testing.T) {
	key := KeyOf(member(2))
	dice := rand.New(rand.NewPCG(1, 0))
	withErrors := func(positions []int) string {
		text := []byte(strings.ToLower(key.Secret()))
		for _, i := range positions {
			right := strings.IndexByte(alphabet, text[len(secretPrefix)+i])
			text[len(secretPrefix)+i] = alphabet[(right+1+dice.IntN(len(alphabet)-1))%len(alphabet)]
		}
		return string(text)
	}

	for i := range secretLength {
		if got, err := ParseKeys(withErrors([]int{i})); err != nil || !slices.Equal(got.Mended, []string{key.ID}) {
			t.Errorf("character %d: got %v, %v", i, got.Mended, err)
		}
	}
	for round := range 40 {
		positions := dice.Perm(secretLength)[:2+round%2]
		if _, err := ParseKeys(withErrors(positions)); err == nil {
			t.Errorf("a key with errors at %v was accepted", positions)
		}
	}
}
