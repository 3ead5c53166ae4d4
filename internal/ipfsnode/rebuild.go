package ipfsnode

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/ipfs/go-cid"
	bolt "go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/ipfsnode/store"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

// bbolt v1.5.1 has no checksums for its pages, and panics on a damaged one. So each start reads the whole
// database, and replaces a damaged one by an empty one. That does not fit the block folder, so all
// blocks become unlisted data; see owner.go.

// openOrRebuildPins is like openPins, but sets a damaged database aside.
func (n *Node) openOrRebuildPins() (*pins, error) {
	p, err := openPins(n.cfg.Dir)
	if !errors.Is(err, disk.ErrDamaged) {
		return p, err
	}

	// With an empty database, checkBlocks would not notice a disk that is not mounted.
	path := filepath.Join(n.cfg.Dir, pinsFile)
	if !store.Exists(n.cfg.Blocks) {
		return nil, pinset.Errorf(pinset.KindUnavailable, "%w, and the blocks are not in %s", err, n.cfg.Blocks).
			WithHint("mount the disk with the blocks. Only if they are lost, remove %s", path)
	}

	n.cfg.Log.Warn("the list of pins is damaged; pinfold makes a new one, and keeps all blocks", "file", path, "err", err)
	if err := disk.SetAside(path); err != nil {
		return nil, store.DiskError(n.cfg.Dir, err)
	}
	return openPins(n.cfg.Dir)
}

func (n *Node) rebuildFindings() []health.Finding {
	aside := n.pins.db.Path() + disk.AsideSuffix
	if !disk.Exists(aside) {
		return nil
	}
	return []health.Finding{kindPinsRebuilt.Found(health.Args{"file": aside})}
}

// checkDatabase returns disk.ErrDamaged if the content of the file is at fault, and not the system.
func checkDatabase(path string) (err error) {
	info, err := os.Stat(path)
	if err != nil || info.Size() == 0 {
		return nil // bbolt creates the database, or says why it cannot
	}
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }() // bbolt v1.5.1 does not close it if it panics
	defer disk.CatchDamage(&err)()

	opened := func(string, int, os.FileMode) (*os.File, error) { return file, nil }
	db, err := bolt.Open(path, 0, &bolt.Options{Timeout: time.Second, ReadOnly: true, PreLoadFreelist: true, OpenFile: opened})
	if _, isSystem := errors.AsType[syscall.Errno](err); isSystem || errors.Is(err, bolterrors.ErrTimeout) {
		return err
	}
	if err == nil {
		defer db.Close()
		err = db.View(func(tx *bolt.Tx) error { return checkPages(tx, info.Size()) })
	}
	if err != nil {
		return fmt.Errorf("%w: %w", disk.ErrDamaged, err)
	}
	return nil
}

// checkPages reads all pages. Tx.Check is of no use, because it panics in a goroutine of its own.
func checkPages(tx *bolt.Tx, fileSize int64) error {
	if fileSize < tx.Size() { // bbolt v1.5.1 would read whatever follows the file in memory
		return errors.New("its end is missing")
	}
	if err := checkFreePages(tx); err != nil {
		return err
	}
	return tx.ForEach(checkBucket)
}

// checkFreePages returns an error if the list of free pages has one twice, or one that does not exist.
func checkFreePages(tx *bolt.Tx) error {
	free := 0
	for id := 2; ; id++ { // the first two pages are never free
		page, err := tx.Page(id)
		if err != nil {
			return err
		}
		if page == nil {
			break
		}
		if page.Type == "free" {
			free++
		}
	}

	if listed := tx.DB().Stats().FreePageN; free != listed {
		return fmt.Errorf("%d pages are free, but %d are listed", free, listed)
	}
	return nil
}

func checkBucket(name []byte, b *bolt.Bucket) error {
	hasPins := bytes.Equal(name, pinsBucket) || bytes.Equal(name, unlistedBucket)
	var last []byte
	return b.ForEach(func(key, value []byte) (err error) {
		switch {
		case bytes.Compare(last, key) >= 0 || !bytes.Equal(b.Get(key), value):
			err = fmt.Errorf("the keys of %.20q are out of order", name)
		case hasPins:
			_, err = decodePin(key, value)
		case bytes.Equal(key, mfsKey):
			_, err = cid.Cast(value)
		}
		last = key
		return err
	})
}

// guarded makes f return an error if it meets damage that has come since the start.
func (p *pins) guarded(f func(*bolt.Tx) error) func(*bolt.Tx) error {
	return func(tx *bolt.Tx) (err error) {
		defer func() {
			if errors.Is(err, disk.ErrDamaged) {
				err = pinset.Errorf(pinset.KindUnavailable, "read %s: %w", p.db.Path(), err).
					WithHint("check the disk, and restart pinfold. It then makes a new list of pins, and keeps all blocks")
			}
		}()
		defer disk.CatchDamage(&err)()
		return f(tx)
	}
}
