package follow

import (
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"sync"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/internal/storage/folder"
	"github.com/pinfold/pinfold/pinset"
)

// location is the part of a source that is never replicated. Only the user of this computer can
// set it. Otherwise any writer could make this peer read its disk, or call an HTTP API.
type location struct {
	Kind string `json:"kind"`
	Path string `json:"path,omitempty"` // path of a folder or in the MFS, or address of a node's API; "" for the own node
	Auth string `json:"auth,omitempty"` // secret for that API
	API  string `json:"api,omitempty"`  // for the MFS: address of its node's API; "" for the own node

	NoFiles bool        `json:"no_files,omitempty"` // whether the user has declined to follow the MFS of a node
	Repin   repinAnswer `json:"repin,omitzero"`

	FolderOptions
	NoSecrets  bool `json:"no_secrets,omitempty"`  // whether a missing Hidden means folder.NoSecrets, and not folder.NoHidden
	RawContent bool `json:"raw_content,omitempty"` // see pinset.Layout

	Private map[string]bool `json:"private,omitempty"` // the user's choice for results of folder.Tree.Private; true to take one

	AskedFor []peer.ID `json:"asked_for,omitempty"` // the other readers of a private folder when the user last chose about its secrets

	// The user's options; see Definition. A writer who changes the replicated ones could otherwise
	// make this peer read the source all the time, or let its versions expire.
	Keep    uint32            `json:"keep,omitempty"`
	Hold    uint32            `json:"hold,omitempty"`
	Every   uint32            `json:"every,omitempty"`
	Options map[string]string `json:"options,omitempty"`

	Schedule Schedule `json:"schedule,omitzero"`
	Renews   uint32   `json:"renews,omitempty"`

	From         string              `json:"from,omitempty"`  // stands for the folder in pinset.Notes.From
	PlacementKey pinset.PlacementKey `json:"place,omitempty"` // of the versions, if it is not the usual one
	Item         pinset.ItemID       `json:"item,omitempty"`  // that `pinfold add` has made of the folder

	Fetched  fetched `json:"fetched,omitzero"`
	Unpinned cid.Cid `json:"unpinned,omitzero"` // set if the user has removed the source with its pins; the newest of them
	Lacking  uint32  `json:"lacking,omitempty"` // see source.rememberRemoved
}

// definition returns the replicated part of a source that the given member watches.
func (l location) definition(self peer.ID) Definition {
	return Definition{Source: l.Kind, Peer: self, Keep: l.Keep, Schedule: l.Schedule, Hold: l.Hold, Every: l.Every, Options: l.Options, Renews: l.Renews, Format: l.format(), Hidden: l.hidden(), Ignored: uint32(len(l.Ignore)), Fetched: l.Fetched.Root}
}

// hidden returns which hidden files are read, or "" unless the source is a folder.
func (l location) hidden() folder.HiddenFiles {
	switch {
	case l.Kind != KindFolder:
		return ""
	case l.Hidden == nil && !l.NoSecrets:
		return folder.NoHidden
	}
	return folder.ChooseHidden(l.Hidden)
}

// readsLike reports whether two locations have options that mean the same.
func (l location) readsLike(other location) bool {
	meaning := func(at location) []any {
		rest := at.FolderOptions
		rest.Hidden = nil
		rest.LikeIPFS = false
		rest.Accept = nil
		return []any{at.hidden(), at.RawContent, rest}
	}
	return reflect.DeepEqual(meaning(l), meaning(other))
}

// localFile stores the locations of this peer's sources.
type localFile struct {
	dir, name string

	mu        sync.Mutex
	locations map[string]location // by the name of the source
}

func openLocal(dir string) (*localFile, error) { return openLocations(dir, "locations") }

func openLocations(dir, name string) (*localFile, error) {
	l := &localFile{dir: dir, name: name}
	raw, err := os.ReadFile(l.path())
	if err == nil {
		err = json.Unmarshal(raw, &l.locations)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, pinset.Invalid("read %s: %w", l.path(), err).
			WithOpenHint("move the file away. Then add the folders and nodes again: %s", pinset.DoFollowAdd)
	}
	return l, nil
}

func (l *localFile) path() string { return filepath.Join(l.dir, l.name) }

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

func (l *localFile) all() map[string]location {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.locations)
}

// forget removes the location of a source, if there is one.
func (l *localFile) forget(name string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, exists := l.locations[name]; !exists {
		return nil
	}
	delete(l.locations, name)
	_ = os.Remove(l.indexPath(name)) // only folders have one
	return l.save(l.locations)
}

func (l *localFile) save(locations map[string]location) error {
	raw, err := json.MarshalIndent(locations, "", "\t")
	if err != nil {
		return err
	}
	return writeLocal(l.path(), raw)
}

// writeLocal writes a file in Config.Dir, which may not exist yet.
func writeLocal(path string, content []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return disk.WriteFile(path, content)
}
