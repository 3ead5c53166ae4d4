// Package account is the only writer of the ledger, and counts the disk space that the copies in it use.
// The count is never lower than the real usage, and no size that a DAG or a member declares can lower it.
//
// # How many bytes are free
//
//	used = the sum of Entry.UsedBytes: copies, trash, unfinished fetches and garbage, also of former clusters
//	     + uploads that got no pin, and the batches of imports that were interrupted
//	     - what versions and remnants have in common
//	       (the result is at most the size of the node's whole repository, if the node knows that exactly)
//	     + what files take of the disk beyond their size
//
//	Left = Lent - used - what running fetches have reserved
//
// Data must also leave the reserve of the disk: Now().Room() is the smaller of Left and the free disk space
// minus the reserve. Two kinds of used space can be had without a loss. Collectable is the garbage that pinfold may
// have the node delete, and FreshRoom is fresh trash. Left and the reservations come from the quota.DiskQuota
// in the Account, and free.go has the other figures.
//
// # The sizes in a ledger entry
//
// All sizes are in bytes. Three of them say what a replica uses. Entry.UsedBytes is the largest of
// those that apply:
//
//   - Size is what the pinned DAG uses, with repeated blocks counted once. It applies only while the
//     replica is pinned, and is 0 until measured. For a version, it can be an upper bound: the size of
//     the base plus the new blocks, at most 1/15 above the declared size. If the node could not measure
//     the DAG, Size is an estimate, and Estimated is true.
//   - Partial is data on the node that no pin holds: what failed fetches have left, or a copy that was
//     unpinned and that the node has not deleted yet. A remnant takes it over by pinning that data.
//   - MaxPartial is the most that the running fetch can have stored. It is written before the data,
//     so that it counts after a crash.
//
// Two say what a fetch needs. They only decide whether it starts; while it runs, its blocks count.
// Entry.Need chooses between them:
//
//   - Expected is the size of the whole DAG, as far as it is known before the fetch. Only a size
//     from the pinset is reserved at once. One that the DAG declares is reserved as data arrives.
//   - Growth is the least that a version adds to its base. If it is not 0, the fetch counts only
//     the blocks that the node lacks.
//
// Three let the blocks that two versions have in common count once:
//
//   - Overlap is Size minus the blocks that the replica adds to its base. It is subtracted from the sum
//     of all replicas.
//   - OwnSize and BaseSize are the sizes of the replica and of its base when Overlap was measured.
//     Overlap applies only while both replicas still count with at least these sizes.
//
// Package quota compares the sum with the space that the peer lends, and holds the reservations of
// running fetches.
package account
