// Package fetch gets data from the members. It chooses the route of a DAG (route.go), runs copies (copy.go) and
// reads (read.go), and publishes the sizes of DAGs. Package tracker decides what to fetch. A read stores nothing.
//
// The IPFS node first fetches a pin itself, unless only members in other homes have it. Then, or if the node makes
// no progress, or if the blocks are small, a copy takes over. The embedded node asks only members for what a
// member has uploaded (private.go).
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
