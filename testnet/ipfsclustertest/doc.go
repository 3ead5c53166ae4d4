// Package ipfsclustertest runs real ipfs-cluster peers in tests and benchmarks, on Linux.
//
// When a test first needs ipfs-cluster, the package builds the program from source, which
// takes some minutes. They count against the time limit of go test, so keep the tests of
// testnet/clients short. The program stays in the user's cache directory for later runs.
//
// Other modules must not rely on this package. It can change with any version.
package ipfsclustertest
