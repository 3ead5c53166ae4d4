package disk

import (
	"path/filepath"
	"strings"
)

// Outlives reports whether a file is on another drive than dir. Both paths must be absolute.
func Outlives(file, dir string) bool {
	return !strings.EqualFold(filepath.VolumeName(file), filepath.VolumeName(dir))
}
