// Package daemon opens, connects and runs all components of a peer.
//
// The replicated state, the network, the tracker and the IPFS node do not import each
// other. Each declares small interfaces for what it needs, and this package connects
// them. The packages below it have the settings (config), the files (datadir), and the
// process that runs one peer for each cluster (program).
//
// A peer is built in layers, each on the one below it (layers.go).
//
// New opens everything, so it reports mistakes in the configuration before anything runs.
// Run blocks until its context ends or a component fails, and closes everything in reverse
// order.
//
// A peer leaves its process alone, because another Go program can run one, too. Only pinfold up adds signals, the
// PINFOLD_ variables, desktop notifications and the tuning of the garbage collector.
//
// A Daemon is one peer in one cluster, with its own key, ports, ledger and embedded node. It sees the
// other peers of the computer only through Program; further.go creates one, and space.go checks the
// lent space of all against their disk.
//
// A peer always has a cluster. If nobody could be asked at the first start, firststart.go marks the
// cluster that it creates, and the web page's answer replaces it. A peer that was misled cannot mend
// its state, so again.go moves the state away, and signs the pins again that only it had.
package daemon
