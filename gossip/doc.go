// Package gossip connects the members of a cluster in a private libp2p network and
// spreads their changes.
//
// Members announce new changes on a pubsub topic. A message contains the changes
// themselves if they are small. Because pubsub may lose messages, there is a second way:
// each member regularly sends a heartbeat that lists the heads of its state. A peer that
// lacks one of these heads fetches it with all its ancestors. Peers also exchange heads
// on every new connection, and regularly with a random member. After a network partition,
// one connection between the two sides is therefore enough to bring both up to date.
//
// The network uses these protocols:
//
//   - /pinfold/sync/1 exchanges heads and status reports, and transfers missing changes,
//     oldest first. If the connection breaks, the changes that have arrived remain.
//   - /pinfold/join/1 lets a peer join if it proves that it has an invite.
//   - /pinfold/secret/1 gives an invite to a peer that proves that it has the cluster's
//     shared secret, as long as joining with that secret is open.
//   - /pinfold/ask/1 sends a request to a member and returns its answer.
//   - /pinfold/rpc/1 carries HTTP connections from a linked cluster to a member's IPFS proxy.
//   - /pinfold/relay/1 tells a relay its secret.
//   - /pinfold/node/1 carries connections between the members' IPFS nodes, if these cannot
//     reach each other directly.
//
// Members behind routers connect to each other by hole punching. If that fails, other
// members or the relays in the configuration relay the connection. Members whose addresses
// have changed find each other again through the public IPFS network.
//
// A change is called a delta in the code. Package crdtstate verifies the deltas, and
// package members the status reports.
//
// Other modules must not rely on this package. It can change with any version.
// To run a peer in your program, use package inprocess.
package gossip
