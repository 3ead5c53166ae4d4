package follow

import (
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"sync"

	"github.com/pinfold/pinfold/internal/disk"
	"github.com/pinfold/pinfold/pinset"
)

// location is the part of a source that is never replicated. Only the user of this computer can
// set it. Otherwise any writer could make this peer read its disk, or call an HTTP API.
type location struct {
	Kind   string `json:"kind"`
	Path   string `json:"path,omitempty"`   // path of a folder or in the MFS, name of a list, or address of a node's API; "" for the own node
	Auth   string `json:"auth,omitempty"`   // secret for that API
	Hidden bool   `json:"hidden,omitempty"` // whether a folder includes names that begin with a dot

	// The user's options; see Definition. A writer who changes the replicated ones could otherwise
	// make this peer read the source all the time, or let its versions expire.
	Keep    uint32            `json:"keep,omitempty"`
	Hold    uint32            `json:"hold,omitempty"`
	Every   uint32            `json:"every,omitempty"`
	Options map[string]string `json:"options,omitempty"`
}

// localFile stores the locations of this peer's sources.
type localFile struct {
	dir string

	mu        sync.Mutex
	locations map[string]location // by the name of the source
}

func openLocal(dir string) (*localFile, error) {
	l := &localFile{dir: dir}
	raw, err := os.ReadFile(l.path())
	if err == nil {
		err = json.Unmarshal(raw, &l.locations)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, pinset.Invalid("read %s: %w", l.path(), err).
			WithHint("move the file away. Then add the folders and nodes again: pinfold follow add")
	}
	return l, nil
}

func (l *localFile) path() string { return filepath.Join(l.dir, "locations") }

// indexPath returns the path of the file with the index of a folder.
func (l *localFile) indexPath(name string) string {
	return filepath.Join(l.dir, shortHash(name, 16)+".index")
}

func (l *localFile) get(name string) location {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.locations[name]
}

func (l *localFile) set(name string, at location) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	next := map[string]location{}
	maps.Copy(next, l.locations)
	next[name] = at
	if err := l.save(next); err != nil {
		return err
	}
	l.locations = next
	return nil
}

// retain forgets the sources for which keep returns false.
func (l *localFile) retain(keep func(name string, at location) bool) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	before := len(l.locations)
	for name, at := range l.locations {
		if !keep(name, at) {
			delete(l.locations, name)
			_ = os.Remove(l.indexPath(name)) // only folders have one
		}
	}
	if len(l.locations) == before {
		return nil
	}
	return l.save(l.locations)
}

func (l *localFile) save(locations map[string]location) error {
	raw, err := json.MarshalIndent(locations, "", "\t")
	if err != nil {
		return err
	}
	return l.write(l.path(), raw)
}

func (l *localFile) write(path string, content []byte) error {
	if err := os.MkdirAll(l.dir, 0o700); err != nil {
		return err
	}
	return disk.WriteFile(path, content)
}
