// Package gateway gives the cluster's files to readers who do not run pinfold. It reads the
// blocks from whichever member has them. A reader cannot make a member write to disk, search the
// public network, or exceed its upload limit.
//
// Gateway serves them over HTTP, with boxo's gateway. It decides for each request whether the
// first CID in the path is allowed: local readers get all pins, and so do strangers in a public
// cluster. boxo then follows only links from that CID. A share link has a random key in place of
// the CID, and its reader learns no CID; see key.go and mask.go. Nor does it give hidden
// names; see hidden.go. A share is a record in the
// replicated state, so its link works on every member's gateway. A browser that opens a share gets
// an album, unless the share is a website.
//
// Node offers a public cluster as one IPFS node, over bitswap. There a reader can ask for any CID,
// so each member decides whether strangers may have the blocks of its IPFS node. PinnedBlocks keeps
// the trash from them.
package gateway
