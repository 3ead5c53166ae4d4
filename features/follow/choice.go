package follow

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"

	"github.com/pinfold/pinfold/pinset"
)

// choice is what a volunteer remembers between two passes, so that an item that it removes stays
// out. Items have the same keys as in an archive.
type choice struct {
	Kept    []string        `json:"kept"` // the items whose pins did not expire after the last pass
	Removed map[string]bool `json:"removed"`
}

// noteRemovals compares the pins of the source with those after the last pass. A pass never removes
// a pin, so a person has removed the missing ones. Without a pin of the list, the source begins anew.
func (c *choice) noteRemovals(existing []pinset.Pin) {
	if !slices.ContainsFunc(existing, isList) {
		*c = choice{}
	}
	if c.Removed == nil {
		c.Removed = map[string]bool{}
	}

	for _, key := range c.Kept {
		c.Removed[key] = true
	}
	for _, p := range existing {
		delete(c.Removed, pinset.Key(p.CID, ""))
	}
}

// noteKept records the pins of the source after a pass.
func (c *choice) noteKept(pins []pinset.Pin) {
	c.Kept = nil
	for _, p := range pins {
		if p.ExpireAt.IsZero() && !isList(p) {
			c.Kept = append(c.Kept, pinset.Key(p.CID, ""))
		}
	}
}

func (l *localFile) choicePath(name string) string {
	return filepath.Join(l.dir, shortHash(name, 16)+".choice")
}

// readChoice returns an empty choice if the file is missing or damaged.
func (l *localFile) readChoice(name string) (c choice) {
	raw, err := os.ReadFile(l.choicePath(name))
	if err != nil || json.Unmarshal(raw, &c) != nil {
		return choice{}
	}
	return c
}

func (l *localFile) writeChoice(name string, c choice) error {
	raw, err := json.Marshal(c)
	if err != nil {
		return err
	}
	return l.write(l.choicePath(name), raw)
}
