// Package inode says when a file system can take no more files. Package disk counts them.
package inode

import "fmt"

// Inodes counts the files that a file system can hold. Each block of an IPFS node is a file. The zero
// value means that the file system has no such limit, or does not report it.
type Inodes struct {
	Free  uint64 `json:"free"`
	Total uint64 `json:"total"`
}

// Reserve returns how many inodes pinfold leaves for other programs, and for its own state.
func (n Inodes) Reserve() uint64 { return min(n.Total/20, 100_000) }

// Lack reports whether the given number of new files would take inodes of the reserve.
func (n Inodes) Lack(files uint64) bool { return n.Total > 0 && n.Free < n.Reserve()+files }

// Shortage tells users that the inodes have run out.
func (n Inodes) Shortage() string {
	return fmt.Sprintf("the disk has room for only %d more files (inodes), and pinfold leaves %d for other programs", n.Free, n.Reserve())
}

// Advice tells users what to do then.
const Advice = "delete files that you do not need, or use a disk with more inodes; df -i counts them"
