//go:build secondtier

package testnet_test

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// processorTime returns the processor time of the running child processes: of Kubo, and of
// all others.
func processorTime() (kubos, others time.Duration) {
	stats, _ := filepath.Glob("/proc/[0-9]*/stat")
	for _, file := range stats {
		raw, err := os.ReadFile(file)
		if err != nil {
			continue // the process has ended
		}

		name, rest, _ := strings.Cut(string(raw), ") ") // the name may contain spaces
		f := strings.Fields(rest)                       // fields of proc(5) from the third on
		if len(f) < 13 || f[1] != strconv.Itoa(os.Getpid()) {
			continue
		}

		for _, ticks := range f[11:13] { // one tick is 10 ms
			n, _ := strconv.ParseInt(ticks, 10, 64)
			used := time.Duration(n) * 10 * time.Millisecond
			if strings.HasSuffix(name, "(ipfs") {
				kubos += used
			} else {
				others += used
			}
		}
	}
	return kubos, others
}
