package follow

import (
	"encoding/json"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"sync"

	"github.com/pinfold/pinfold/internal/folder"
)

// omissions stores what the last good pass of each folder has left out. An incomplete version must
// not look safe after a restart, when the next pass can be far off.
type omissions struct {
	dir string

	mu       sync.Mutex
	bySource map[string][]folder.Omission // of the sources whose file was read or written
	unsaved  map[string]bool              // sources whose file could not be written
}

func newOmissions(dir string) *omissions {
	return &omissions{dir: dir, bySource: map[string][]folder.Omission{}, unsaved: map[string]bool{}}
}

func (o *omissions) path(name string) string {
	return filepath.Join(o.dir, shortHash(name, 16)+".omitted")
}

func (o *omissions) get(name string) []folder.Omission {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Clone(o.load(name))
}

// load reads the file of a source once. o.mu must be held.
func (o *omissions) load(name string) []folder.Omission {
	omitted, isKnown := o.bySource[name]
	if isKnown {
		return omitted
	}

	if raw, err := os.ReadFile(o.path(name)); err == nil { // there is no file if nothing is left out
		_ = json.Unmarshal(raw, &omitted) // the next pass finds the entries again
	}
	o.bySource[name] = omitted
	return omitted
}

// set writes the file if it differs. After an error, get still returns the new value.
func (o *omissions) set(name string, omitted []folder.Omission) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if reflect.DeepEqual(o.load(name), omitted) && !o.unsaved[name] {
		return nil
	}

	o.bySource[name] = omitted
	err := o.save(name, omitted)
	o.unsaved[name] = err != nil
	return err
}

func (o *omissions) save(name string, omitted []folder.Omission) error {
	if len(omitted) == 0 {
		return os.RemoveAll(o.path(name))
	}

	raw, err := json.Marshal(omitted)
	if err != nil {
		return err
	}
	return writeLocal(o.path(name), raw)
}
