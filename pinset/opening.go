package pinset

import (
	"errors"
	"runtime"
	"slices"
	"strings"
	"syscall"
)

// refusals are the errors of the system that say why it does not open a file. None of them means damage.
var refusals = []struct {
	errno  syscall.Errno
	advice string
}{
	{syscall.ENODEV, "this database needs a file system that supports mmap. Keep pinfold's directory on an ordinary disk; ipfs.path may be on a pool. For mergerfs, you can also mount it with cache.files=auto-full"},
	{syscall.ENOLCK, "this database needs a file system that supports locks. Keep pinfold's directory on a local disk"},
	{syscall.EACCES, "give the user who runs pinfold access to the files"},
	{syscall.EPERM, "give the user who runs pinfold access to the files"},
	{syscall.EROFS, "mount the disk so that pinfold can write to it"},
	{syscall.EDQUOT, "free some disk space, or raise your disk quota"},
	{syscall.EMFILE, "raise the limit of open files (ulimit -n)"},
	{syscall.ENOMEM, "give pinfold more memory, or raise its limit (ulimit -v)"},
}

// WithOpenHint is WithHint for a database or a file that cannot be opened. If the error shows its cause,
// the hint is about that cause. Only otherwise is it the given one, which may give up the files as damaged.
func (e *Error) WithOpenHint(format string, args ...any) *Error {
	if HintOf(e) != "" {
		return e
	}
	for _, r := range refusals {
		if shows(e, r.errno) {
			return e.WithHint("%s", r.advice)
		}
	}
	for _, errno := range fullDiskErrors(runtime.GOOS) {
		if shows(e, errno) {
			return e.WithHint("free some disk space")
		}
	}
	return e.WithHint(format, args...)
}

// IsOutOfSpace reports whether the system has refused a write because the disk or the user's quota is full.
func IsOutOfSpace(err error) bool {
	return slices.ContainsFunc(fullDiskErrors(runtime.GOOS), func(errno syscall.Errno) bool { return errors.Is(err, errno) })
}

func fullDiskErrors(system string) []syscall.Errno {
	all := []syscall.Errno{syscall.ENOSPC, syscall.EDQUOT}
	if system == "windows" {
		return append(all, 39, 112, 1295) // ERROR_HANDLE_DISK_FULL, ERROR_DISK_FULL, ERROR_DISK_QUOTA_EXCEEDED
	}
	return all
}

// shows is like errors.Is, but also compares the text, which is all that badger v1.6.2 keeps of some errors.
func shows(err error, errno syscall.Errno) bool {
	return errors.Is(err, errno) || strings.Contains(err.Error()+"\n", ": "+errno.Error()+"\n")
}
