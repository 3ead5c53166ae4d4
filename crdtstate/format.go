package crdtstate

import (
	"os"
	"path/filepath"

	"github.com/pinfold/pinfold/internal/storage/disk"
)

// format names the layout of the state on disk. Change it whenever pinfold can no longer
// read what it wrote before, so that it does not call such a state damaged.
const format = "1\n"

// hasOtherFormat reports whether a version of pinfold with another format was the last to open the state.
func (s *State) hasOtherFormat() bool {
	if s.cfg.Dir == "" {
		return false
	}
	saved, err := os.ReadFile(filepath.Join(s.cfg.Dir, "format"))
	return os.IsNotExist(err) || err == nil && string(saved) != format
}

func (s *State) isEmptyDir() bool {
	entries, err := os.ReadDir(s.cfg.Dir)
	return err == nil && len(entries) == 0
}

// saveFormat records that this version can read the state.
func (s *State) saveFormat() {
	if s.hasOtherFormat() {
		_ = disk.WriteFile(filepath.Join(s.cfg.Dir, "format"), []byte(format)) // a peer must also start on a full disk; the next start tries again
	}
}
