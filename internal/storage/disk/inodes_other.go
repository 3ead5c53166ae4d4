//go:build !linux && !darwin && !freebsd

package disk

// Inodes returns zeros, because pinfold cannot count the inodes on this system.
func Inodes(string) (free, total uint64) { return 0, 0 }
