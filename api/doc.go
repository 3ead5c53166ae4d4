// Package api defines the JSON objects that the server and the client of the REST API share.
//
// Objects that also exist in ipfs-cluster 1.1.6 (api/types.go) have the same fields here, and
// some more, so that its clients can read them. The tags of pinset.Pin determine the names of
// the fields of a pin.
//
// Other modules may rely on the types that the stable methods of package client take and return.
// Structs can get new fields. The rest can change with any version.
// To run a peer in your program, use package inprocess.
package api
