// Package unlisted looks after data on this peer that no pin of the cluster lists, although
// nobody has removed it. That happens if the state, the ledger or the whole data directory is
// lost, or comes from a backup. Such data stays until it is pinned again, or until the person at
// this computer deletes it.
//
// The package also records what the block folder needs in order to be enough by itself: the names
// of the pins, and the split pins.
//
// Three kinds of such data form one list:
//
//   - Blocks without a pin. The block folder has a mark of its owner and a list of its pins. If these
//     do not fit the embedded node's database, its garbage collection keeps all blocks that it does
//     not know (internal/ipfsnode/unlisted.go).
//   - Pins with this peer's name that the ledger lacks (internal/tracker/internal/reconciler/unlisted.go).
//   - Copies whose pins the state has lost (internal/tracker/internal/trash/unlisted.go).
package unlisted
