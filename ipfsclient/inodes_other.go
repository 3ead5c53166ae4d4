//go:build !linux

package ipfsclient

import "github.com/pinfold/pinfold/internal/inode"

// inodeCounter counts nothing, because only Linux can tell where a Kubo stores its blocks.
type inodeCounter struct{}

func (*inodeCounter) count(string) inode.Inodes { return inode.Inodes{} }
