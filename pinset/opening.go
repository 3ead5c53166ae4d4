package pinset

import (
	"errors"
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
	{syscall.ENOSPC, "free some disk space"},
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
	return e.WithHint(format, args...)
}

// shows is like errors.Is, but also compares the text, which is all that badger keeps of an error.
func shows(err error, errno syscall.Errno) bool {
	return errors.Is(err, errno) || strings.Contains(err.Error()+"\n", ": "+errno.Error()+"\n")
}
