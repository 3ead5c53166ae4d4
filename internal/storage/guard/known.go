package guard

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"

	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

// Known is what a computer knows of private files, for all its clusters. Zero knows nothing, and cannot learn.
type Known struct {
	DB      DB
	Format6 string // path of the file in which that format has the private paths
}

// DB stores a Known; see package guarddb.
type DB interface {
	// Read gives nil to the function if nothing was ever written.
	Read(func(Tables)) error
	Write(func(Tables) error) error
}

// Tables are sorted maps, during one transaction.
type Tables interface {
	Each(table string, prefix []byte, yield func(key, value []byte) bool)
	Put(table string, key, value []byte) error
}

// Item describes a private item.
type Item struct {
	ID      pinset.ItemID `json:"-"`
	Name    string        `json:"name"`
	Path    []byte        `json:"path,omitempty"`    // from which it was last added; need not be UTF-8
	Version string        `json:"version,omitempty"` // CID of the last version whose files were all noted
}

// Unpinned returns the item that stands for a private path as long as its ID is not known.
func Unpinned(path string) Item {
	return Item{ID: pinset.ItemIDFor("path " + path), Name: filepath.Base(path), Path: []byte(path)}
}

// Each key in the first two tables ends with the ID of an item, and has no value.
const (
	filesTable  = "files"  // by size and hash
	placesTable = "places" // by a hash of the path, and of the disk.Birth
	itemsTable  = "items"
)

const hashLength = 20

func fileKey(size uint64, pieces []Sum) []byte {
	hash := sha256.New()
	for _, sum := range pieces {
		hash.Write(sum[:])
	}
	return hash.Sum(binary.BigEndian.AppendUint64(nil, size))[:8+hashLength]
}

// placeKeys returns the keys of a path without symbolic links. Its birth finds it again after it has moved on its disk.
func placeKeys(path string, birth disk.Birth) [][]byte {
	byPath := sha256.Sum256([]byte(path))
	if birth == (disk.Birth{}) {
		return [][]byte{byPath[:hashLength]}
	}

	byBirth := binary.BigEndian.AppendUint64([]byte("born"), uint64(birth.Time))
	return [][]byte{byPath[:hashLength], binary.BigEndian.AppendUint64(byBirth, birth.Inode)}
}

// Resolved returns a full path without symbolic links, as far as it exists.
func Resolved(path string) string {
	path, _ = filepath.Abs(path) // fails only without a working directory, and the path then cannot be read either
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		return resolved
	}
	if filepath.Dir(path) == path {
		return path
	}
	return filepath.Join(Resolved(filepath.Dir(path)), filepath.Base(path))
}

// Lesson has what a computer learns about one private item.
type Lesson struct {
	Item // its empty fields stay as they were

	files, places [][]byte
}

// AddFile notes the content of a file. An empty one is no secret.
func (l *Lesson) AddFile(size uint64, pieces []Sum) {
	if size > 0 {
		l.files = append(l.files, fileKey(size, pieces))
	}
	if len(pieces) > 1 {
		l.files = append(l.files, fileKey(anyLargeSize, pieces[:1]))
	}
}

// AddPlace notes a file, or a folder with all that is put into it.
func (l *Lesson) AddPlace(path string) {
	path = Resolved(path)
	l.places = append(l.places, placeKeys(path, disk.BirthOf(path))...)
}

// Learn stores some lessons. Nothing is ever forgotten, because older versions and copies outlive a change.
func (k Known) Learn(lessons ...Lesson) error {
	if err := k.Read(func(View) {}); err != nil { // takes over the file of format 6
		return err
	}
	return k.write(lessons)
}

func (k Known) write(lessons []Lesson) error {
	return k.DB.Write(func(t Tables) error {
		for _, l := range lessons {
			if err := l.store(t); err != nil {
				return err
			}
		}
		return nil
	})
}

func (l Lesson) store(t Tables) error {
	for table, keys := range map[string][][]byte{filesTable: l.files, placesTable: l.places} {
		slices.SortFunc(keys, bytes.Compare) // in another order, one large transaction takes quadratic time
		for _, key := range keys {
			if err := t.Put(table, slices.Concat(key, itemKey(l.ID)), []byte{}); err != nil {
				return err
			}
		}
	}

	item := View{t}.Item(l.ID)
	item.Name = cmp.Or(l.Name, item.Name)
	item.Version = cmp.Or(l.Version, item.Version)
	if l.Path != nil {
		item.Path = l.Path
	}
	value, _ := json.Marshal(item) // cannot fail for these types
	return t.Put(itemsTable, itemKey(l.ID), value)
}

func itemKey(id pinset.ItemID) []byte { return binary.BigEndian.AppendUint64(nil, uint64(id)) }

// migrate takes over the private paths of format 6. Their file stays for a user who goes back to that release.
func (k Known) migrate() error {
	old := k.Format6
	raw, err := os.ReadFile(old)
	var places []struct {
		Path  []byte     `json:"path"`
		Birth disk.Birth `json:"birth"`
	}
	if err := cmp.Or(err, json.Unmarshal(raw, &places)); err != nil {
		return pinset.Invalid("read %s: %w", old, err).WithHint("move the file away. Then add your private folders again, with --private")
	}

	var lessons []Lesson
	for _, p := range places {
		lessons = append(lessons, Lesson{Item: Unpinned(string(p.Path)), places: placeKeys(string(p.Path), p.Birth)})
	}
	return k.write(lessons)
}

// Read calls a function with what is known now. Nobody can learn meanwhile, so it must not take long.
func (k Known) Read(f func(View)) error {
	if k.DB == nil {
		f(View{})
		return nil
	}

	mustMigrate := false
	err := k.DB.Read(func(t Tables) {
		mustMigrate = t == nil && disk.Exists(k.Format6)
		if !mustMigrate {
			f(View{t})
		}
	})
	if err != nil || !mustMigrate {
		return err
	}

	if err := k.migrate(); err != nil {
		return err
	}
	return k.DB.Read(func(t Tables) { f(View{t}) })
}
