package folder

import (
	"io/fs"
	"syscall"
)

func systemAttributes(info fs.FileInfo) attributes {
	if data, ok := info.Sys().(*syscall.Win32FileAttributeData); ok {
		return attributes(data.FileAttributes)
	}
	return 0
}
