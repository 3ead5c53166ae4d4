package unixfs

import (
	"path"
	"strings"
)

// CleanPath returns a path inside a folder without extra slashes, "." and "..". The folder itself is "".
func CleanPath(inside string) string { return strings.Trim(path.Clean("/"+inside), "/") }
