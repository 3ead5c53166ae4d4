// Package tracker pins and unpins content on this peer's IPFS node, so that the node
// holds exactly what the cluster has assigned to this peer.
//
// Tracker only builds the parts, runs them, and answers commands. Each part is a package below
// internal/, owns its state, and imports only parts that are drawn below it. The packages in brackets
// are its data structures.
//
//	reclaimer ─────────── chooses what goes when space is short
//	    │
//	reconciler ────────── inspects a CID, decides, and acts: why was this copy deleted?
//	  │      │
//	  │   attempt ─────── one fetch, or a group of small ones
//	  │      │
//	planner ─┼─────────── turns changes of the pinset into jobs
//	  │      │
//	trash ───┼─────────── turns them into events for the copies
//	  │      │
//	scheduler (queue) ─── leases, workers and the report: why does this fetch wait?
//	  │      │
//	  │   unsynced ────── the new copies that do not count yet
//	  │      │
//	  │   account (quota) the only writer of the ledger: how many bytes are free?
//	  │      │
//	  │   node ────────── the IPFS node, and whether it works
//	  │      │
//	holders ─┼─────────── who should hold a CID, and who has confirmed a copy
//	  │      │
//	ledger (retention) ── one entry for each CID, with the state machine of the trash
//
// Whoever changes a CID's entry or pin holds its lease. The ledger records every pin before the node
// is asked for it, so a crash cannot leave a pin that the tracker does not know.
//
// The tracker guarantees, most important first:
//
//   - It never changes a pin that the node's owner made. On a node that has an owner, it pins and unpins
//     only wrappers, whose CIDs have its mark. Only the owner can hand a pin over (Adopt and TakeOver).
//   - A copy survives the removal of the owner's pin of the same data, even beyond the disk quota.
//   - It keeps a copy that is no longer assigned here until enough other members have
//     reported that they hold it, plus a grace period. It then asks them, and deletes the
//     copy only if they confirm theirs.
//   - It keeps the data of a removed pin in the trash for some days. Only fresh trash,
//     which nobody relies on, goes earlier when its space is needed. If it was a rescue, whose data
//     came from the network and may have no original, it still stays for an hour.
//   - It unpins a copy only if package deletion allows it. A copy whose pin went
//     missing without a removal stays.
//   - It pins what exists of data with holes, as a remnant.
//   - When space is short, it gives up extra copies for those that a pin needs.
//   - It stores nothing beyond the disk quota. The quota is checked before and during each fetch.
//   - It reports a pin as pinned only after the node has confirmed it.
//   - Slow fetches do not delay other fetches. CIDs without a provider wait in a queue of
//     their own. Owners with many pins do not delay owners with few.
//
// Data without a pin has three names. Trash had a pin whose removal this peer has seen, or is a copy
// that has never got one. Unlisted data has no pin for an unknown reason, and stays.
// Garbage is unpinned, and goes with the next collection.
//
// A network partition does not change assignments. If a holder stays offline for too long
// or has no space, another member keeps a temporary copy.
// In the code, that is a handoff replica, and a copy beyond those that a pin needs is an excess replica.
//
// Package allocation decides which members hold a CID, package status publishes and
// collects the status, and package ipfsclient talks to the node.
package tracker
