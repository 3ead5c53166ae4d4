//go:build unix

package disk

import (
	"io/fs"
	"syscall"
)

// Taken returns how many bytes of the disk a file or directory takes, as du counts them.
func Taken(info fs.FileInfo) int64 {
	if stat, ok := info.Sys().(*syscall.Stat_t); ok {
		return int64(stat.Blocks) * 512
	}
	return info.Size()
}
