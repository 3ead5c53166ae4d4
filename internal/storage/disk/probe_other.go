//go:build !linux

package disk

import (
	"errors"
	"os"
	"syscall"
)

// Probe returns an error unless the device with a small file answers. This system cannot drop a
// file from its cache, so Probe writes the first byte again, unless the disk is read-only or full.
func Probe(path string) error {
	data, err := os.ReadFile(path)
	if err != nil || len(data) == 0 {
		return err
	}

	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return nil // reading has worked
	}
	defer f.Close()

	if _, err = f.Write(data[:1]); err == nil {
		err = f.Sync()
	}
	if errors.Is(err, syscall.EIO) || errors.Is(err, syscall.ENXIO) {
		return err
	}
	return nil
}

// Evict does nothing, because only Linux lets pinfold drop a file from the page cache.
func Evict(uintptr) {}
