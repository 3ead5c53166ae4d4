package rescue

import (
	"os"
	"path/filepath"

	"github.com/pinfold/pinfold/internal/dag/private"
	"github.com/pinfold/pinfold/pinset"
)

// savedFolder is the encrypted folder of a private item, as somebody without its key has saved it.
type savedFolder struct {
	*private.Saved
	name string
}

// addSaved adds a directory that is such a folder, or else those directly in it.
func (d *Disks) addSaved(dir string) (isFound bool, _ error) {
	candidates := []string{dir}
	if !private.IsSaved(dir) {
		entries, _ := os.ReadDir(dir) // add has read it
		for _, e := range entries {
			candidates = append(candidates, filepath.Join(dir, e.Name()))
		}
	}

	for _, at := range candidates {
		if !private.IsSaved(at) {
			continue
		}
		saved, err := private.OpenSaved(at)
		if err != nil {
			return false, err
		}
		d.saved = append(d.saved, savedFolder{saved, filepath.Base(at)})
		isFound = true
	}
	return isFound, nil
}

// SavedItems returns the encrypted folders that were saved as files.
func (d *Disks) SavedItems() (items []pinset.Pin) {
	for _, folder := range d.saved {
		items = append(items, pinset.Pin{CID: folder.Root, Name: folder.name})
	}
	return items
}
