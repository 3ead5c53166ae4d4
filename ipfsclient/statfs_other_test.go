//go:build !linux && secondtier

package ipfsclient_test

import "testing"

// available returns 0, which means unknown.
func available(*testing.T, string) uint64 { return 0 }
