//go:build linux || darwin || freebsd

package disk

import "golang.org/x/sys/unix"

// Inodes returns how many more files the file system of dir can hold, and how many in all. Both
// are 0 if it has no such limit or does not tell it, like btrfs and FAT.
func Inodes(dir string) (free, total uint64) {
	var fs unix.Statfs_t
	if unix.Statfs(dir, &fs) != nil || fs.Files == 0 {
		return 0, 0
	}
	return uint64(max(fs.Ffree, 0)), fs.Files
}
