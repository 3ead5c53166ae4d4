//go:build linux || darwin

package folder

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// extentsOf returns the parts of a file that are not holes.
func extentsOf(f *os.File, size int64) (extents []extent) {
	for at := int64(0); at < size; {
		start, err := f.Seek(at, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) { // the file ends with a hole
			break
		}
		end, endErr := f.Seek(start, unix.SEEK_HOLE)
		if err != nil || endErr != nil || end <= at {
			return []extent{{0, size}}
		}
		// A chunk with any data takes its full size.
		start = max(at, start-start%chunkSize)
		at = min(size, (end+chunkSize-1)/chunkSize*chunkSize)
		extents = append(extents, extent{start, max(0, at-start)})
	}
	return extents
}
