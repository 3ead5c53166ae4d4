// Package crdtstate is the replicated state of a cluster: the pins, and the records that
// define who may change them. It is a set of signed deltas, which every peer merges
// independently. The package does not use the network. Other packages pass received
// deltas to it, and send its deltas to other peers.
//
// It guarantees:
//
//   - When Commit returns, the change is merged and synced to this peer's disk. It is still
//     there after a crash at any moment.
//   - A delta is only admitted if its author had the permission for its changes. Only the
//     ancestors of the delta determine this permission. So all peers decide alike, in
//     whatever order the deltas arrive.
//   - A charter is only admitted if this peer has accepted its author as the steward of that
//     term. Otherwise, it waits with its descendants. So no log contains two rivals.
//   - Peers with the same deltas have the same state. They can compare their states by a
//     digest of 32 bytes.
//   - A snapshot forgets values, but never a delta. So a delta is valid in every epoch, or in none.
//   - A writer that gives up its history signs the pins again that only this history had.
//   - Nothing is lost when the network splits. Both sides continue to write, and merge later.
//     If one side removes a pin and the other side adds it again, the pin stays. If both
//     sides change a pin, a recursive pin wins against a direct one, and a later version
//     against an earlier one. Otherwise, the delta with the greater height wins. The height of
//     a delta is the length of the longest chain from the first delta to it. If the heights
//     are equal, the value whose bytes sort last wins.
//
// Package blocklog stores the deltas as signed blocks, each after its parents. Package
// merge merges them with go-ds-crdt. Package epoch uses both, and writes several deltas at
// a time. Concurrent changes share one delta and one sync of the disk. Package compaction
// decides when a snapshot replaces old deltas.
//
// Package allocation decides who holds a pin, package gossip exchanges deltas, and
// package cluster checks the content of pins.
//
// QueryPins finds pins by exact name, by owner, by item or by kind without reading the others. It uses
// an index in memory (index.go), which the first such query fills. All peers choose the same size for a
// DAG from what the members have published (sizes.go).
//
// Other modules must not rely on this package. It can change with any version.
// To run a peer in your program, use package inprocess.
package crdtstate
