//go:build !linux

package ipfsclient

// kuboFinder finds nothing, because only Linux can tell where a process stores its files.
type kuboFinder struct{}

func (*kuboFinder) blockFolder(string) string { return "" }
