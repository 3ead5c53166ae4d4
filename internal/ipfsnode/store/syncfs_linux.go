package store

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"

	"github.com/pinfold/pinfold/internal/storage/disk"
)

// syncEachBlock reports whether flatfs must sync each block separately when it writes the
// block.
const syncEachBlock = false

// syncBlocks writes the files of blocks in a directory to disk. If the list is empty, or one of them was
// deleted, it syncs the whole file system. For many blocks, that is much faster than an fsync for each.
func syncBlocks(dir string, files []string) error {
	if len(files) > 0 {
		if err := disk.SyncFiles(dir, files); !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}

	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	return unix.Syncfs(int(f.Fd()))
}
