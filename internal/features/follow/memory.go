package follow

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// memory is what a watcher stores about the looks at one source.
type memory struct {
	Marks Marks `json:"marks,omitzero"`

	// For a source with versions. Both are values of Pin.Number.
	Next     uint64 `json:"next,omitempty"`     // the marks are done with the versions before this one
	Accepted uint64 `json:"accepted,omitempty"` // the last value in acceptances that has reset the marks

	Late []cid.Cid `json:"late,omitempty"` // versions before Next that had not arrived when the marks passed them

	// For a node.
	Waiting time.Time       `json:"waiting,omitzero"`  // since when no look has been complete; zero if the last one is
	Excused map[string]bool `json:"excused,omitempty"` // keys of the pins that had no copy when a person accepted the losses
}

func (l *localFile) marksPath(name string) string {
	return filepath.Join(l.dir, shortHash(name, 16)+".marks")
}

// loadMarks returns the memory of a source. It is zero if the file is missing or damaged.
func (l *localFile) loadMarks(name string) (m memory) {
	raw, err := os.ReadFile(l.marksPath(name))
	if err != nil || json.Unmarshal(raw, &m) != nil {
		return memory{}
	}
	return m
}

// saveMarks writes the memory of a source, if it has changed.
func (l *localFile) saveMarks(name string, m memory) error {
	raw, err := json.Marshal(m)
	if err != nil {
		return err
	}
	if old, _ := os.ReadFile(l.marksPath(name)); bytes.Equal(old, raw) { // after an error, it is written anew
		return nil
	}
	if err := writeLocal(l.marksPath(name), raw); err != nil {
		return fmt.Errorf("save the size of the source: %w", err)
	}
	return nil
}

func (l *localFile) forgetMarks(name string) {
	_ = os.Remove(l.marksPath(name)) // marks that stay can only keep more
}

// commitWithMarks stores the memory, and then the changed pins. So nothing expires because of a look that
// a crash could make the watcher forget. If the plan rests on an error, nothing is stored.
func (s source) commitWithMarks(ctx context.Context, before, changed []pinset.Pin, m memory, planErr error) error {
	if planErr != nil {
		return planErr
	}
	if err := s.local.saveMarks(s.name, m); err != nil {
		return err
	}
	return s.commit(ctx, before, changed)
}
