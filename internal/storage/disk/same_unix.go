//go:build unix && !linux

package disk

import "syscall"

// Outlives reports whether a file is on another file system than dir.
func Outlives(file, dir string) bool {
	var a, b syscall.Stat_t
	return syscall.Stat(file, &a) == nil && syscall.Stat(dir, &b) == nil && a.Dev != b.Dev
}
