package packs

import (
	"errors"
	"io"
	"strings"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// guardedFS changes no directory unless Config.Check allows it. An empty mount point or another disk can have
// taken the place of the folder, and pebble works in the background.
type guardedFS struct {
	vfs.FS
	check func() error
}

func (g guardedFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if err := g.check(); err != nil {
		return nil, err
	}
	if strings.HasPrefix(g.PathBase(name), "marker.") { // pebble v2.1.7 has not synced the name of the manifest that this names
		if err := syncDir(g, g.PathDir(name)); err != nil {
			return nil, err
		}
	}

	f, err := g.FS.Create(name, category)
	if err != nil {
		return nil, err
	}
	return exactFile{f}, nil
}

func (g guardedFS) OpenReadWrite(name string, category vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	if err := g.check(); err != nil {
		return nil, err
	}
	return g.FS.OpenReadWrite(name, category, opts...)
}

func (g guardedFS) OpenDir(name string) (vfs.File, error) {
	dir, err := g.FS.OpenDir(name)
	if err != nil {
		return nil, err
	}
	return directory{dir}, nil
}

func (g guardedFS) Remove(name string) error {
	if err := g.check(); err != nil {
		return err
	}
	return g.FS.Remove(name)
}

// Lock does nothing, because some file systems have no locks. The user of a Store keeps others out.
func (guardedFS) Lock(string) (io.Closer, error) { return io.NopCloser(nil), nil }

func (g guardedFS) Unwrap() vfs.FS { return g.FS }

// exactFile takes no more of the disk than its size.
type exactFile struct{ vfs.File }

func (exactFile) Preallocate(_, _ int64) error { return nil }

// directory can be synced on all file systems, also on those that do not support it.
type directory struct{ vfs.File }

func (d directory) Sync() error {
	if err := d.File.Sync(); !errors.Is(err, errors.ErrUnsupported) && !errors.Is(err, syscall.EINVAL) {
		return err
	}
	return nil
}

func syncDir(fs vfs.FS, path string) error {
	dir, err := fs.OpenDir(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
