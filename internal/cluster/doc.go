// Package cluster implements what a peer can do with the pins of its cluster: pin and unpin,
// add and read data, and describe the members and their disk space.
//
// It is the top of the core, and stands on the packages members, fetch and status. The
// packages in the folder features use the core, and the core never imports them.
// To follow a pin, read these files:
//
//   - pinner/pin.go: Pin turns a client's request into a pin.
//   - pin.go: ChangePin writes a pin to the replicated state, in package crdtstate. From
//     there, internal/daemon/peer.go passes the change to package gossip, which sends it to the
//     other members.
//   - internal/tracker/internal/planner: each member finds out whether it should hold the pin. Beside
//     it, package scheduler starts a worker, and package attempt makes the IPFS node fetch the data.
//   - status/watch.go: each member that has fetched the data tells the peer whose user is waiting.
//   - status/statusreport.go: each member publishes signed reports of the pins that it holds.
//   - status/status.go: Status asks the connected members for their copies of a CID, and reads the
//     reports of the others.
//   - internal/cluster/status/overview/counter.go: the catalog finds the pins with missing copies.
//
// The package guarantees:
//
//   - An acknowledged pin is on this peer's disk.
//   - Added data is protected from garbage collection before its CID is returned.
//
// Package item has the rules for a new version. That counts as including all that its author knows. So Unpin removes neither side of a conflict
// unless it is told to. pinset/item.go alone says which pins form an item.
//
// # Rules for all clients
//
// A removal, a restore, a new name or a withdrawal is an act of the feature items. Its plan lists the pins that
// change, and has questions with codes. The request names both, and the peer plans again in the item's turn. It
// refuses if the item has gained a version, or a question is open.
//
// The rules that bind every client lie below that, here and in package item: a backup belongs to its maker, and a number
// is not used twice. They bind requests, and never the validation of deltas. TestAllWaysToDestroyRefuseAlike and
// TestEachRestoreUndoesExactlyOneAct in testnet/peers guard this.
//
// # What a request waits for
//
// No request waits for a member that is offline, unless only that member has the data, or can take a part. It ends
// with a sloppy quorum: the minimum of copies, or one copy if no other is coming. None comes from a member that is
// offline, has paused, is outside its hours or at its traffic limit.
//
// The strict quorum, the minimum itself, is for callers who ask for it, and for whoever deletes on our word: linked
// clusters, clients of the Pinning Service, and the removal of a replaced pin. Both are in pinset/quorum.go, and
// neither is "safe".
//
// Package pinner has the only loop that waits. It ends any wait if the item was removed, its path is wrong, or no
// member has space. When a request times out, the members ping each other for 15 seconds, so that temporary copies
// begin at once.
//
// # Watching
//
// GET /watch lists the pins, and then sends those of each CID that a crdtstate.Feed names. A slow reader fills only
// its own feed, which overflows into a new list. The API checks the token again for each line.
// TestWatchersEndWithTheListOfTheirPeer in testnet/peers guards this.
//
// # Before the first sync
//
// A new or empty state says nothing about which pins exist. Until its first sync, no front end calls a pin absent,
// and nothing is exported; see [Cluster.CheckPinset]. An endpoint waits for that unless it declares BeforePinset.
// Only a member who has the pinset ends another's wait. If nobody has it, a person decides (docs/guide/backup.md).
// TestPeerWithoutThePinsetDoesNotAnswerForIt and TestPeersWithoutThePinsetDoNotVouchForEachOther in testnet/peers
// guard this.
package cluster
