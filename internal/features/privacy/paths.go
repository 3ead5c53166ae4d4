package privacy

import (
	"os"
	"path/filepath"
	"slices"

	"github.com/pinfold/pinfold/internal/storage/guard"
	"github.com/pinfold/pinfold/pinset"
)

// Paths knows what is private on this computer, for all its clusters.
type Paths struct {
	Known guard.Known
	// Followed returns the folders that are followed in plain. Their next scan could meet a file that is half written.
	Followed func() ([]string, error)
}

// isWithin reports whether a path is a folder, or inside it. A disk can ignore case, so it also compares the files.
func isWithin(path, folder string) bool {
	path, folder = guard.Resolved(path), guard.Resolved(folder)
	outer, outerErr := os.Stat(folder)
	for ; path != folder; path = filepath.Dir(path) {
		if info, err := os.Stat(path); err == nil && outerErr == nil && os.SameFile(info, outer) {
			return true
		}
		if filepath.Dir(path) == path {
			return false
		}
	}
	return true
}

func isFolder(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// checkPrivate returns an error if a path is inside a folder that is followed in plain.
func (p Paths) checkPrivate(path string) error {
	followed, err := p.Followed()
	for _, folder := range followed {
		if isWithin(path, folder) {
			return pinset.Errorf(pinset.KindConflict, "%s is followed without --private, so all members get what is in it", folder).
				WithHint("use a folder outside it, or first stop following it: %s", pinset.DoFollowRm.With("NAME"))
		}
	}
	return err
}

// CheckTarget returns an error if decrypted files may not be saved at or below a path.
func (p Paths) CheckTarget(path string) error {
	followed, err := p.Followed()
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(followed, func(folder string) bool { return isWithin(folder, path) }); i >= 0 {
		path = followed[i]
	}
	return p.checkPrivate(path)
}

// UsePaths remembers private paths before their item exists, unless one of them may not be private.
func (s *Service) UsePaths(paths ...string) error {
	var lessons []guard.Lesson
	for _, path := range paths {
		if err := s.cfg.Paths.checkPrivate(path); err != nil {
			return err
		}
		l := guard.Lesson{Item: guard.Unpinned(path)}
		l.AddPlace(path)
		lessons = append(lessons, l)
	}
	return s.Known().Learn(lessons...)
}

func (s *Service) notePlace(it guard.Item, path string) error {
	it.Path = []byte(path)
	l := guard.Lesson{Item: it}
	l.AddPlace(path)
	return s.Known().Learn(l)
}
