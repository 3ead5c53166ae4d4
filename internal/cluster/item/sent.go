package item

import (
	"bytes"
	"crypto/sha256"
	"encoding/gob"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// sent is what this computer remembers of the folder from which it adds an item. It still tells her files from those of
// others when her versions have gone. It is in Config.SentDir, and never synced: without it, pinfold keeps more, and asks.
type sent struct {
	Versions []sentVersion      // the oldest first
	Files    map[FileSum]uint64 // has the Number of the last version for which each file was sent
}

type sentVersion struct {
	Number  uint64
	Seen    map[string]uint64
	Carried string // as in pinset.Pin.FromDisk
}

// maxSentVersions is enough for a side that has missed many of her versions.
const maxSentVersions = 32

// FileSum is a short hash by which a file is recognised.
type FileSum [12]byte

// SumsOf returns what stands for a file: its CID, and its CID together with its name. An empty file is known only by the
// latter, because all of them can have the same CID.
func SumsOf(at string, file cid.Cid) []FileSum {
	return []FileSum{sumOf(file, ""), sumOf(file, path.Base(at))}
}

func sumOf(file cid.Cid, name string) FileSum {
	sum := sha256.Sum256(append(file.Hash(), name...))
	return FileSum(sum[:])
}

// lastKnownTo returns the latest of the versions that a side knows.
func (m sent) lastKnownTo(side pinset.Pin) (_ sentVersion, found bool) {
	for _, v := range slices.Backward(m.Versions) {
		isSide := v.Number == side.Number && maps.Equal(v.Seen, side.Seen)
		if isSide || side.Includes(pinset.Pin{Number: v.Number, Seen: v.Seen}) {
			return v, true
		}
	}
	return sentVersion{}, false
}

// add notes a version. It forgets those with later numbers, which belong to another history, as before an import.
func (m *sent) add(v pinset.Pin, files []FileSum) {
	_, carried := v.FromDisk()
	m.Versions = slices.DeleteFunc(m.Versions, func(old sentVersion) bool { return old.Number >= v.Number })
	m.Versions = append(m.Versions, sentVersion{v.Number, v.Seen, carried})
	m.Versions = m.Versions[max(len(m.Versions)-maxSentVersions, 0):]

	maps.DeleteFunc(m.Files, func(_ FileSum, last uint64) bool { return last < m.Versions[0].Number || last >= v.Number })
	if m.Files == nil {
		m.Files = make(map[FileSum]uint64, len(files))
	}
	for _, f := range files {
		m.Files[f] = v.Number
	}
}

func (s *Store) sentPath(id pinset.ItemID) string { return filepath.Join(s.cfg.SentDir, id.String()) }

// loadSent returns zero if the file is missing or damaged.
func (s *Store) loadSent(id pinset.ItemID) (m sent) {
	raw, _ := os.ReadFile(s.sentPath(id))
	if gob.NewDecoder(bytes.NewReader(raw)).Decode(&m) != nil {
		return sent{}
	}
	return m
}

// RememberSent notes which files of a version have come from this user's disk. Call it once the pin is stored.
func (s *Store) RememberSent(v pinset.Pin, files []FileSum) error {
	s.remembering.Lock()
	defer s.remembering.Unlock()
	m := s.loadSent(v.ID())
	m.add(v, files)

	var raw bytes.Buffer
	if err := gob.NewEncoder(&raw).Encode(m); err != nil {
		return err
	}
	if err := os.MkdirAll(s.cfg.SentDir, 0o700); err != nil {
		return err
	}
	return os.WriteFile(s.sentPath(v.ID()), raw.Bytes(), 0o600)
}
