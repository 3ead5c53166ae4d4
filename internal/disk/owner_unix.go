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
	return int(info.Sys().(*syscall.Stat_t).Uid), true
}
