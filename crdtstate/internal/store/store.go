// Package store contains the ordered key-value stores for the replicated state: badger and
// pebble. Both implement the small interface DB.
//
// The entries of a Batch take effect in order. After a crash, the store may contain only
// the first entries of a batch, but never a later entry without the earlier ones. Pebble
// writes each batch atomically. Badger only does so for batches of up to about 1 MB.
// Apply syncs to disk if durable is set.
package store

import (
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

// ErrNotFound is returned by Get for a missing key.
var ErrNotFound = errors.New("key not found")

// ErrStop ends a scan early if the callback returns it. Scan itself then returns nil.
var ErrStop = errors.New("stop the scan")

// DB is an ordered key-value store. All methods except Close may be called concurrently.
type DB interface {
	// Get returns a copy of the value of a key, or ErrNotFound.
	Get(key []byte) ([]byte, error)
	// Scan calls f for each entry with from <= key < to in the order of the keys, until f
	// returns an error. If to is nil, there is no upper limit. Writes during the scan do not
	// change its result. The slices are only valid until f returns.
	Scan(from, to []byte, f func(key, value []byte) error) error
	// Apply writes the entries of a batch in order. If durable is set, everything applied so
	// far is on disk when Apply returns. After an error, a part of the batch may be in the
	// store, and the store accepts no more writes until it is closed and opened again.
	Apply(b *Batch, durable bool) error
	Close() error
}

func stopped(err error) error {
	if errors.Is(err, ErrStop) {
		return nil
	}
	return err
}

// Batch is a list of writes. The slices in it must not change before Apply returns.
type Batch struct {
	Entries []Entry
	size    int // total size of the keys and values, in bytes
}

// Entry is a new value for a key, or the removal of the key.
type Entry struct {
	Key, Value []byte
	Remove     bool
}

// Put adds an entry that sets the value of a key.
func (b *Batch) Put(key, value []byte) {
	b.Entries = append(b.Entries, Entry{Key: key, Value: value})
	b.size += len(key) + len(value)
}

// Delete adds an entry that removes a key.
func (b *Batch) Delete(key []byte) {
	b.Entries = append(b.Entries, Entry{Key: key, Remove: true})
	b.size += len(key)
}

// Kinds of stores.
const (
	Badger = "badger"
	Pebble = "pebble"
)

// Minimum free disk space for an operation, in bytes.
const (
	OpenSpace  = 16 << 20      // opening a store can write up to this much data to disk
	closeSpace = 2 * OpenSpace // closing a store first writes the data in memory to disk
)

// CheckSpace returns an error if too little disk space is free to open a store.
func CheckSpace(free uint64) error {
	if free >= OpenSpace {
		return nil
	}
	return pinset.Errorf(pinset.KindRefused, "the disk is full: %s are free, but pinfold needs %s to start", pinset.FormatSize(free), pinset.FormatSize(OpenSpace)).
		WithHint("free some disk space and start pinfold again; nothing is lost")
}

// Open opens the store in a directory, or creates a new one there.
func Open(kind, dir string) (_ DB, err error) {
	defer disk.CatchDamage(&err)()

	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("make store directory: %w", err)
	}
	if free, err := disk.Free(dir); err == nil {
		if err := CheckSpace(free); err != nil {
			return nil, err // pebble v2.1.7 would hang if it could not write to the disk
		}
	}

	switch kind {
	case Badger:
		return openBadger(dir)
	case Pebble:
		return OpenPebble(dir, vfs.Default)
	}
	return nil, fmt.Errorf("store %q: want %s or %s", kind, Badger, Pebble)
}

type withReserve struct {
	DB
	dir      string
	hadSpace atomic.Int64 // time at which the disk last had enough free space, in Unix nanoseconds
}

// WithReserve makes a store refuse writes while its disk is nearly full. Without this
// check, pebble v2.1.7 would try to write, fail, and then accept no more writes.
func WithReserve(db DB, dir string) DB { return &withReserve{DB: db, dir: dir} }

func (r *withReserve) Apply(b *Batch, durable bool) error {
	now := time.Now().UnixNano()
	if age := time.Duration(now - r.hadSpace.Load()); age < 0 || age > 10*time.Millisecond { // check at most every 10 ms, because a check takes long; age is negative if the clock was set back
		if free, err := disk.Free(r.dir); err == nil && free < closeSpace {
			return fmt.Errorf("only %d MiB are free at %s: %w", free>>20, r.dir, syscall.ENOSPC)
		}
		r.hadSpace.Store(now)
	}
	return r.DB.Apply(b, durable)
}

// CheckWritable returns an error if it cannot write n bytes to a temporary file.
func CheckWritable(dir string, n int) (err error) {
	f, err := os.CreateTemp(dir, "probe-*")
	if err != nil {
		return fmt.Errorf("test the disk: %w", err)
	}
	defer func() { err = errors.Join(err, f.Close(), os.Remove(f.Name())) }()
	if _, err := f.Write(make([]byte, n)); err != nil {
		return fmt.Errorf("test the disk: %w", err)
	}
	if err := f.Sync(); err != nil {
		return fmt.Errorf("test the disk: %w", err)
	}
	return nil
}

// PrefixEnd returns the first key after all keys with the given prefix, or nil if the
// prefix contains only 0xff bytes.
func PrefixEnd(p []byte) []byte {
	for i := len(p) - 1; i >= 0; i-- {
		if p[i] != 0xff {
			end := append([]byte(nil), p[:i+1]...)
			end[i]++
			return end
		}
	}
	return nil
}

type firstError struct{ first atomic.Pointer[error] }

func (e *firstError) get() error {
	if first := e.first.Load(); first != nil {
		return *first
	}
	return nil
}

func (e *firstError) set(err error) {
	if err != nil {
		e.first.CompareAndSwap(nil, &err)
	}
}
