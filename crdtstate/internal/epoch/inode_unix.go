//go:build unix

package epoch

import (
	"os"
	"syscall"
)

// inodeOf returns a file's inode number, by which SeqFile recognises a restored backup.
func inodeOf(path string) (uint64, error) {
	info, err := os.Stat(path)
	if err != nil {
		return 0, err
	}
	return uint64(info.Sys().(*syscall.Stat_t).Ino), nil // convert Ino, because it has another type on some systems
}
