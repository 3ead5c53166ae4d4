// Package guarddb keeps guard.Known in a bbolt file, so the number of private files costs no memory. The peers and the
// commands of a computer share that file, and each has it open only for a moment.
package guarddb

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"go.etcd.io/bbolt"

	"github.com/pinfold/pinfold/internal/storage/guard"
	"github.com/pinfold/pinfold/pinset"
)

// In returns what is known in a data directory.
func In(dir string) guard.Known {
	return guard.Known{DB: file(filepath.Join(dir, "private-files")), Format6: filepath.Join(dir, "private-paths")}
}

// file is a guard.DB.
type file string

const lockTime = time.Minute

func (f file) open(isReadOnly bool) (*bbolt.DB, error) {
	db, err := bbolt.Open(string(f), 0o600, &bbolt.Options{ReadOnly: isReadOnly, Timeout: lockTime})
	if err != nil {
		return nil, pinset.Invalid("open %s: %w", f, err).WithHint("if the file is damaged, move it away. Then add your private folders again, with --private")
	}
	return db, nil
}

func (f file) Read(read func(guard.Tables)) error {
	switch info, err := os.Stat(string(f)); {
	case errors.Is(err, fs.ErrNotExist), err == nil && info.Size() == 0: // it may just be made
		read(nil)
		return nil
	case err != nil:
		return err
	}

	db, err := f.open(true)
	if err != nil {
		return err
	}
	err = db.View(func(tx *bbolt.Tx) error {
		if first, _ := tx.Cursor().First(); first == nil {
			read(nil)
			return nil
		}
		read(&tables{tx: tx})
		return nil
	})
	return errors.Join(err, db.Close())
}

// errNothingNew spares a transaction its syncs.
var errNothingNew = errors.New("nothing is new")

func (f file) Write(write func(guard.Tables) error) error {
	db, err := f.open(false)
	if err != nil {
		return err
	}

	err = db.Update(func(tx *bbolt.Tx) error {
		t := &tables{tx: tx}
		if err := write(t); err != nil || t.hasChanged {
			return err
		}
		return errNothingNew
	})
	if errors.Is(err, errNothingNew) {
		err = nil
	}
	return errors.Join(err, db.Close())
}

// tables is a guard.Tables.
type tables struct {
	tx         *bbolt.Tx
	hasChanged bool
}

func (t *tables) Each(table string, prefix []byte, yield func(key, value []byte) bool) {
	bucket := t.tx.Bucket([]byte(table))
	if bucket == nil {
		return
	}

	cursor := bucket.Cursor()
	key, value := cursor.Seek(prefix)
	for key != nil && bytes.HasPrefix(key, prefix) && yield(key, value) {
		key, value = cursor.Next()
	}
}

func (t *tables) Put(table string, key, value []byte) error {
	bucket, err := t.tx.CreateBucketIfNotExists([]byte(table))
	if err != nil {
		return err
	}
	if old := bucket.Get(key); old != nil && bytes.Equal(old, value) {
		return nil
	}

	t.hasChanged = true
	return bucket.Put(key, value)
}
