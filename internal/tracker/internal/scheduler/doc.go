// Package scheduler decides when the tracker works on which CID, and hands out the leases without
// which nobody changes a CID's ledger entry or pin. Its jobs also say which copies this peer lacks, so
// it makes the report.
//
// # Why a fetch waits
//
// No job starts (see start) while:
//
//   - the IPFS node is offline or the wrong one,
//   - this peer does not have the whole pinset, or
//   - unpinned blocks are being pinned before a garbage collection (Hold).
//
// A job that is ready stands in a lane, one for each urgency (see package queue). It waits while:
//
//   - the traffic limits, the hours for large downloads or a pause allow no fetch in its lane,
//   - all slots are taken, or more urgent lanes and other owners have their turn, or
//   - somebody else has the lease of its CID.
//
// A job is postponed if its ledger entry says so. waits.go has one function for each reason, and says
// what ends the wait: no space, no traffic, no provider, no slot for a search, a pause for pinning what has
// arrived, an error, or the fetch of a related remnant. Describe turns all this into the status that users see.
package scheduler
