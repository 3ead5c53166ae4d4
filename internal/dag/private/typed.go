package private

import (
	"regexp"
	"strings"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/pinset"
)

// A key that was typed from paper can be in lower case, in groups, on several lines, and can have letters for digits.

const (
	secretPrefix = "AGE-SECRET-KEY-PQ-1"
	secretLength = 58 // after the prefix, with the checksum
	alphabet     = "qpzry9x8gf2tvdw0s3jn54khce6mua7l"
)

var (
	separators  = regexp.MustCompile(`[\s\p{Z}\p{Pd}]+`)
	typedPrefix = regexp.MustCompile(`AGESECRETKEYPQ[1IL]`)
	lookalikes  = strings.NewReplacer("O", "0", "B", "8", "I", "L", "1", "L") // the alphabet lacks the first of each pair
)

// Typed is what a text from a person has.
type Typed struct {
	Keys   []Key
	Mended []string // IDs of those that had one wrong character
	Bad    int      // number of further keys that have more errors
}

// ParseKeys returns the keys on a sheet, or those of a saved key of a member. It fails only if there is no good one.
//
// The checksum detects four wrong characters. So no key with two or three becomes another one, and one with four only
// becomes a key that opens nothing.
func ParseKeys(text string) (t Typed, _ error) {
	if member, err := identity.ParseKey([]byte(text)); err == nil {
		t.Keys, text = []Key{KeyOf(member)}, member.Further()
	}

	for _, rest := range typedPrefix.Split(strings.ToUpper(separators.ReplaceAllString(text, "")), -1)[1:] {
		body := []rune(lookalikes.Replace(rest))
		body = body[:min(len(body), secretLength)]

		if key, err := parseKey(secretPrefix + string(body)); err == nil {
			t.Keys = append(t.Keys, key)
		} else if key, isMended := mend(body); isMended {
			t.Keys = append(t.Keys, key)
			t.Mended = append(t.Mended, key.ID)
		} else {
			t.Bad++
		}
	}

	switch {
	case len(t.Keys) > 0:
		return t, nil
	case t.Bad > 0:
		return t, pinset.Invalid("the key has typing errors").WithHint("after %s, it has %d characters, and none of them is B, I, O or 1", secretPrefix, secretLength)
	}
	return t, pinset.Invalid("this is neither a sheet nor a saved key").WithHint("a sheet has a line that begins with %s", secretPrefix)
}

// mend returns the key that differs from a body in one character.
func mend(body []rune) (_ Key, found bool) {
	for i, typed := range body {
		for _, other := range strings.ToUpper(alphabet) {
			body[i] = other
			if key, err := parseKey(secretPrefix + string(body)); err == nil {
				return key, true
			}
		}
		body[i] = typed
	}
	return Key{}, false
}
