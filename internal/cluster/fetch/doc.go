// Package fetch helps this peer's IPFS node to get data from the members. It connects the
// IPFS nodes, copies the data itself if they cannot transfer it, and publishes the sizes of
// DAGs. Package tracker decides what to fetch. For users who only read data, package fetch gets
// the blocks from the members, spread by their speed (holders.go), and stores nothing.
//
// The IPFS node first fetches a pin itself, unless only members in other homes have it (route.go). Then, or if
// the node makes no progress, or if the blocks are small, copy.go takes over: it walks the DAG, asks members for
// the blocks that the node lacks (membercopy.go), and imports them. It goes past blocks that nobody sends
// (holes.go), and its last source is a gateway that the pin names (gateway.go and gatewaycopy.go).
//
// The embedded node asks only members for what a member has uploaded (private.go).
//
// A sender spares its uplink: it sends no block twice while it is busy (send.go), and yields to the household
// (pace.go and pacer.go).
//
// A new version is copied beside its base, the latest version that the node has pinned. The walk stops
// at each link that the base has, so it reads about the change.
//
// A block of a pin with an erasure code can be computed from other shards. Readers ask for spans
// (parity.go), and repairs for whole blocks (rebuild.go). If nobody sends a block although all parts are
// within reach, the members search their copies for it (missing.go).
package fetch
