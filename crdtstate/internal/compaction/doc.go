// Package compaction decides when the members of a cluster drop old history, and up to
// which blocks. It also defines the records that members exchange for this, and the
// format of snapshots. It does not access the store, the clock or the network.
//
// Compaction takes four steps:
//
//  1. Each member signs a Proposal, which lists its heads and states that the heads and all
//     of their ancestors are on its disk. The proposals of all members form the frontier.
//  2. Each member that has all blocks of the frontier computes a Snapshot, which replaces
//     these heads and all of their ancestors. The same frontier gives the same snapshot
//     everywhere.
//  3. Each member signs an Ack with the hash of its snapshot.
//  4. When all members have acknowledged the same snapshot, each of them replaces the old
//     blocks by the snapshot.
//
// The steward must be one of these members. While it is absent, the history just grows.
//
// Members can continue to write during a compaction. The remaining blocks keep their
// CIDs. So members that have finished the compaction can exchange blocks with members
// that have not. A member that lacks dropped blocks downloads the snapshot instead.
package compaction
