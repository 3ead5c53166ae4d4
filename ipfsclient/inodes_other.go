//go:build !linux

package ipfsclient

import "github.com/pinfold/pinfold/pinset"

// inodeCounter counts nothing, because only Linux can tell where a Kubo stores its blocks.
type inodeCounter struct{}

func (*inodeCounter) count(string) pinset.Inodes { return pinset.Inodes{} }
