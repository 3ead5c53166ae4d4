//go:build unix && !linux

package ipfsclient

import "golang.org/x/sys/unix"

func newDiskSyncer(*Client) func() { return func() { unix.Sync() } }
