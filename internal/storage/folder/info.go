package folder

import (
	"io/fs"
	"os"
	"time"
)

// fileInfo is what a Tree keeps of a regular file, in a fifth of the memory of a result of os.Lstat.
type fileInfo struct {
	name   string
	stamp  Stamp
	device uint64
}

func (f *fileInfo) Name() string       { return f.name }
func (f *fileInfo) Size() int64        { return f.stamp.Size }
func (f *fileInfo) Mode() fs.FileMode  { return f.stamp.Mode }
func (f *fileInfo) ModTime() time.Time { return time.Unix(0, f.stamp.Modified) }
func (f *fileInfo) IsDir() bool        { return false }
func (f *fileInfo) Sys() any           { return nil }

// compact returns a fileInfo, or info itself if only package os can identify the file.
func compact(name string, info fs.FileInfo) fs.FileInfo {
	stamp := stampOf(info)
	if stamp.Inode == 0 {
		return info
	}
	return &fileInfo{name, stamp, deviceOf(info)}
}

// isSameFile is like os.SameFile, but scanned can be a result of compact.
func isSameFile(opened, scanned fs.FileInfo) bool {
	if f, ok := scanned.(*fileInfo); ok {
		return deviceOf(opened) == f.device && stampOf(opened).Inode == f.stamp.Inode
	}
	return os.SameFile(opened, scanned)
}

// StoredMode returns the mode that stands for one on the disk. A stored 0 means that there is none, and such
// a file would come back readable for everybody.
func StoredMode(mode fs.FileMode) fs.FileMode {
	switch {
	case mode.Perm() != 0:
		return mode
	case mode.IsDir():
		return mode | 0o700
	}
	return mode | 0o400
}

// storedInfo describes a file with its StoredMode.
type storedInfo struct{ fs.FileInfo }

func (s storedInfo) Mode() fs.FileMode { return StoredMode(s.FileInfo.Mode()) }
