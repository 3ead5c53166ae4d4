// Package ipfsnode is the IPFS node inside pinfold, for machines without Kubo. It adds, pins
// and reads data, collects garbage, and exchanges blocks over bitswap.
//
// The node has a libp2p host of its own. It finds data in the DHT of the public IPFS
// network. While Config.Public returns true, it also sends blocks to everybody, and
// announces its files there. The node guarantees:
//
//   - Once Pin or Add has returned, the pin survives a crash and a power cut. A pin is only
//     reported while all its blocks are on disk.
//   - Blocks never take more disk space than Config.StorageMax.
//   - It never returns damaged data.
//   - It asks no stranger and no router for a private block; see Privacy and pinset.MembersOnly.
//   - Garbage collection does not interrupt adds and pins.
//   - It never collects blocks that it has found in its block folder without a pin; see Unlisted.
//   - A walk over a DAG needs about 20 MB of memory for a million blocks.
package ipfsnode
