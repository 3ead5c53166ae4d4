// Package pebbledb opens pebble stores that return an error if their disk is full or fails, where pebble
// itself would end the process.
package pebbledb

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// Options returns pebble's defaults, but with less memory for home machines.
func Options(fs vfs.FS) *pebble.Options {
	o := &pebble.Options{
		FS:                          fs,
		Logger:                      pebbleLog{},
		FormatMajorVersion:          pebble.FormatValueSeparation, // not FormatNewest, with which an update of pebble would change the format of the data directory
		MemTableSize:                2 << 20,
		MemTableStopWritesThreshold: 12, // while no table can be written, writers block only after 24 MiB
		L0CompactionThreshold:       4,
		MaxOpenFiles:                200,
		Cleaner:                     deleteCleaner{},
	}

	o.Levels[0].FilterPolicy = bloom.FilterPolicy(10) // the other levels inherit this filter, which makes Get faster
	o.ApplyCompressionSettings(func() pebble.DBCompressionSettings { return pebble.DBCompressionBalanced })

	// The default scheduler wakes up ten times a second, to see whether more compactions may run at
	// the same time. Here that number never changes. Despite its name, this is the same scheduler
	// without the timer.
	o.Experimental.CompactionScheduler = pebble.NewConcurrencyLimitSchedulerWithNoPeriodicGrantingForTest()
	return o
}

// deleteCleaner makes pebble delete old logs at once. With a plain pebble.DeleteCleaner,
// pebble v2.1.7 would keep several of them for reuse.
type deleteCleaner struct {
	pebble.DeleteCleaner
	archiveCleaner // its method needsFileContents tells pebble not to reuse old logs
}

// archiveCleaner is a type of its own, because the method deleteCleaner.Clean would
// otherwise be ambiguous.
type archiveCleaner struct{ pebble.ArchiveCleaner }

// DB is a pebble store. Change it only with Commit.
type DB struct {
	*pebble.DB
	fs *failStopFS
}

// Open opens or creates a store, and calls onError for each error of its background work.
func Open(dir string, o *pebble.Options, onError func(error)) (*DB, error) {
	files := &failStopFS{FS: o.FS}
	o.FS = files
	o.EventListener = &pebble.EventListener{
		BackgroundError: func(err error) {
			onError(cmp.Or(files.err(), err))  // a failed write explains what follows
			time.Sleep(100 * time.Millisecond) // slows down the retries of pebble v2.1.7 while the disk is full
		},
		DataCorruption: func(pebble.DataCorruptionInfo) {}, // the read returns an error; by default, pebble v2.1.7 would call Fatalf
	}

	db, err := pebble.Open(dir, o)
	if err != nil {
		return nil, fmt.Errorf("open pebble: %w", cmp.Or(files.err(), err))
	}

	files.opened.Store(true)
	if err := files.err(); err != nil {
		return nil, errors.Join(fmt.Errorf("open pebble: %w", err), db.Close())
	}
	return &DB{db, files}, nil
}

// Commit writes a batch. After an error, the store accepts none until it is opened again.
func (d *DB) Commit(b *pebble.Batch, durable bool) (err error) {
	if err := d.fs.err(); err != nil {
		return fmt.Errorf("an earlier write failed; if this message stays, restart pinfold: %w", err)
	}

	// pebbleLog turns a failed commit into a panic. Turn the panic into an error here.
	defer func() {
		if r := recover(); r != nil {
			fatal, ok := r.(fatalError)
			if !ok {
				panic(r)
			}
			err = fatal
		}
		d.fs.fail(err)
		if failed := d.fs.err(); failed != nil {
			err = fmt.Errorf("write pebble: %w", failed)
		}
	}()

	switch {
	case !b.Empty():
		return b.Commit(&pebble.WriteOptions{Sync: durable})
	case durable:
		return d.LogData(nil, pebble.Sync)
	}
	return nil
}

type fatalError string

func (e fatalError) Error() string { return string(e) }

// pebbleLog drops all messages, and turns a fatal error into a panic.
type pebbleLog struct{}

func (pebbleLog) Infof(string, ...any)  {}
func (pebbleLog) Errorf(string, ...any) {}
func (pebbleLog) Fatalf(format string, args ...any) {
	panic(fatalError(fmt.Sprintf(format, args...)))
}
