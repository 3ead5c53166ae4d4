// Package inprocess runs a whole peer inside your program.
//
// Start founds or joins a cluster, and Peer.Client pins, adds and reads. The peer is the one that
// `pinfold up` runs. Like that one, it restarts by itself after a change of its settings or its cluster.
// A process can have several peers, each with its own directory.
//
// # What the peer takes
//
// Unless its settings say otherwise, a new peer uses the embedded IPFS node, and never looks for a Kubo.
// It takes free ports for its connections to other peers, and opens no port for HTTP. Its client uses a
// Unix socket in the directory, which only your user can open. `pinfold --dir DIR status` works through it, too.
//
// By default, the peer joins the public IPFS network to find members behind routers, looks for members on
// the local network, and asks the router to forward its ports. The example turns all three off.
//
// The peer leaves the process alone. It handles no signals, never exits, asks no questions, and shows
// nothing on the desktop. It changes neither the garbage collector nor the memory limit nor a global
// logger, and it reads no PINFOLD_ variables. The libraries of IPFS and libp2p still print their own
// errors to standard error, because only a process can redirect those.
//
// # Stability
//
// Other modules can use this package, and it is meant to stay. Config can get new fields.
// docs/guide/go-client.md has the details.
package inprocess
