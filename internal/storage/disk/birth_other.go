//go:build !linux && !darwin && !freebsd && !windows

package disk

// BirthOf knows no births on this system.
func BirthOf(string) Birth { return Birth{} }
