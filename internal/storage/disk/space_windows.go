package disk

import (
	"path/filepath"
	"unsafe"

	"golang.org/x/sys/windows"
)

func space(dir string) (free, total uint64, err error) {
	path, err := windows.UTF16PtrFromString(dir)
	if err == nil {
		err = windows.GetDiskFreeSpaceEx(path, &free, &total, nil)
	}
	return free, total, err
}

var getDiskFreeSpace = windows.NewLazySystemDLL("kernel32.dll").NewProc("GetDiskFreeSpaceW")

// Unit returns the size of a cluster on the disk of a file, or 0.
func Unit(smallFile string) int64 {
	dir, err := windows.UTF16PtrFromString(filepath.Dir(smallFile) + `\`)
	if err != nil {
		return 0
	}
	var sectors, sectorSize, unused uint32
	_, _, _ = getDiskFreeSpace.Call(uintptr(unsafe.Pointer(dir)), uintptr(unsafe.Pointer(&sectors)), uintptr(unsafe.Pointer(&sectorSize)), // an error leaves zeros
		uintptr(unsafe.Pointer(&unused)), uintptr(unsafe.Pointer(&unused)))
	return int64(sectors) * int64(sectorSize)
}
