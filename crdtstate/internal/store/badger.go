package store

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"sync"
	"syscall"

	"github.com/dgraph-io/badger"
	"github.com/dgraph-io/badger/options"
	"github.com/dgraph-io/badger/table"
	"github.com/dgraph-io/badger/y"
	dsbadger "github.com/ipfs/go-ds-badger"

	"github.com/pinfold/pinfold/internal/storage/disk"
)

// badgerOptions returns the default options of go-ds-badger, but with smaller tables for
// home machines. Badger does not sync by itself, because Apply syncs once for a group of
// writes.
func badgerOptions() *dsbadger.Options {
	o := dsbadger.DefaultOptions
	o.GcInterval = 0
	o.SyncWrites = false
	o.Truncate = true // accept a log whose end was cut off in a crash
	o.CompactL0OnClose = false
	o.EventLogging = false
	o.ValueLogLoadingMode = options.FileIO
	o.MaxTableSize = 6 << 20 // a transaction can contain up to 15 % of this size
	o.NumMemtables = 2
	o.NumLevelZeroTables = 2
	o.LevelOneSize = 64 << 20
	o.ValueThreshold = 1 << 10   // longer values are only stored in the value log
	o.VerifyValueChecksum = true // otherwise, reading a damaged value can panic
	o.NumCompactors = 1
	o.ValueLogFileSize = 128 << 20
	return &o
}

type badgerDB struct {
	store  *dsbadger.Datastore
	db     *badger.DB // store.DB, which has ordered batches and scans of key ranges
	dir    string
	failed firstError

	mu      sync.Mutex // guards the fields current and current.users
	current *snapshot
}

// snapshot is a read transaction that all readers share until the next write. A new
// transaction often takes longer than reading a key.
type snapshot struct {
	tx    *badger.Txn
	users int // number of readers, plus one while new readers use this snapshot
}

// view calls f with a transaction that contains all finished writes.
func (b *badgerDB) view(f func(*badger.Txn) error) error {
	b.mu.Lock()
	s := b.current
	s.users++
	b.mu.Unlock()
	defer b.release(s)
	return f(s.tx)
}

func (b *badgerDB) release(s *snapshot) {
	b.mu.Lock()
	defer b.mu.Unlock()
	s.users--
	if s.users == 0 {
		s.tx.Discard()
	}
}

// renewSnapshot begins a new read transaction, so that new readers see the last write.
func (b *badgerDB) renewSnapshot() {
	b.mu.Lock()
	old := b.current
	b.current = &snapshot{b.db.NewTransaction(false), 1} // keep b.mu locked, so that a concurrent writer cannot replace this snapshot by an older one
	b.mu.Unlock()
	if old != nil {
		b.release(old)
	}
}

func openBadger(dir string) (DB, error) {
	if lacksMmap(dir) {
		return nil, fmt.Errorf("open badger: mmap: %w", syscall.ENODEV)
	}
	removeAppleDoubles(dir)
	listed, err := listedTables(dir)
	if err != nil {
		return nil, fmt.Errorf("open badger: %w", err)
	}

	store, err := dsbadger.NewDatastore(dir, badgerOptions())
	if err != nil {
		return nil, fmt.Errorf("open badger: %w", err)
	}
	if err := checkTables(store.DB, dir, listed); err != nil {
		return nil, errors.Join(err, store.Close())
	}

	b := &badgerDB{store: store, db: store.DB, dir: dir}
	b.renewSnapshot()
	return b, nil
}

// removeAppleDoubles removes the files in which a Mac keeps the attributes of badger's logs on
// foreign disks. Badger v1.6.2 would take them for logs, and refuse to open.
func removeAppleDoubles(dir string) {
	names, _ := fs.Glob(os.DirFS(dir), "._*.vlog") // the pattern is valid
	for _, name := range names {
		_ = os.Remove(filepath.Join(dir, name)) // badger reports a file that stays
	}
}

// lacksMmap reports whether the file system of a directory refuses to map files. Badger v1.6.2 would open a
// new store there, and then try for ever to write its first table.
func lacksMmap(dir string) bool {
	f, err := os.CreateTemp(dir, "probe-*")
	if err != nil {
		return false // badger reports why it cannot write
	}
	defer os.Remove(f.Name())
	defer f.Close()

	mapped, err := y.Mmap(f, false, 1)
	if err == nil {
		_ = y.Munmap(mapped)
	}
	return errors.Is(err, syscall.ENODEV)
}

// listedTables returns the tables in badger's manifest by their IDs. A new store has none.
func listedTables(dir string) (map[uint64]badger.TableManifest, error) {
	f, err := os.Open(filepath.Join(dir, badger.ManifestFilename))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()

	manifest, _, err := badger.ReplayManifestFile(f)
	return manifest.Tables, err
}

// checkTables returns an error if db lacks a table that the manifest listed before db was opened.
// Badger v1.6.2 opens a store without its damaged tables, and returns no error.
func checkTables(db *badger.DB, dir string, listed map[uint64]badger.TableManifest) error {
	missing := maps.Clone(listed)
	for _, opened := range db.Tables(false) {
		delete(missing, opened.ID)
	}
	if len(missing) == 0 {
		return nil
	}

	// A compaction may have replaced tables meanwhile. It removes them from the manifest first.
	stillListed, err := listedTables(dir)
	if err != nil {
		return fmt.Errorf("check badger's tables: %w", err)
	}
	for id := range missing {
		if _, ok := stillListed[id]; ok {
			return fmt.Errorf("a part of the database is damaged: table %s has a wrong checksum", table.NewFilename(id, dir))
		}
	}
	return nil
}

func (b *badgerDB) Get(key []byte) (value []byte, err error) {
	err = b.view(func(tx *badger.Txn) error {
		item, err := tx.Get(key)
		if err != nil {
			return err
		}
		value, err = item.ValueCopy(nil)
		return err
	})
	if errors.Is(err, badger.ErrKeyNotFound) {
		return nil, ErrNotFound
	}
	if err != nil {
		return nil, fmt.Errorf("read badger: %w", err)
	}
	return value, nil
}

func (b *badgerDB) Scan(from, to []byte, f func(key, value []byte) error) error {
	return stopped(b.view(func(tx *badger.Txn) error {
		opt := badger.DefaultIteratorOptions
		opt.PrefetchValues = false
		opt.Prefix = commonPrefix(from, to) // lets badger skip tables that cannot contain any of the keys

		// If badger v1.6.2 hid the deleted keys, it would read on past the range until it finds a live one.
		// After a mass removal, each short scan would then visit thousands of keys.
		opt.AllVersions = true
		it := tx.NewIterator(opt)
		defer it.Close()

		var last []byte
		for it.Seek(from); it.Valid() && (to == nil || bytes.Compare(it.Item().Key(), to) < 0); it.Next() {
			item := it.Item()
			isOlder := bytes.Equal(item.Key(), last) // the newest version of a key comes first
			last = item.KeyCopy(last)
			if isOlder || item.IsDeletedOrExpired() {
				continue
			}

			if err := item.Value(func(value []byte) error { return f(item.Key(), value) }); err != nil {
				return err
			}
		}
		return nil
	}))
}

func commonPrefix(a, b []byte) []byte {
	for i := range a {
		if i >= len(b) || a[i] != b[i] {
			return a[:i]
		}
	}
	return a
}

// Apply implements DB. After a failed write, it refuses all further writes, because
// badger v1.6.2 would lose them.
func (b *badgerDB) Apply(batch *Batch, durable bool) (err error) {
	if err := b.failed.get(); err != nil {
		return fmt.Errorf("an earlier write failed; if this message stays, restart pinfold: %w", err)
	}
	defer func() { b.failed.set(err) }()

	if len(batch.Entries) > 0 {
		err = b.write(batch.Entries)
		b.renewSnapshot() // let readers see the batch, or the part of it that was written before an error
	}
	if err != nil {
		return fmt.Errorf("write badger: %w", err)
	}
	if !durable {
		return nil
	}
	if err := b.db.Sync(); err != nil {
		return fmt.Errorf("sync badger: %w", err)
	}
	return nil
}

// write writes the entries in order. It uses as few transactions as possible.
func (b *badgerDB) write(entries []Entry) error {
	tx := b.db.NewTransaction(true)
	defer func() { tx.Discard() }()
	for _, e := range entries {
		err := e.writeTo(tx)
		if errors.Is(err, badger.ErrTxnTooBig) {
			if err := tx.Commit(); err != nil {
				return err
			}
			tx = b.db.NewTransaction(true)
			err = e.writeTo(tx)
		}
		if err != nil {
			return err
		}
	}
	return tx.Commit()
}

func (e Entry) writeTo(tx *badger.Txn) error {
	if e.Remove {
		return tx.Delete(e.Key)
	}
	return tx.Set(e.Key, e.Value)
}

// Close writes the memory table to disk, so that the next Open is fast. If the disk
// accepts no writes, Close does not wait for badger v1.6.2, which would retry forever. Nothing
// is lost, because badger's log contains everything.
func (b *badgerDB) Close() error {
	b.release(b.current)
	if free, err := disk.Free(b.dir); err == nil && free < closeSpace || CheckWritable(b.dir, 1) != nil {
		go b.store.Close()
		return nil
	}
	return b.store.Close()
}
