// Package tracker pins and unpins content on this peer's IPFS node, so that the node
// holds exactly what the cluster has assigned to this peer.
//
// Workers take items from a queue, compare what the cluster wants with what the node has,
// and act on the difference. The decision is a pure function (decide). A ledger on disk
// records every pin before the node is asked for it, so a crash cannot leave a pin that
// the tracker does not know.
//
// The tracker guarantees, most important first:
//
//   - It never changes a pin that the node's owner made. It only removes pins that are in
//     its ledger and still have the name that pinfold gave them. Nodes have no
//     compare-and-set, so the owner could still pin the same CID between the check and the
//     action. Only the owner can hand a pin over (Adopt and TakeOver).
//   - It keeps a copy that is no longer assigned here until enough other members have
//     reported that they hold it, plus a grace period. It then asks them, and deletes the
//     copy only if they confirm theirs (confirm.go).
//   - It keeps the data of a removed pin in the trash for some days (trash.go). Only fresh trash,
//     which nobody relies on, goes earlier when its space is needed (freshtrash.go).
//   - It unpins a copy only if package deletion allows it (deletionfacts.go). A copy whose pin went
//     missing without a removal stays (unlisted.go).
//   - It pins what exists of data with holes, as a remnant (remnants.go).
//   - When space is short, it gives up extra copies for those that a pin needs (room.go).
//   - It never exceeds the disk quota. The quota is checked before and during each fetch.
//   - It reports a pin as pinned only after the node has confirmed it.
//   - Slow fetches do not delay other fetches. CIDs without a provider wait in a queue of
//     their own. Owners with many pins do not delay owners with few.
//
// Data without a pin has three names. Trash had a pin whose removal this peer has seen. Unlisted data
// has no pin for an unknown reason, and stays. Garbage is unpinned, and goes with the next collection.
//
// A network partition does not change assignments. If a holder stays offline for too long
// or has no space, another member keeps a temporary copy.
//
// Package allocation decides which members hold an item, package status publishes and
// collects the status, and package ipfsclient talks to the node.
package tracker
