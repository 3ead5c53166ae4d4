package packs

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/internal/storage/pebbledb"
)

// The first byte of a key says what it is.
const (
	blockKey = 'b' // and a multihash; the value is an entry
	packKey  = 'p' // and a number; the value is a packRecord
	saveKey  = 's' // and a number and the ID of the index; the value is a saveRecord
)

func numberKey(kind byte, n uint64) []byte { return binary.BigEndian.AppendUint64([]byte{kind}, n) }

// entry says where a block is. The zero value means nowhere.
type entry struct {
	section
	pack   uint64
	stored int64 // Unix time of the last store

	isDamaged bool // see MarkDamaged
}

func (e entry) isAt(other entry) bool { return e.pack == other.pack && e.start == other.start }

const (
	flagLeaf = 1 << iota
	flagDamaged
)

func (e entry) encode() (raw []byte) {
	var flags uint64
	if e.isLeaf {
		flags |= flagLeaf
	}
	if e.isDamaged {
		flags |= flagDamaged
	}
	for _, n := range []uint64{e.pack, uint64(e.start), uint64(e.head), uint64(e.size), uint64(e.stored), flags} {
		raw = binary.AppendUvarint(raw, n)
	}
	return raw
}

func decodeEntry(raw []byte) (entry, error) {
	var v [6]uint64
	for i := range v {
		var n int
		if v[i], n = binary.Uvarint(raw); n <= 0 {
			return entry{}, errIndexDamaged
		}
		raw = raw[n:]
	}
	return entry{section{int64(v[1]), int32(v[2]), int32(v[3]), v[5]&flagLeaf != 0}, v[0], int64(v[4]), v[5]&flagDamaged != 0}, nil
}

// saveRecord is written with each save, which also deletes that of the save before. Only the record with
// number 0 stays. So other records than that and one more show that pebble has lost a save without an error,
// or that somebody has copied the files of another index into this one.
type saveRecord struct {
	Run      string // the beginning of the names of the packs that can have grown since; "" after Close
	LastPack uint64 // numbers are never used again, because entries can outlive a pack that is missing
	Debt     debt   `json:",omitzero"`
}

var errIndexDamaged = errors.New("the index of the packs is damaged")

// index is the saved part of the index. It opens its files again after an error, because the disk can have
// been mounted again.
type index struct {
	fs    vfs.FS
	dir   string
	check func() error
	unit  int64

	mu    sync.RWMutex // held for writing while db changes
	db    *pebbledb.DB // nil if it could not be opened
	saves uint64       // number of the last save
	id    string

	mustReopen atomic.Bool // whether db cannot be written
	isDamaged  atomic.Bool
}

// isPassing reports whether an error says nothing about the content of the index.
func isPassing(err error) bool { return disk.IsPassing(err) || errors.Is(err, fs.ErrPermission) }

// judge records that the index is damaged, unless something else explains an error.
func (x *index) judge(err error) error {
	if err == nil || isPassing(err) {
		return err
	}
	if away := x.check(); away != nil {
		return away
	}
	x.isDamaged.Store(true)
	return fmt.Errorf("%w: %w", ErrRebuilding, err)
}

func (x *index) openPebble(readOnly bool) (db *pebbledb.DB, err error) {
	defer disk.CatchDamage(&err)()
	o := pebbledb.Options(x.fs)
	o.ReadOnly = readOnly
	o.CacheSize = 16 << 20
	o.MaxOpenFiles = 64

	// Changes come in large batches, and the log must fit into a small loan. No write may wait for
	// the background work, which never ends on a full disk.
	o.MemTableSize = 64 << 10
	o.MaxManifestFileSize = 16 << 10
	o.MemTableStopWritesThreshold = 1 << 14
	o.L0StopWritesThreshold = 1 << 14

	return pebbledb.Open(x.dir, o, func(err error) {
		x.mustReopen.Store(true)
		if pebble.IsCorruptionError(err) {
			x.isDamaged.Store(true)
		}
	})
}

// reopen replaces a database that has failed. If the disk cannot be written, the new one can only be read.
func (x *index) reopen(failed *pebbledb.DB) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.db != failed {
		return nil
	}
	if err := x.check(); err != nil {
		return err
	}

	x.closeLocked()
	if err := x.inspect(); err != nil {
		return x.judge(err)
	}

	x.mustReopen.Store(false)
	db, writeErr := x.openPebble(false)
	if writeErr != nil {
		x.mustReopen.Store(true)
		if !isPassing(writeErr) {
			return x.judge(writeErr)
		}
		if db, _ = x.openPebble(true); db == nil {
			return writeErr
		}
	}

	x.db = db
	last, id, _, err := lastSave(db)
	if err == nil && x.saves > 0 && (last < x.saves || id != x.id) {
		err = errors.New("the last save is missing")
	}
	x.saves, x.id = max(x.saves, last), cmp.Or(id, rand.Text()) // a save that has failed can be there
	return x.judge(errors.Join(err, writeErr))
}

// inspect finds out whether the index has files of another one. It only reads, because pebble v2.1.7 ends the
// process if it flushes two keys with one sequence number.
func (x *index) inspect() (err error) {
	if _, err := x.fs.Stat(x.dir); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	db, err := x.openPebble(true)
	if errors.Is(err, pebble.ErrDBDoesNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer func() { _ = db.Close() }()
	defer disk.CatchDamage(&err)()

	_, _, _, err = lastSave(db)
	return err
}

func (x *index) closeLocked() {
	if x.db != nil {
		_ = x.db.Close() // all that counts is synced
		x.db = nil
	}
}

func (x *index) close() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.closeLocked()
}

// clear replaces the index by an empty one.
func (x *index) clear() error {
	x.mu.Lock()
	err := x.check()
	if err == nil {
		x.closeLocked()
		x.saves = 0
		err = x.fs.RemoveAll(x.dir)
	}
	x.mu.Unlock()

	if err != nil {
		return err
	}
	return x.reopen(nil)
}

// try calls f once, and returns the database that it has got.
func (x *index) try(f func(*pebbledb.DB) error) (db *pebbledb.DB, err error) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	if x.db == nil {
		return nil, pebble.ErrClosed
	}

	db = x.db
	defer disk.CatchDamage(&err)()
	return db, f(db)
}

// view calls f, and once more on a new database if it fails.
func (x *index) view(f func(*pebbledb.DB) error) error {
	if x.isDamaged.Load() {
		return ErrRebuilding
	}
	db, err := x.try(f)
	if err == nil {
		return nil
	}

	reopenErr := x.reopen(db)
	if db, err = x.try(f); db == nil || reopenErr != nil && (err != nil || x.isDamaged.Load()) {
		return errors.Join(reopenErr, err)
	}
	return x.judge(err)
}

func (x *index) get(hash string) (e entry, err error) {
	err = x.view(func(db *pebbledb.DB) error {
		value, closer, err := db.Get(append([]byte{blockKey}, hash...))
		if errors.Is(err, pebble.ErrNotFound) {
			return nil
		}
		if err != nil {
			return err
		}
		defer func() { _ = closer.Close() }()
		e, err = decodeEntry(value)
		return err
	})
	return e, err
}

// located is a block with its entry.
type located struct {
	hash string
	entry
}

// page returns the next entries after a hash, and none at the end.
func (x *index) page(after string) (page []located, err error) {
	const pageSize = 4096
	err = x.view(func(db *pebbledb.DB) error {
		page = nil
		return each(db, fmt.Appendf(nil, "%c%s\x00", blockKey, after), func(hash, value []byte) (bool, error) {
			e, err := decodeEntry(value)
			page = append(page, located{string(hash), e})
			return len(page) < pageSize, err
		})
	})
	return page, err
}

// each calls visit for the keys of one kind from the given one on, without their first byte.
func each(db *pebbledb.DB, from []byte, visit func(key, value []byte) (more bool, err error)) error {
	it, err := db.NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: []byte{from[0] + 1}})
	if err != nil {
		return err
	}
	for more := it.First(); more && err == nil; more = more && it.Next() {
		more, err = visit(it.Key()[1:], it.Value())
	}
	return errors.Join(err, it.Close())
}

// lastSave returns the number and the record of the last save, which are zero in a new index.
func lastSave(db *pebbledb.DB) (number uint64, id string, r saveRecord, err error) {
	var keys [][]byte
	err = each(db, []byte{saveKey}, func(key, value []byte) (bool, error) {
		keys = append(keys, bytes.Clone(key))
		return true, json.Unmarshal(value, &r)
	})
	switch {
	case err != nil || len(keys) == 0:
		return 0, "", r, err
	case len(keys) != 2 || binary.BigEndian.Uint64(keys[0]) != 0 || !bytes.Equal(keys[0][8:], keys[1][8:]):
		return 0, "", r, errIndexDamaged
	}
	return binary.BigEndian.Uint64(keys[1]), string(keys[1][8:]), r, nil
}

// load returns the records of the last save and of all packs.
func (x *index) load() (last saveRecord, packs map[uint64]*pack, err error) {
	err = x.view(func(db *pebbledb.DB) error {
		packs = map[uint64]*pack{}
		if _, _, last, err = lastSave(db); err != nil {
			return err
		}
		return each(db, []byte{packKey}, func(key, value []byte) (bool, error) {
			p := &pack{number: binary.BigEndian.Uint64(key)}
			packs[p.number] = p
			return true, json.Unmarshal(value, &p.packRecord)
		})
	})
	return last, packs, err
}

// save writes changes at once and durably. A zero entry and a nil pack are deleted. Only one call may run at a time.
func (x *index) save(blocks map[string]change, packs map[uint64]*pack, r saveRecord) error {
	if err := x.check(); err != nil {
		return err
	}
	if x.isDamaged.Load() {
		return ErrRebuilding
	}

	db, err := x.try(func(db *pebbledb.DB) error { return x.commit(db, blocks, packs, r) })
	if err != nil {
		if err = x.reopen(db); err == nil {
			_, err = x.try(func(db *pebbledb.DB) error { return x.commit(db, blocks, packs, r) })
		}
	}
	return err
}

func (x *index) commit(db *pebbledb.DB, blocks map[string]change, packs map[uint64]*pack, r saveRecord) error {
	if x.mustReopen.Load() {
		return errors.New("the index of the packs cannot be written")
	}
	b := db.NewBatch()
	defer func() { _ = b.Close() }()

	// A batch without an index of its own returns no errors, and the records always have a JSON form.
	set := func(key []byte, v any) {
		value, _ := json.Marshal(v)
		_ = b.Set(key, value, nil)
	}
	for hash, c := range blocks {
		key := append([]byte{blockKey}, hash...)
		if c.pack == 0 {
			_ = b.Delete(key, nil)
		} else {
			_ = b.Set(key, c.encode(), nil)
		}
	}
	for number, p := range packs {
		key := numberKey(packKey, number)
		if p == nil {
			_ = b.Delete(key, nil)
		} else {
			set(key, p.packRecord)
		}
	}

	keyOfSave := func(n uint64) []byte { return append(numberKey(saveKey, n), x.id...) }
	if x.saves == 0 {
		set(keyOfSave(0), r)
	} else {
		_ = b.Delete(keyOfSave(x.saves), nil)
	}
	set(keyOfSave(x.saves+1), r)

	if err := db.Commit(b, true); err != nil {
		return err
	}
	x.saves++
	return nil
}

// size returns how many bytes of the disk the index can take. While pebble merges files, it has their content twice.
func (x *index) size() int64 { return x.measure(10) }

func (x *index) measure(attempts int) (bytes int64) {
	names, _ := x.fs.List(x.dir) // without the list, the next save measures again
	for _, name := range names {
		info, err := x.fs.Stat(x.fs.PathJoin(x.dir, name))
		if errors.Is(err, fs.ErrNotExist) && attempts > 1 { // pebble has merged it into a file that the list lacks
			return x.measure(attempts - 1)
		}
		if err == nil {
			bytes += 2 * onDisk(info.Size(), x.unit)
		}
	}
	return bytes
}
