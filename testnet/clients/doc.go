// Package clients contains only tests. They check that real daemons work with clients that
// others wrote: the ipfs command, Kubo's Go client, and clients of ipfs-cluster's REST API.
//
// The tests use nothing but HTTP, so they notice when a change of the code changes what a
// client sees.
package clients
