//go:build !unix

package ipfsclient

import "github.com/ipfs/go-cid"

func newDiskSyncer(*Client) func([]cid.Cid) { return func([]cid.Cid) {} }
