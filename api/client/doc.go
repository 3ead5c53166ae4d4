// Package client is the client of pinfold's REST API. It connects over a Unix socket or
// TCP.
//
// Call, Get, Do and Stream reach each api.Endpoint or api.Stream. Client has
// methods for the endpoints of ipfs-cluster, for data, and for managing the peer itself.
//
// Methods that list something return an iterator, so a caller can stop early. Every error
// is a *pinset.Error with the kind, message and hint of the server, even if a stream
// fails in the middle.
//
// # Stability
//
// Other modules can use this package. These are meant to stay: New, and the methods Close, Version, Self,
// Peers, Invite, Health, Verdict, Add, Read, List, Stat, PinWith, PinOf, Pins, QueryPins, Unpin, Status,
// StatusWith and StatusAll.
// So are the types of packages api and pinset that they take and return, and the kinds of errors.
// The rest can change with any version; docs/guide/go-client.md has the details.
//
// Package inprocess runs a peer inside your program, and returns a Client for it.
package client
