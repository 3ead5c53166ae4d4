package disk

import (
	"os"
	"path/filepath"
)

// MaxSocketPath is the maximum length of a unix socket's address in bytes. Some systems
// allow a little more.
const MaxSocketPath = 100

// MaxSocketName is the maximum length of the last element of a longer path, in bytes.
const MaxSocketName = 32

// WithSocketPath calls use with an address of the unix socket at path. If path is too long
// for that, the address leads through a symbolic link that exists during the call.
func WithSocketPath[T any](path string, use func(address string) (T, error)) (none T, err error) {
	if len(path) <= MaxSocketPath {
		return use(path)
	}
	dir, err := filepath.Abs(filepath.Dir(path))
	if err != nil {
		return none, err
	}

	temp, err := os.MkdirTemp("", "pf")
	if err != nil {
		return none, err
	}
	defer os.RemoveAll(temp) // removes the link, and not the directory to which it points

	link := filepath.Join(temp, "d")
	if err := os.Symlink(dir, link); err != nil {
		return none, err
	}
	return use(filepath.Join(link, filepath.Base(path)))
}
