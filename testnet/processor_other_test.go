//go:build !linux && secondtier

package testnet_test

import "time"

// processorTime is not supported on this system.
func processorTime() (kubos, others time.Duration) { return 0, 0 }
