package sheet

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/pinfold/pinfold/internal/dag/private"
	"github.com/pinfold/pinfold/internal/text/keyline"
	"github.com/pinfold/pinfold/pinset"
)

// Copies says which of a member's keys would outlive her computer: on paper that she has read back, or in a file on
// another disk. Each key is named by the ID of its reading key.
type Copies struct {
	Keys      []string `json:"keys,omitempty"`
	Unchecked []string `json:"unchecked,omitempty"` // those of Keys of which only six characters were read back
	Line      string   `json:"line,omitempty"`      // the key whose copy is the line of a sheet
	Cluster   string   `json:"cluster,omitempty"`   // the fingerprint of that sheet's directions
}

// Has reports whether a key counts as a copy.
func (c Copies) Has(keyID string) bool { return slices.Contains(c.Keys, keyID) }

// AddKeys notes that some reading keys exist elsewhere.
func (c *Copies) AddKeys(keys ...private.Key) {
	for _, key := range keys {
		c.add(key.ID)
	}
}

func (c *Copies) add(keyID string) {
	if !c.Has(keyID) {
		c.Keys = append(c.Keys, keyID)
	}
	c.Unchecked = slices.DeleteFunc(c.Unchecked, func(id string) bool { return id == keyID })
}

// AddSheet notes that a whole sheet exists elsewhere.
func (c *Copies) AddSheet(s Sheet) {
	c.AddKeys(s.Keys()...)
	c.Line = private.KeyOf(s.Member).ID
	c.Cluster = s.fingerprint()
}

// AddTyped notes that what a text has exists elsewhere.
func (c *Copies) AddTyped(t Typed) {
	if t.HasLine {
		c.AddSheet(t.Sheet)
	} else {
		c.AddKeys(t.Keys()...)
	}
}

// fingerprint changes with the stewards and the rendezvous key. It is "" for a sheet without directions.
func (s Sheet) fingerprint() string {
	if s.Directions.Cluster == "" {
		return ""
	}
	return fmt.Sprintf("%.8x", sha256.Sum256(slices.Concat(s.Directions.RendezvousKey.Hash(), s.Directions.Stewards.Marshal())))
}

// State says how well the copies match a sheet.
type State int

// The states, from the best one on.
const (
	Current   State = iota // the copies have all that the sheet has
	OlderKind              // they have all keys, but no line
	Outdated               // they lack a key, or have other stewards or another rendezvous key
	Unchecked              // only six characters of a key were read back
	None
)

// State compares the copies with the sheet that would be printed now.
func (c Copies) State(s Sheet) State {
	ids := idsOf(s.Keys())
	switch {
	case !slices.ContainsFunc(ids, c.Has):
		return None
	case slices.ContainsFunc(ids, func(id string) bool { return slices.Contains(c.Unchecked, id) }):
		return Unchecked
	case slices.ContainsFunc(ids, func(id string) bool { return !c.Has(id) }):
		return Outdated
	case c.Line != ids[0]:
		return OlderKind
	case c.Cluster != "" && c.Cluster != s.fingerprint():
		return Outdated
	}
	return Current
}

func (c Copies) unconfirmed(s Sheet) []line {
	return slices.DeleteFunc(s.lines(), func(l line) bool {
		if l.prefix == keyline.Prefix {
			return c.Line == l.keyID
		}
		return c.Has(l.keyID) && !slices.Contains(c.Unchecked, l.keyID)
	})
}

// Unconfirmed returns the beginnings of those lines of a sheet that she has yet to read back.
func (c Copies) Unconfirmed(s Sheet) (beginnings []string) {
	for _, l := range c.unconfirmed(s) {
		beginnings = append(beginnings, l.beginning())
	}
	return beginnings
}

// beginning tells a line from the others on its sheet, and reveals little of it.
func (l line) beginning() string {
	if l.prefix == keyline.Prefix {
		return l.prefix
	}
	return l.prefix + " " + l.body[:2] + "…"
}

// Confirm notes the lines of a sheet that a person has typed without an error. It fails if she has typed none of those
// that are due. The key at the end of an older sheet counts for what that can do.
func (c *Copies) Confirm(s Sheet, typed string) error {
	due := c.unconfirmed(s)
	accepted := append(s.lines(), ageLine(private.KeyOf(s.Member)))

	text := keyline.Normalize(typed)
	var right []line
	for _, l := range accepted {
		if bytes.Contains(text, []byte(l.body)) {
			right = append(right, l)
		}
	}
	if len(right) == 0 && len(due) > 0 {
		return wrongGroup(accepted, typed)
	}

	for _, l := range right {
		c.add(l.keyID)
		if l.prefix == keyline.Prefix {
			c.Line = l.keyID
		}
	}
	if len(c.unconfirmed(s)) == 0 {
		c.Cluster = s.fingerprint()
	}
	return nil
}

// wrongGroup says where a typed text leaves the line that it follows for longest.
func wrongGroup(lines []line, typed string) error {
	var same int
	var isCutOff bool
	for _, l := range lines {
		for _, text := range append(keyline.After(l.prefix, typed), keyline.Normalize(typed)) {
			n := 0
			for n < min(len(text), len(l.body)) && text[n] == l.body[n] {
				n++
			}
			if n >= same {
				same, isCutOff = n, n == len(text)
			}
		}
	}

	group := same/keyline.GroupSize + 1
	if isCutOff {
		return pinset.Invalid("the line is incomplete from group %d on", group).WithHint("type all ten groups that follow %s on your paper", keyline.Prefix)
	}
	return pinset.Invalid("group %d of the line is wrong", group).WithHint("compare your paper with the sheet on the screen, correct the paper if it differs, and type the line again")
}
