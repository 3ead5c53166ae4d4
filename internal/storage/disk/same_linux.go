package disk

import (
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// Outlives reports whether a file seems to be on another disk than dir, so that it survives the
// loss of that disk. Other partitions of the same disk and files in memory do not.
func Outlives(file, dir string) bool {
	var fs unix.Statfs_t
	if unix.Statfs(file, &fs) != nil || fs.Type == unix.TMPFS_MAGIC {
		return false
	}
	return diskOf(file) != diskOf(dir)
}

// diskOf returns a text that is the same for all partitions of a disk, or "" after an error.
func diskOf(path string) string {
	var st unix.Stat_t
	if unix.Stat(path, &st) != nil {
		return ""
	}

	device := fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(uint64(st.Dev)), unix.Minor(uint64(st.Dev)))
	resolved, err := filepath.EvalSymlinks(device)
	if err != nil {
		return device // not a block device
	}
	if _, err := os.Stat(filepath.Join(resolved, "partition")); err == nil {
		return filepath.Dir(resolved)
	}
	return resolved
}
