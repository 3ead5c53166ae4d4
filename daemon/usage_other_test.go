//go:build !unix

package daemon_test

import "time"

func CPUTime() time.Duration { return 0 }
