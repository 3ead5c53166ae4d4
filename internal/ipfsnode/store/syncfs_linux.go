package store

import (
	"os"

	"golang.org/x/sys/unix"
)

// syncEachBlock reports whether flatfs must sync each block separately when it writes the
// block.
const syncEachBlock = false

// syncFilesystem writes all cached data of a file system to disk. The file system is the
// one that contains the given directory. For many blocks, this is much faster than an
// fsync for each block.
func syncFilesystem(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	return unix.Syncfs(int(f.Fd()))
}
