package disk

import (
	"os"

	"golang.org/x/sys/unix"
)

// Probe returns an error unless the device with a small file answers. It reads the file past the
// page cache.
func Probe(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	Evict(f.Fd())
	_, err = f.Read(make([]byte, 1))
	return err
}

// Evict drops the synced bytes of an open file from the page cache, so that the next read asks the device.
func Evict(fd uintptr) {
	_ = unix.Fadvise(int(fd), 0, 0, unix.FADV_DONTNEED) // unlike O_DIRECT, it does no harm where it is not supported
}
