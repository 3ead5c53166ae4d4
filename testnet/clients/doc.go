// Package clients contains only tests. They check that real daemons work with clients that
// others wrote: the ipfs command, Kubo's Go client, and clients of ipfs-cluster's REST API.
// These tests use nothing but HTTP, so they notice when a change of the code changes what a
// client sees.
//
// The files proxy*_test.go send Kubo's requests to the IPFS proxy. Many of them compare the answers
// with those of Kubo.
//
// Further tests check that pinfold and ipfs-cluster can use each other as their IPFS node, and
// run the guide to moving from ipfs-cluster.
//
// Other modules must not rely on this package. It can change with any version.
package clients
