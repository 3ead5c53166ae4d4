package privacy

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/dag/private"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

// The files in the directory of Keys, besides the further keys and those of store.
const (
	confirmFile = "confirmed" // exists once a person has typed the end of the sheet; it has the ID of that key
	addedFile   = "added"     // exists from the first private item of this directory on
)

// Keys has a member's reading key, and the further keys from its earlier computers. It is safe for concurrent use.
type Keys struct {
	file    string // the further keys, as age reads them
	dir     string
	member  identity.Key
	own     private.Key
	isSaved func() bool

	mu      sync.Mutex
	more    []private.Key
	keyring *private.Keyring
}

// OpenKeys reads the further keys in a file, which need not exist. The package keeps its other files beside that.
// isSaved reports whether the member's key is also on another disk.
func OpenKeys(file string, member identity.Key, isSaved func() bool) (*Keys, error) {
	k := &Keys{file: file, dir: filepath.Dir(file), member: member, own: private.KeyOf(member), isSaved: isSaved}
	if member.Further() != "" {
		typed, _ := private.ParseKeys(member.Further()) // a damaged line must not stop the peer; no-key then asks for the sheet
		k.more = typed.Keys
	}

	text, err := os.ReadFile(file)
	if err == nil {
		var added private.Typed
		added, err = private.ParseKeys(string(text))
		k.more = union(k.more, added.Keys)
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

// existsTwice reports whether the member's own reading key would outlive this computer.
func (k *Keys) existsTwice() bool {
	confirmed, _ := os.ReadFile(k.path(confirmFile)) // usually there is none
	return string(confirmed) == k.own.ID || k.isSaved()
}

// Describe returns a member record with what the others need to know of the keys.
func (k *Keys) Describe(r identity.Record) identity.Record {
	before := r.Reading()
	reading := identity.Reading{Key: k.own.ID, IsSaved: k.existsTwice(), HasPrivate: before.HasPrivate || disk.Exists(k.path(addedFile))}
	for _, key := range k.All()[1:] {
		reading.MoreKeys = append(reading.MoreKeys, key.ID)
	}
	return r.WithReading(k.own.Public, reading)
}

// confirmLength is the length of a key's checksum.
const confirmLength = 6

// sheet returns a text for paper, which age also reads as a file of keys.
func (k *Keys) sheet(cluster, member string) string {
	var secrets []string
	for _, key := range slices.Backward(k.All()) { // the own one ends the sheet
		secrets = append(secrets, key.Secret())
	}
	_, script, _ := strings.Cut(private.Readme, "\n> ")

	return fmt.Sprintf(`# pinfold key sheet. Whoever has it can open your private items.
# Cluster: %.60q
# Member:  %.60q, %s
#
# On a new computer:  pinfold key add FILE
# From a disk:        pinfold get --all --disk DIR --key FILE -o OUT
# Without pinfold, save this without the #, and in an item's folder run:
# sh SCRIPT FILE OUT
#
#   %s
#
# FILE needs only what follows. After its 1, a key has no B, I and O.

%s
`, cluster, member, k.member.ID(), strings.ReplaceAll(strings.TrimSpace(script), "\n> ", "\n#   "), strings.Join(secrets, "\n"))
}

// confirm notes that a person has the sheet, if they have typed its end.
func (k *Keys) confirm(typed string) error {
	secret := k.own.Secret()
	if !strings.EqualFold(strings.TrimSpace(typed), secret[len(secret)-confirmLength:]) {
		return pinset.Invalid("these are not the last %d characters of the sheet", confirmLength).WithHint("look at the end of its last line")
	}
	return writeFile(k.path(confirmFile), []byte(k.own.ID))
}
