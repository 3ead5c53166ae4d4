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
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

// memory is what a watcher stores about the scans of one source.
type memory struct {
	HighWaterMarks HighWaterMarks `json:"marks,omitzero"`
	IsVisible      bool           `json:"visible,omitempty"` // whether they count only visible files; see recountMarks

	// For a source with versions. Both are values of Pin.Number.
	Next     uint64 `json:"next,omitempty"`     // the high-water marks are done with the versions before this one
	Accepted uint64 `json:"accepted,omitempty"` // the last value in acceptances that has reset the high-water marks

	Late []cid.Cid `json:"late,omitempty"` // versions before Next that had not arrived when the high-water marks passed them

	// For a node.
	Node     peer.ID         `json:"node,omitempty"`    // the Kubo that was scanned last
	Waiting  time.Time       `json:"waiting,omitzero"`  // since when no scan has been complete; zero if the last one is
	Unjudged time.Time       `json:"unjudged,omitzero"` // when the first pin left that the anomaly check has not seen; zero if there is none
	Excused  map[string]bool `json:"excused,omitempty"` // keys of the pins that had no copy when a person accepted the losses
}

func (l *localFile) memoryPath(name string) string {
	return filepath.Join(l.dir, shortHash(name, 16)+".marks")
}

// loadMemory returns the memory of a source. It is zero if the file is missing or damaged.
func (l *localFile) loadMemory(name string) (m memory) {
	raw, err := os.ReadFile(l.memoryPath(name))
	if err != nil || json.Unmarshal(raw, &m) != nil {
		return memory{}
	}
	return m
}

// saveMemory writes the memory of a source, if it has changed.
func (l *localFile) saveMemory(name string, m memory) error {
	raw, err := json.Marshal(m)
	if err != nil {
		return err
	}
	if old, _ := os.ReadFile(l.memoryPath(name)); bytes.Equal(old, raw) { // after an error, it is written anew
		return nil
	}
	if err := writeLocal(l.memoryPath(name), raw); err != nil {
		return fmt.Errorf("save the size of the source: %w", err)
	}
	return nil
}

func (l *localFile) forgetMemory(name string) {
	_ = os.Remove(l.memoryPath(name)) // high-water marks that stay can only keep more
}

// commitWithMemory stores the memory, and then the changed pins. So nothing expires because of a scan that
// a crash could make the watcher forget. If the plan rests on an error, nothing is stored.
func (s source) commitWithMemory(ctx context.Context, before, changed []pinset.Pin, m memory, planErr error) error {
	if planErr != nil {
		return planErr
	}
	if err := s.local.saveMemory(s.name, m); err != nil {
		return err
	}
	return s.commit(ctx, before, changed)
}
