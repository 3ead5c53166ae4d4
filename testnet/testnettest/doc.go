// Package testnettest runs real peers in tests, on the loopback network.
//
// StartPeer runs one peer inside the test's process, which is cheap. Start runs a network of
// package testnet, in which each peer is a process that the test can kill.
//
// Other modules must not rely on this package. It can change with any version.
package testnettest
