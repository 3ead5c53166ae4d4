// Package link lets peers of other clusters use this cluster as their IPFS node. It creates
// and lists the links, and describes the tree of clusters that they form. Package httpproxy
// answers the requests that arrive through a link.
//
// An admin stores a link in the replicated state, so all members know it, and all answer as the same
// IPFS node. The peer that uses the link sends them the same requests as to Kubo (gossip/link.go).
// Peers that use the same cluster have the same IPFS node, so their copies count as one. Each request
// lists the clusters that it has passed, so a loop ends at once.
package link
