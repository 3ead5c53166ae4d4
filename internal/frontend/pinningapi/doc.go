// Package pinningapi serves the IPFS Pinning Service API 1.0, which `ipfs pin remote` and IPFS
// Desktop use: https://ipfs.github.io/pinning-services-api-spec/
//
// A client makes requests, and several of them can name the same CID. Each request is a record in
// the replicated state, so every member knows its ID. The data is kept by one ordinary pin for each
// owner and CID, which stays while a request needs it.
//
//   - server.go checks the token, and query.go the filters and fields.
//   - request.go reads requests, and change.go adds, replaces and removes them.
//   - status.go says how far a request is.
//   - settle.go does what must wait for the data: it checks quotas, and removes replaced requests.
//
// The package guarantees:
//
//   - An accepted request and its pin are on this peer's disk.
//   - Removing a request never removes the pin of another one, even if another member accepts that
//     one at the same time.
//   - The pin of a replaced request stays until the new request is pinned or deleted.
package pinningapi
