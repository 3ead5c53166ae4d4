package sheet

import (
	"regexp"
	"slices"
	"strings"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/dag/private"
	"github.com/pinfold/pinfold/internal/text/keyline"
	"github.com/pinfold/pinfold/internal/text/textfile"
	"github.com/pinfold/pinfold/pinset"
)

// MaxSize is far more than any sheet has, in bytes.
const MaxSize = 64 << 10

const ageLength = 58 // of a reading key after its prefix, with the checksum

// Typed is what a text from a person has.
type Typed struct {
	Sheet
	HasLine bool     // whether Member comes from the line of a sheet, and not from a key that an older program has saved
	Mended  []string // IDs of the keys that had one wrong character
	Bad     int      // number of further keys that have more errors

	hasBadLine bool
}

// Read returns what a sheet, a part of one, or a saved key has. It fails only if there is no good key.
func Read(text string) (t Typed, _ error) {
	text = textfile.Decode([]byte(text[:min(len(text), MaxSize)]))
	if member, err := identity.ParseKey([]byte(text)); err == nil {
		t.Member, text = member, member.Further()
	}

	t.readLines(text)
	t.readAgeKeys(text)
	if t.HasLine {
		t.Member = t.Member.WithEarlier(secretsOf(t.Earlier), earlierPeers(text))
		t.Directions, _ = identity.ParseDirections(strings.ReplaceAll(text, "#", "")) // without them, any invite will do
	}

	switch {
	case len(t.Keys()) > 0:
		return t, nil
	case t.Bad > 0:
		return t, errTyping
	}
	return t, pinset.Invalid("this is neither a sheet nor a saved key").WithHint("a sheet has a line that begins with %s or %s", keyline.Prefix, agePrefix)
}

var errTyping = pinset.Invalid("the key has more than one typing error").WithHint("compare it with your paper. It has ten groups, and none has B, I, O or 1")

// ReadMember is Read for a text that must be able to act as a member.
func ReadMember(text string) (Typed, error) {
	t, err := Read(text)
	switch {
	case err != nil || t.HasMember():
		return t, err
	case t.hasBadLine:
		return t, errTyping
	}
	return t, pinset.Invalid("this key only opens private items, and cannot make you a member again").
		WithHint("ask a member for an invite that replaces your computer. After joining, give it this key: %s", pinset.DoKeyAdd.With("FILE"))
}

// readLines takes the first line for the member, and only the reading keys of further ones.
func (t *Typed) readLines(text string) {
	found := keyline.Find(text)
	t.Bad += found.Bad
	t.hasBadLine = found.Bad > 0

	for _, seed := range found.Seeds {
		member, _ := identity.KeyFromSeed(seed) // any 32 bytes are a key
		isMended := slices.ContainsFunc(found.Mended, func(other []byte) bool { return slices.Equal(seed, other) })
		if isMended {
			t.Mended = append(t.Mended, private.KeyOf(member).ID)
		}

		if t.HasMember() {
			t.Earlier = append(t.Earlier, private.KeyOf(member))
		} else {
			t.Member, t.HasLine = member, true
		}
	}
}

// readAgeKeys adds the keys for age. Their checksum is short, so four wrong characters can give a key that opens nothing.
func (t *Typed) readAgeKeys(text string) {
	valid := func(body []byte) []byte {
		if _, err := private.ParseKey(agePrefix + string(body)); err != nil {
			return nil
		}
		return body
	}

	known := idsOf(t.Keys())
	for _, rest := range keyline.After(agePrefix, text) {
		body, isMended := keyline.Mend(rest, ageLength, valid)
		if body == nil {
			t.Bad++
			continue
		}

		key, _ := private.ParseKey(agePrefix + string(body)) // valid has checked it
		if slices.Contains(known, key.ID) {
			continue
		}
		known = append(known, key.ID)
		t.Earlier = append(t.Earlier, key)
		if isMended {
			t.Mended = append(t.Mended, key.ID)
		}
	}
}

var earlierPeerRow = regexp.MustCompile(`(?i)` + earlierPeer + `?\s*(\w+)`)

func earlierPeers(text string) (ids []peer.ID) {
	for _, match := range earlierPeerRow.FindAllStringSubmatch(text, -1) {
		if id, err := peer.Decode(match[1]); err == nil {
			ids = append(ids, id)
		}
	}
	return ids
}

func secretsOf(keys []private.Key) (secrets []string) {
	for _, key := range keys {
		secrets = append(secrets, key.Secret())
	}
	return secrets
}

func idsOf(keys []private.Key) (ids []string) {
	for _, key := range keys {
		ids = append(ids, key.ID)
	}
	return ids
}
