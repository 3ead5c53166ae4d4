package disk

import (
	"os"
	"syscall"
)

// BirthOf follows no symbolic link.
func BirthOf(path string) Birth {
	info, err := os.Lstat(path)
	if err != nil {
		return Birth{}
	}
	return Birth{Time: info.Sys().(*syscall.Win32FileAttributeData).CreationTime.Nanoseconds()}
}
