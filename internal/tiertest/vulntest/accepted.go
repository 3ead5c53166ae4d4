package main

// accepted has the reason for each vulnerability that may stay until it has a fix.
// SECURITY.md must say what it means for users.
var accepted = map[string]string{
	"GO-2024-3218": "many false nodes can hide a record in the public DHT. That lies in the design of the DHT, so no version of " +
		"go-libp2p-kad-dht mends it. It can keep members or strangers' data from being found, but reveals and deletes nothing.",
}
