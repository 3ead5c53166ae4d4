// Package blockdir reads and writes the files that make a block folder understandable without
// its data directory: its owner file, the list of its pins, and its split pins.
// docs/protocol.md describes them. It also reads the blocks themselves, without an IPFS node.
package blockdir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

// Names of the files, which lie next to the blocks.
const (
	OwnerFile     = "owner.json"
	ListFile      = "pins.jsonl"
	SplitPinsFile = "split-pins.json"
	LockFile      = "owner.lock"
)

// Owner says who has last used a block folder.
type Owner struct {
	Member string `json:"member"` // name of the member, for people
	Peer   string `json:"peer"`   // its peer ID
	Dir    string `json:"dir"`    // directory of the IPFS node, for people
	Start  string `json:"start"`  // random text that changes each time a node opens the folder
}

// ReadOwnerFile returns the owner file of a block folder. If there is none, the error wraps fs.ErrNotExist.
func ReadOwnerFile(dir string) (m Owner, err error) {
	return m, readJSON(filepath.Join(dir, OwnerFile), &m)
}

// WriteOwnerFile replaces the owner file of a block folder.
func WriteOwnerFile(dir string, m Owner) error { return writeJSON(filepath.Join(dir, OwnerFile), m) }

// ReadSplitPins returns the split pins that are recorded in a folder. The pins of their parts do
// not tell how these belong together.
func ReadSplitPins(dir string) (pins []pinset.Pin, err error) {
	err = readJSON(filepath.Join(dir, SplitPinsFile), &pins)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return pins, err
}

// WriteSplitPins replaces the split pins that are recorded in a folder.
func WriteSplitPins(dir string, pins []pinset.Pin) error {
	return writeJSON(filepath.Join(dir, SplitPinsFile), pins)
}

func readJSON(path string, v any) error {
	raw, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(raw, v); err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}
	return nil
}

func writeJSON(path string, v any) error {
	raw, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return err
	}
	return disk.WriteFile(path, append(raw, '\n'))
}
