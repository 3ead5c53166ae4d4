//go:build unix && !linux

package ipfsclient

import (
	"github.com/ipfs/go-cid"
	"golang.org/x/sys/unix"
)

func newDiskSyncer(*Client) func([]cid.Cid) { return func([]cid.Cid) { unix.Sync() } }
