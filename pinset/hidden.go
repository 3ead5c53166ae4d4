package pinset

import (
	"slices"
	"strings"
)

// hiddenOnWindows has the names that Windows hides by an attribute, which is not stored.
var hiddenOnWindows = []string{"$RECYCLE.BIN", "System Volume Information", "Thumbs.db", "desktop.ini"}

// IsHiddenName reports whether people do not see an entry with this name in their own folder.
func IsHiddenName(name string) bool {
	if strings.HasPrefix(name, ".") {
		return name != "." && name != ".."
	}
	return slices.ContainsFunc(hiddenOnWindows, func(hidden string) bool { return strings.EqualFold(name, hidden) })
}

// IsHiddenPath reports whether a path with slashes leads to a hidden entry, or through one.
func IsHiddenPath(path string) bool {
	return slices.ContainsFunc(strings.Split(path, "/"), IsHiddenName)
}
