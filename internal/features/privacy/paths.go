package privacy

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

// Paths knows what is private on this computer, for all its clusters. A forgotten flag must not reveal it.
type Paths struct {
	File string
	// Followed returns the folders that are followed in plain. Their next scan would send what is put there.
	Followed func() ([]string, error)
}

// changingPaths is shared by the peers of a program, as their file is.
var changingPaths sync.Mutex

// place is a private file or folder. Its birth finds it again after it has moved on its disk.
type place struct {
	Path   []byte     `json:"path"` // need not be UTF-8
	Birth  disk.Birth `json:"birth,omitzero"`
	IsFile bool       `json:"file,omitempty"`
}

func (p Paths) load() (all []place, err error) {
	raw, err := os.ReadFile(p.File)
	if err == nil {
		err = json.Unmarshal(raw, &all)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, pinset.Invalid("read %s: %w", p.File, err).WithHint("move the file away. Then add your private folders again, with --private")
	}
	return all, nil
}

// resolved returns a path without symbolic links, as far as it exists.
func resolved(path string) string {
	if real, err := filepath.EvalSymlinks(path); err == nil || filepath.Dir(path) == path {
		return filepath.Clean(real)
	}
	return filepath.Join(resolved(filepath.Dir(path)), filepath.Base(path))
}

// isWithin reports whether a path is a folder, or inside it. A disk can ignore case, so it also compares the files.
func isWithin(path, folder string) bool {
	path, folder = resolved(path), resolved(folder)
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

// Remember notes a private path.
func (p Paths) Remember(path string) error {
	changingPaths.Lock()
	defer changingPaths.Unlock()
	all, err := p.load()
	now := place{[]byte(resolved(path)), disk.BirthOf(resolved(path)), !isFolder(path)}
	if err != nil || slices.ContainsFunc(all, func(known place) bool { return bytes.Equal(known.Path, now.Path) && known.Birth == now.Birth }) {
		return err
	}

	// An editor makes a new file each time that it saves, and a folder that has moved is found now.
	all = slices.DeleteFunc(all, func(known place) bool { return bytes.Equal(known.Path, now.Path) && now.IsFile })
	for i, known := range all {
		if known.Birth == now.Birth {
			all[i].Birth = disk.Birth{}
		}
	}
	raw, _ := json.Marshal(append(all, now)) // cannot fail
	return writeFile(p.File, raw)
}

func isFolder(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// CheckPlain returns an error if a path is at, inside or above a private one, wherever that is now.
func (p Paths) CheckPlain(paths ...string) error {
	all, err := p.load()
	for _, known := range all {
		for _, path := range paths {
			if isWithin(path, string(known.Path)) || isWithin(string(known.Path), path) {
				return errMayBePrivate("you have added %s as private, and all members could read it now", known.Path)
			}
		}
	}
	return cmp.Or(err, checkMoved(all, paths))
}

// CheckMoved is like CheckPlain, but only for what has moved there. A folder that is followed in plain needs that at each scan.
func (p Paths) CheckMoved(path string) error {
	all, err := p.load()
	return cmp.Or(err, checkMoved(all, []string{path}))
}

func checkMoved(all []place, paths []string) error {
	for at, known := range movedAround(all, paths) {
		return errMayBePrivate("you have added %s as private when it was %s, and all members could read it now", at, known.Path)
	}
	return nil
}

// ForgetMoved lets CheckMoved accept what is there now.
func (p Paths) ForgetMoved(path string) error {
	changingPaths.Lock()
	defer changingPaths.Unlock()
	all, err := p.load()
	hasChanged := false
	for _, known := range movedAround(all, []string{path}) {
		known.Birth = disk.Birth{}
		hasChanged = true
	}
	if !hasChanged {
		return err
	}
	raw, _ := json.Marshal(all) // cannot fail
	return writeFile(p.File, raw)
}

// movedAround yields the places that have moved above, to or below some paths, with their new paths.
func movedAround(all []place, paths []string) iter.Seq2[string, *place] {
	moved := map[disk.Birth]*place{}
	hasFiles := false
	for i, known := range all {
		if known.Birth != (disk.Birth{}) && known.Birth != disk.BirthOf(string(known.Path)) {
			moved[known.Birth] = &all[i]
			hasFiles = hasFiles || known.IsFile
		}
	}

	return func(yield func(string, *place) bool) {
		goesOn := len(moved) > 0
		visit := func(at string) {
			if known := moved[disk.BirthOf(at)]; known != nil && goesOn {
				goesOn = yield(at, known)
			}
		}
		for i := 0; goesOn && i < len(paths); i++ {
			path := resolved(paths[i])
			for above := filepath.Dir(path); above != filepath.Dir(above); above = filepath.Dir(above) {
				visit(above)
			}
			_ = filepath.WalkDir(path, func(at string, e fs.DirEntry, err error) error { // the add reports what cannot be read
				if err == nil && (e.IsDir() || hasFiles) {
					visit(at)
				}
				return nil
			})
		}
	}
}

// CheckPrivate returns an error if a path is inside a folder that is followed in plain.
func (p Paths) CheckPrivate(path string) error {
	followed, err := p.Followed()
	for _, folder := range followed {
		if isWithin(path, folder) {
			return pinset.Errorf(pinset.KindConflict, "%s is followed without --private, so all members get what is in it", folder).
				WithHint("use a folder outside it, or first stop following it: %s", pinset.DoFollowRm.With("NAME"))
		}
	}
	return err
}

// Check returns an error if some paths may not be used for AddPlain or SaveFiles.
func (p Paths) Check(purpose string, paths ...string) error {
	switch purpose {
	case AddPlain:
		return p.CheckPlain(paths...)
	case SaveFiles:
		return eachPath(paths, p.checkTarget)
	}
	return pinset.Invalid("purpose is %q: want private, plain or get", purpose)
}

// checkTarget returns an error if decrypted files may not be saved at or below a path.
func (p Paths) checkTarget(path string) error {
	followed, err := p.Followed()
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(followed, func(folder string) bool { return isWithin(folder, path) }); i >= 0 {
		path = followed[i]
	}
	return p.CheckPrivate(path)
}
