// Package fetch gets data from the members. It chooses the route of a DAG (route.go), runs copies (copy.go) and
// reads (read.go), and publishes the sizes of DAGs. Package tracker decides what to fetch. A read stores nothing.
//
// The IPFS node first fetches a pin itself, unless only members in other homes have it. Then, or if the node makes
// no progress, or if the blocks are small, a copy takes over. The embedded node asks only members for what a
// member has uploaded (private.go).
//
// Small items that wait get their blocks together, in one stream from each member (small.go).
//
// # Between homes
//
// A copy begins as soon as more than 512 KiB wait in other homes, in one item or in a stream of them. The node still
// fetches single items of up to 32 KiB, for which the round trips of a copy would cost more than the line. Fetcher.Route
// chooses again when data comes after a pause. A member is nearby if its round trip is under 5 ms.
//
//   - One scheduler serves all copies and reads. It gives each block to the holder that would send it first. If a
//     block is late, a faster holder is asked, too.
//   - A block spreads as a tree. The first holder sends it once, and then names the member who got it. That member
//     sends it about twice, and names those receivers. Blocks leave one after the other, because only a whole one
//     can be passed on. A name only delays: a block is a hole only when all who have the root lack it.
//   - A time limit counts silence. A request fails after two minutes without a byte from its member. A sender queues
//     only what the receiver takes in about two seconds, because yamux drops a connection after ten.
//   - The upload yields to the household, as LEDBAT does (RFC 6817). When the round trips to all receivers have
//     grown, the queue is at this peer's own uplink, and it slows down. It never falls below half of the line's
//     rate, which it measures every ten minutes.
//
// # Reading
//
// While several blocks are wanted, a read asks who else has them. A holder is asked for only 300 ms of data at a
// time, but holders in the same network get all requests, and a block that the reader is waiting for is requested
// at once. If the holders lack it, or are silent for five seconds, all members are asked.
//
// A download is all requests with the same header Pinfold-Download: a random ID, a space, and a time such as 10m. Its
// reads wait for a member that has the data, and that this peer has heard from since the first request. They give up
// after that time without progress, and GET /progress says whom they wait for. The gateway and the proxy do not wait.
//
// # Packages
//
// Each package below has one job, and uses only those before it:
//
//   - lines knows round trips and rates, and has the request slots.
//   - swarm decides whom to ask for which block, and whom to name.
//   - uplink answers requests for blocks, and paces.
//   - downlink sends the requests that swarm decides on.
//   - nodes connects the IPFS nodes.
//   - copier walks a DAG, meters it and imports it, from a source.
//   - recovery and outside are two more sources: erasure codes; gateways and strangers.
package fetch
