// Package api defines the JSON objects that the server and the client of the REST API share.
//
// Objects that also exist in ipfs-cluster 1.1.6 (api/types.go) have the same fields here, and
// some more, so that its clients can read them. The tags of pinset.Pin determine the names of
// the fields of a pin.
//
// Other modules must not rely on this package. They use package api/client.
package api
