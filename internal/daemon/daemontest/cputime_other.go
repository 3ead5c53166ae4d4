//go:build !unix

package daemontest

import "time"

// CPUTime is not measured on this system.
func CPUTime() time.Duration { return 0 }
