//go:build !linux && !darwin && !freebsd && !windows

package disk

func space(string) (free, total uint64, err error) { return 0, 0, ErrNoSize }
