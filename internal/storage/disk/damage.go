package disk

import (
	"errors"
	"fmt"
	"os"
	"runtime/debug"
)

// ErrDamaged means that a database has content that its library cannot read.
var ErrDamaged = errors.New("the database is damaged")

// CatchDamage turns a panic of this goroutine into ErrDamaged. Databases panic on content that they
// do not expect, and fault if a mapped file cannot be read. Use it like this:
//
//	defer disk.CatchDamage(&err)()
func CatchDamage(err *error) func() {
	before := debug.SetPanicOnFault(true)
	return func() {
		debug.SetPanicOnFault(before)
		if cause := recover(); cause != nil {
			*err = fmt.Errorf("%w: %v", ErrDamaged, cause)
		}
	}
}

// AsideSuffix ends the name of what SetAside has moved.
const AsideSuffix = ".damaged"

// SetAside renames a damaged file or directory. It replaces what was set aside there before.
func SetAside(path string) error {
	if err := os.RemoveAll(path + AsideSuffix); err != nil {
		return err
	}
	return os.Rename(path, path+AsideSuffix)
}
