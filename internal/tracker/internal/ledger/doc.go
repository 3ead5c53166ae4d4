// Package ledger records which pins a daemon has made or is about to make on its IPFS
// node, so that the daemon still knows them after a crash. Each cluster has its own
// ledger. When the peer leaves a cluster, the cluster's entries stay as long as the
// copies that they describe.
package ledger
