// Package ipfsclustertest runs real ipfs-cluster peers in tests and benchmarks, on Linux. Its
// own tests check that pinfold and ipfs-cluster can use each other as their IPFS node, and run
// the guide to moving from ipfs-cluster.
//
// When a test first needs ipfs-cluster, the package builds the program from source, which
// takes some minutes. They count against the time limit of go test, so keep other tests out of
// this package. The program stays in the user's cache directory for later runs.
package ipfsclustertest
