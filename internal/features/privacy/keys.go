package privacy

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/dag/private"
	"github.com/pinfold/pinfold/internal/features/privacy/sheet"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

// addedFile is in the directory of Keys. It exists from the first private item of this directory on.
const addedFile = "added"

// Drawer knows of the member's sheet; see package datadir.
type Drawer interface {
	// Sheet returns what would be printed now.
	Sheet() (sheet.Sheet, error)
	Copies() sheet.Copies
	ChangeCopies(func(*sheet.Copies) error) error
}

// Keys has a member's reading key, and the further keys from its earlier computers. It is safe for concurrent use.
type Keys struct {
	file    string // the further keys, as age reads them
	dir     string
	member  identity.Key
	own     private.Key
	drawer  Drawer
	hasSeed func() bool

	mu      sync.Mutex
	more    []private.Key
	keyring *private.Keyring
}

// OpenKeys reads the further keys in a file, which need not exist. The package keeps its other files beside that.
// hasSeed reports whether the member's key follows from the settings.
func OpenKeys(file string, member identity.Key, drawer Drawer, hasSeed func() bool) (*Keys, error) {
	k := &Keys{file: file, dir: filepath.Dir(file), member: member, own: private.KeyOf(member), drawer: drawer, hasSeed: hasSeed}
	if member.Further() != "" {
		typed, _ := sheet.Read(member.Further()) // a damaged line must not stop the peer; no-key then asks for the sheet
		k.more = typed.Keys()
	}

	text, err := os.ReadFile(file)
	if err == nil {
		var added sheet.Typed
		added, err = sheet.Read(string(text))
		k.more = union(k.more, added.Keys())
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, pinset.Invalid("read %s: %v", file, pinset.Message(err)).
			WithOpenHint("move the file away. Then give your sheets again: %s", pinset.DoKeyAdd.With("FILE"))
	}
	k.keyring = private.NewKeyring(k.All()...)
	return k, nil
}

func (k *Keys) path(name string) string { return filepath.Join(k.dir, name) }

// All returns the member's own key, and then the further ones.
func (k *Keys) All() []private.Key {
	k.mu.Lock()
	defer k.mu.Unlock()
	return append([]private.Key{k.own}, k.more...)
}

// Ring returns all keys for decrypting.
func (k *Keys) Ring() *private.Keyring {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.keyring
}

// add stores further keys, and returns how many of them are new.
func (k *Keys) add(keys []private.Key) (int, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	all := union(append([]private.Key{k.own}, k.more...), keys)
	var text []byte
	for _, key := range all[1:] {
		text = fmt.Appendln(text, key.Secret())
	}

	added := len(all) - 1 - len(k.more)
	if added == 0 {
		return 0, nil
	}
	if err := writeFile(k.file, text); err != nil {
		return 0, err
	}
	k.more, k.keyring = all[1:], private.NewKeyring(all...)
	return added, nil
}

func union(all, more []private.Key) []private.Key {
	for _, key := range more {
		if !slices.ContainsFunc(all, func(known private.Key) bool { return known.ID == key.ID }) {
			all = append(all, key)
		}
	}
	return all
}

func writeFile(path string, content []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return disk.WriteFile(path, content)
}

// saved returns the IDs of the keys that would outlive this computer.
func (k *Keys) saved() (ids []string) {
	copies := k.drawer.Copies()
	for i, key := range k.All() {
		if copies.Has(key.ID) || i == 0 && k.hasSeed() {
			ids = append(ids, key.ID)
		}
	}
	return ids
}

// existsTwice reports whether the member's own reading key would outlive this computer.
func (k *Keys) existsTwice() bool { return slices.Contains(k.saved(), k.own.ID) }

// Describe returns a member record with what the others need to know of the keys.
func (k *Keys) Describe(r identity.Record) identity.Record {
	reading := identity.Reading{Key: k.own.ID, SavedKeys: k.saved(), HasPrivate: r.Reading().HasPrivate || disk.Exists(k.path(addedFile))}
	reading.IsSaved = slices.Contains(reading.SavedKeys, k.own.ID)
	for _, key := range k.All()[1:] {
		reading.MoreKeys = append(reading.MoreKeys, key.ID)
	}
	return r.WithReading(k.own.Public, reading)
}
