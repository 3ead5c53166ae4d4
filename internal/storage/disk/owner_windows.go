package disk

import "os"

// Owner returns false, because Windows has no numbers for its users.
func Owner(string) (uid int, known bool) { return 0, false }

// OwnerOf returns false, as Owner does.
func OwnerOf(os.FileInfo) (uid int, known bool) { return 0, false }
