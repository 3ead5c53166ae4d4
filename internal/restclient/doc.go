// Package restclient is the whole client of pinfold's REST API, for the command line and the web page. It connects
// over a Unix socket or TCP. Other modules use package api/client, which stands on this one.
//
// Call, Get, Do and Stream reach each api.Endpoint or api.Stream. Client has
// methods for the endpoints of ipfs-cluster, for data, and for managing the peer itself.
//
// Methods that list something return an iterator, so a caller can stop early. Every error
// is a *pinset.Error with the kind, message and hint of the server, even if a stream
// fails in the middle.
package restclient
