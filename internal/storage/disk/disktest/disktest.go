// Package disktest helps tests that use files to run fast, and on every operating system.
package disktest

import (
	"flag"
	"os"

	"github.com/pinfold/pinfold/internal/storage/disk"
)

// UseMemory keeps temporary files in memory if there is enough, because syncing them to
// disk takes most of the time. Benchmarks still use the disk. Call it from TestMain.
func UseMemory() {
	flag.Parse()
	if free, err := disk.Free("/dev/shm"); err == nil && free > 4<<30 && flag.Lookup("test.bench").Value.String() == "" {
		os.Setenv("TMPDIR", "/dev/shm")
	}
}
