// Package quota limits the disk space and the traffic that pinfold uses on an IPFS node.
//
// DiskQuota counts the bytes of pinned replicas, of partial fetches, and of reservations for
// running fetches. Replicas can share blocks, for example a file and the folder that contains
// it. So the sum of their sizes can be more than they use. But they never use more than the
// node's whole repository, and DiskQuota counts the smaller of the two. The real usage is
// never higher than the counted one. It also counts what files take of the disk beyond their
// size, as far as the node knows that.
//
// Traffic has limits per day and month, and scheduled hours for large downloads. Days and
// hours are those of the local clock.
package quota
