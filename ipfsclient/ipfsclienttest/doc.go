// Package ipfsclienttest has a fake IPFS node for tests and benchmarks, and the
// conformance suite for all implementations of ipfsclient.Node.
//
// Fakes that belong to the same World can connect to each other and exchange blocks. A
// fake imports real files and gives them real CIDs.
//
// A fake can also pin simulated DAGs, which have a size but no blocks (see
// World.SimulatedDAG). Each takes a few hundred bytes of memory, so a test can pin
// hundreds of thousands of them.
//
// The fake uses no sockets and no files, and works in a synctest bubble.
//
// Other modules must not rely on this package. It can change with any version.
package ipfsclienttest
