package epoch

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/pinfold/pinfold/crdtstate/internal/store"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

// Dir stores epochs in a directory. Each subdirectory "epoch-N" contains the store of an
// epoch. The file "CURRENT" contains the number of the current epoch. The file "closing"
// contains the state of the compaction. Even after a crash, the current epoch is always
// complete.
type Dir struct {
	Root, Store string

	sync func(dir string) error // used instead of disk.SyncDir in tests
}

func (d Dir) epoch(n uint64) string {
	return filepath.Join(d.Root, "epoch-"+strconv.FormatUint(n, 10))
}

// Current returns the number of the current epoch, which is 0 in a new directory.
func (d Dir) Current() (uint64, error) {
	n, err := d.readCurrent()
	if err != nil {
		return 0, err
	}

	_, formatErr := os.Stat(filepath.Join(d.epoch(n), "FORMAT"))
	switch {
	case formatErr == nil:
		return n, nil
	case n > 0:
		return 0, pinset.Errorf(pinset.KindUnavailable, "the current state in %s is missing: %v", d.epoch(n), formatErr).
			WithOpenHint("restore the directory, or move all of %s away and restart pinfold. This computer then downloads the state from the other members", d.Root)
	}

	numbers, err := d.epochs()
	if err != nil {
		return 0, err
	}

	numbers = append(numbers, 0) // epoch-0 can be missing in a new directory, or incomplete after a crash
	if newest := slices.Max(numbers); newest > 0 {
		return 0, pinset.Errorf(pinset.KindUnavailable, "files are missing in %s, where pinfold keeps the list of items", d.Root).
			WithHint("if only the file CURRENT is missing, write %d into it. Otherwise, restore the directory, or move it away and restart pinfold. This computer then downloads the list of items from the other members", newest)
	}
	return 0, nil
}

func (d Dir) readCurrent() (uint64, error) {
	b, err := os.ReadFile(filepath.Join(d.Root, "CURRENT"))
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, fmt.Errorf("read state directory: %w", err)
	}

	n, err := strconv.ParseUint(strings.TrimSpace(string(b)), 10, 64)
	if err != nil {
		return 0, pinset.Invalid("the file CURRENT in %s contains %q instead of a number", d.Root, b).
			WithHint("write the number N of the newest directory epoch-N into the file CURRENT, or restore the file from a backup")
	}
	return n, nil
}

func (d Dir) epochs() (numbers []uint64, err error) {
	entries, err := os.ReadDir(d.Root)
	if err != nil {
		return nil, fmt.Errorf("read state directory: %w", err)
	}
	for _, e := range entries {
		num, ok := strings.CutPrefix(e.Name(), "epoch-")
		if k, err := strconv.ParseUint(num, 10, 64); ok && err == nil {
			numbers = append(numbers, k)
		}
	}
	return numbers, nil
}

// RemoveOthers removes all other epochs, whose stores must already be closed.
func (d Dir) RemoveOthers(keep uint64) error {
	numbers, err := d.epochs()
	if err != nil {
		return err
	}

	for _, k := range numbers {
		if k == keep {
			continue
		}
		if err := os.RemoveAll(d.epoch(k)); err != nil {
			return fmt.Errorf("remove epoch %d: %w", k, err)
		}
	}
	return nil
}

// formatPrefix begins the file FORMAT of an epoch. The name of the store follows it.
const formatPrefix = "pinfold state 1 "

// StoreInUse returns the name of the store that the current epoch was made with, or "" if that
// cannot be read.
func (d Dir) StoreInUse() string {
	n, _ := d.readCurrent() // after an error, epoch 0 can still tell
	format, _ := os.ReadFile(filepath.Join(d.epoch(n), "FORMAT"))
	if name, ok := strings.CutPrefix(string(format), formatPrefix); ok {
		return strings.TrimSpace(name)
	}
	return ""
}

// Open opens the store of an epoch, or creates a new one.
func (d Dir) Open(n uint64) (store.DB, error) {
	dir := d.epoch(n)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("make state directory: %w", err)
	}

	path := filepath.Join(dir, "FORMAT")
	want := formatPrefix + d.Store + "\n"
	have, err := os.ReadFile(path)
	switch {
	case errors.Is(err, fs.ErrNotExist), err == nil && len(have) == 0: // a crash can leave an empty file, so write it again
		if err := disk.WriteFile(path, []byte(want)); err != nil {
			return nil, err
		}
	case err != nil:
		return nil, fmt.Errorf("read state directory: %w", err)
	case string(have) != want:
		return nil, pinset.Invalid("%s has the format %q, but the settings require %q", dir, strings.TrimSpace(string(have)), strings.TrimSpace(want)).
			WithHint("start pinfold with the version and the setting state.store that the state was made with. To change either, export the list of items and import it again. "+
				"If you have changed neither, %s is damaged, so remove it", path)
	}

	db, err := store.Open(d.Store, filepath.Join(dir, "store"))
	if err != nil {
		return nil, err
	}

	// The new directory entries must be on disk before this peer acknowledges anything in the
	// store, and before SetCurrent is called.
	for _, dir := range []string{dir, d.Root} {
		if err := d.syncDir(dir); err != nil {
			return nil, errors.Join(fmt.Errorf("make state directory: %w", err), db.Close())
		}
	}
	return db, nil
}

func (d Dir) syncDir(dir string) error {
	if d.sync != nil {
		return d.sync(dir)
	}
	return disk.SyncDir(dir)
}

// SetCurrent makes an epoch the current one. After an error, the old epoch may still be
// current.
func (d Dir) SetCurrent(n uint64) error {
	return disk.WriteFile(filepath.Join(d.Root, "CURRENT"), fmt.Appendf(nil, "%d\n", n))
}

// ReadCompaction returns what WriteCompaction has saved, or nil.
func (d Dir) ReadCompaction() ([]byte, error) {
	b, err := os.ReadFile(filepath.Join(d.Root, "closing"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return b, err
}

// WriteCompaction saves the encoded state of the compaction.
func (d Dir) WriteCompaction(b []byte) error {
	return disk.WriteFile(filepath.Join(d.Root, "closing"), b)
}
