//go:build unix

package disk

import (
	"io/fs"
	"os"
	"syscall"
)

// Taken returns how many bytes of the disk a file or directory takes, as du counts them.
func Taken(info fs.FileInfo) int64 {
	if stat, ok := info.Sys().(*syscall.Stat_t); ok {
		return int64(stat.Blocks) * 512
	}
	return info.Size()
}

// Unit returns how much of its disk a small file takes, or 0. The size that statfs tells is no such measure: ZFS and
// NFS give that of their largest record.
func Unit(smallFile string) int64 {
	info, err := os.Stat(smallFile)
	if err != nil {
		return 0
	}
	return Taken(info)
}
