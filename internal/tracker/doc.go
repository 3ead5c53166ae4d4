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
//
// # Temporary copies
//
// If the holder has never reported the pin, a temporary copy begins at once for a new pin, and after ten minutes
// for an older one. Otherwise it begins after three days (the policy absent), or at once if a later member has taken
// the holder's name, as after a lost disk. Anybody can take a name, so that holder is just presumed replaced, which
// only ever makes copies. So do 30 days of silence, however few members are online, and ten minutes among listed hosts.
//
// Mirrors and off-site copies count, but are fetched last, and give way to required copies.
//
// # Whose a pin is
//
//   - On a Kubo with an owner, pinfold's pins are wrappers, and the CID says whose they are. So several clusters can
//     share one Kubo, and a wrapper stays pinfold's if it loses its name.
//   - On a Kubo with ipfs.dedicated, they are plain, and the ledger says it. Other pins count as copies, and stay
//     until a take-over.
//   - On the embedded node, a link or an ipfs-cluster, they are plain, or a wrapper if another pin is in the way. The
//     ledger and the mark in the name say it.
//   - A batch of an import is unpinned only if its CID decodes as one of this peer.
//
// On a Kubo with an owner, a copy counts only under the wrapper. Beside the owner's pin, it costs no lent space. When
// that pin goes, it is an ordinary copy. If it does not fit, it stays until others confirm the minimum, or in the
// trash, until another member confirms it in its own trash.
//
// A plain pin of pinfold's on such a Kubo is converted: first the wrapper, then the ledger, and then the unpin, if the
// pin still has its name. Adopt and TakeOver do the same with the owner's pin. Kubo cannot check and act in one step,
// so a pin that the owner makes between that check and the unpin can get lost.
//
// # Groups
//
// Items of up to 256 KiB that wait travel as a group of up to a hundred: one stream from each member, or one list for
// Bitswap, then one import and one sync. Each keeps its own pin, ledger entry and reservation. The last listing of the
// node's pins stands in for the lookups, but can only lead to a fetch. An item that is missing, slow, large or short of
// room leaves the group, and is looked up and fetched alone. Groups stay 64 MiB away from every limit.
package tracker
