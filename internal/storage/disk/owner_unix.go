//go:build unix

package disk

import (
	"os"
	"syscall"
)

// Owner returns the ID of the user who owns a file. known is false if it cannot be read.
func Owner(path string) (uid int, known bool) {
	info, err := os.Stat(path)
	if err != nil {
		return 0, false
	}
	return OwnerOf(info)
}

// OwnerOf is like Owner, for the result of os.Stat or os.Lstat.
func OwnerOf(info os.FileInfo) (uid int, known bool) {
	return int(info.Sys().(*syscall.Stat_t).Uid), true
}
