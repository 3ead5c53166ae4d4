//go:build unix && !linux

package ipfsclient

import "golang.org/x/sys/unix"

func newDiskSyncer(string) func() { return func() { unix.Sync() } }
