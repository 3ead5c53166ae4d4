// Package ipfsclient defines what pinfold needs from an IPFS node. Client implements it
// for Kubo's RPC API (https://docs.ipfs.tech/reference/kubo/rpc/). Package ipfsnode contains
// the other implementation. One conformance suite, in package ipfsclienttest, tests all nodes.
//
// Kubo replaces the name of a pin when the same CID is pinned again. To protect the pins
// that the node's owner has made, callers must therefore call PinOf before Pin.
//
// Other modules must not rely on this package. It can change with any version.
// To run a peer in your program, use package inprocess.
package ipfsclient
