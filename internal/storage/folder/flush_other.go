//go:build !linux

package folder

import (
	"os"
	"syscall"
)

// flush writes the changed pages of a file. File.Sync would also empty the cache of the drive on macOS, which is slow.
func flush(f *os.File) error { return fsync(syscall.Fsync, f.Fd()) }

// fsync converts a descriptor to the type that the system wants.
func fsync[D ~int | ~uintptr](call func(D) error, fd uintptr) error { return call(D(fd)) }
