package folder

import (
	"os"

	"golang.org/x/sys/unix"
)

// flush begins to write the changed pages of a file. Unlike fsync, that waits for no journal, which would make the
// first backup of many new files slow. An overlay file system ignores it, so that needs fsync.
func flush(f *os.File) error {
	var system unix.Statfs_t
	if unix.Fstatfs(int(f.Fd()), &system) == nil && system.Type == unix.OVERLAYFS_SUPER_MAGIC {
		return f.Sync()
	}
	return unix.SyncFileRange(int(f.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WAIT_BEFORE|unix.SYNC_FILE_RANGE_WRITE)
}
