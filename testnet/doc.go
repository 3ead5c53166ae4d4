// Package testnet runs a cluster of several peers on one machine, for users and for
// end-to-end tests.
//
// Each peer is a process with its own directory and IPFS node. The peers listen on
// loopback, or each is at home behind a router in a simulated Internet.
//
// Story is what `pinfold testnet` shows: a partition, its healing, and the replacement of a lost copy.
//
// Other modules must not rely on this package. It can change with any version.
// To run a peer in your program, use package inprocess.
package testnet
