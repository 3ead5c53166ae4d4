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
// A new version counts as including all that its author knows. So Unpin removes neither side of a conflict
// unless it is told to. pinset/item.go alone says which pins form an item.
package cluster
