//go:build !unix

package disk

import "io/fs"

// Taken returns the size of a file or directory, because this system does not tell how much of the
// disk it takes.
func Taken(info fs.FileInfo) int64 { return info.Size() }
