package disk

import (
	"errors"
	"runtime"
	"slices"
	"syscall"

	"github.com/pinfold/pinfold/pinset"
)

// passingErrors has the errors of each system that say nothing about a file, and that a later attempt may not meet.
// All systems but Windows share theirs. A full disk passes, too.
var passingErrors = map[bool]struct{ busy, readOnly []syscall.Errno }{
	false: {
		busy:     []syscall.Errno{syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM, syscall.ENOBUFS, syscall.EAGAIN, syscall.EINTR, syscall.EBUSY, syscall.ETIMEDOUT},
		readOnly: []syscall.Errno{syscall.EROFS},
	},
	true: {
		busy: []syscall.Errno{
			4, 8, 14, // ERROR_TOO_MANY_OPEN_FILES, ERROR_NOT_ENOUGH_MEMORY, ERROR_OUTOFMEMORY
			32, 33, 170, // ERROR_SHARING_VIOLATION, ERROR_LOCK_VIOLATION, ERROR_BUSY
			59, 64, 121, // ERROR_UNEXP_NET_ERR, ERROR_NETNAME_DELETED, ERROR_SEM_TIMEOUT
			1450, 1453, 1455, // ERROR_NO_SYSTEM_RESOURCES, ERROR_WORKING_SET_QUOTA, ERROR_COMMITMENT_LIMIT
		},
		readOnly: []syscall.Errno{19}, // ERROR_WRITE_PROTECT
	},
}

func isAny(err error, all []syscall.Errno) bool {
	return slices.ContainsFunc(all, func(errno syscall.Errno) bool { return errors.Is(err, errno) })
}

// IsBusy reports whether an error comes from a busy computer or network, and not from a disk.
func IsBusy(err error) bool { return isAny(err, passingErrors[runtime.GOOS == "windows"].busy) }

// IsReadOnly reports whether the disk takes no writes.
func IsReadOnly(err error) bool { return isAny(err, passingErrors[runtime.GOOS == "windows"].readOnly) }

// IsPassing reports whether an error says nothing about the file that has met it.
func IsPassing(err error) bool { return IsBusy(err) || IsReadOnly(err) || pinset.IsOutOfSpace(err) }
