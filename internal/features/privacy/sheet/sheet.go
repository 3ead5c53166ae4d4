// Package sheet writes and reads the one secret that a member must keep, and knows which of its keys exist away from her
// computer. docs/protocol.md has the format.
//
// Read is the one reader for all that people give as a key.
package sheet

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/dag/private"
	"github.com/pinfold/pinfold/internal/text/keyline"
	"github.com/pinfold/pinfold/pinset"
)

// Sheet is what makes a new computer the same member again.
type Sheet struct {
	Member  identity.Key  // zero if a text has only keys for reading
	Earlier []private.Key // the reading keys besides that of Member

	Directions identity.Invite // zero if they are not known; see identity.Invite.Directions
	Name       string          // of the member; only for printing
	IsSteward  bool            // likewise
}

// HasMember reports whether the sheet can act as a member.
func (s Sheet) HasMember() bool { return s.Member.ID() != "" }

// Keys returns all reading keys, the member's own first.
func (s Sheet) Keys() []private.Key {
	if !s.HasMember() {
		return s.Earlier
	}
	return append([]private.Key{private.KeyOf(s.Member)}, s.Earlier...)
}

// HasKeysOf reports whether the sheet opens all that another one opens.
func (s Sheet) HasKeysOf(other Sheet) bool {
	ids := idsOf(s.Keys())
	return !slices.ContainsFunc(other.Keys(), func(key private.Key) bool { return !slices.Contains(ids, key.ID) })
}

// agePrefix begins a reading key.
const agePrefix = "AGE-SECRET-KEY-PQ-1"

// earlierPeer comes before the ID of each key that the member's key has succeeded.
const earlierPeer = "Earlier peer:"

// line is a row of a sheet that a person must be able to type.
type line struct {
	prefix, body string
	keyID        string // of the reading key that it gives
}

func ageLine(key private.Key) line {
	return line{agePrefix, strings.TrimPrefix(key.Secret(), agePrefix), key.ID}
}

// lines returns the member's line, and then those of her earlier keys.
func (s Sheet) lines() []line {
	all := []line{{keyline.Prefix, keyline.Body(s.Member.Seed()), private.KeyOf(s.Member).ID}}
	for _, key := range s.Earlier {
		all = append(all, ageLine(key))
	}
	return all
}

// Text returns the sheet for paper or a file. age reads it as a file of keys.
func (s Sheet) Text() string {
	var rows []string
	say := func(format string, args ...any) { rows = append(rows, fmt.Sprintf(format, args...)) }

	say("pinfold sheet of %.60q in the cluster %.60q", s.Name, cmp.Or(s.Directions.Name, "?"))
	for i, l := range s.lines() {
		if i == 1 {
			say("You need your earlier keys, too:")
		}
		say("%s", keyline.InGroups(l.prefix, l.body))
	}
	for _, id := range s.Member.FormerPeers() {
		say("%s %s", earlierPeer, id)
	}

	say("\nWhoever has this sheet can act as you, and open your private items.")
	if s.IsSteward {
		say("You are the steward, so it also appoints the admins, and can evict everybody.")
	}
	say("Keep it secret, and away from your computer. Each cluster has its own.")
	say("If you copy it by hand, the rows above are enough, with any invite.")
	say("Their groups have no B, I, O and 1.")
	say("\nYour peer ID is %s", s.Member.ID())

	say("\nOn a new computer:  %s; %s", pinset.DoKeyRestore.With("FILE"), pinset.DoJoin.With())
	say("To type the rows from paper, give - as the FILE, or use the web page.")
	if directions := s.Directions.Directions(); directions != "" {
		say("This finds the cluster without an invite:")
		for row := range slices.Chunk([]byte(directions), 76) {
			say("%s", row)
		}
	}

	say("\n8< ---- What follows can only read. You can cut it off for an heir. ----\n")
	say("On a member's computer:  %s", pinset.DoKeyAdd.With("FILE"))
	say("From a disk:             %s", pinset.DoGet.With("--all", "--disk", "DIR", "--key", "FILE", "-o", "OUT"))
	say("Without pinfold, an item's encrypted folder has this script, or type it:\n")
	say("%s", private.Script)

	var text strings.Builder
	for row := range strings.Lines(strings.Join(rows, "\n") + "\n") {
		text.WriteString(strings.TrimSpace("# "+row) + "\n")
	}
	for _, key := range slices.Backward(s.Keys()) {
		text.WriteString(key.Secret() + "\n")
	}
	return text.String()
}
