package pinset

import (
	"fmt"
	"slices"
	"syscall"
	"testing"
)

func TestEachSystemHasItsOwnErrorsForAFullDisk(t *testing.T) {
	const diskFullOnWindows = 112 // on Linux, a host is down
	for system, want := range map[string]bool{"windows": true, "linux": false} {
		if got := slices.Contains(fullDiskErrors(system), diskFullOnWindows); got != want {
			t.Errorf("%s: full = %v, want %v", system, got, want)
		}
	}

	for errno, want := range map[syscall.Errno]bool{syscall.ENOSPC: true, syscall.EDQUOT: true, syscall.EIO: false} {
		if got := IsOutOfSpace(fmt.Errorf("write: %w", errno)); got != want {
			t.Errorf("%v: full = %v, want %v", errno, got, want)
		}
	}
}
