// Package private is the format of private items: an ordinary UnixFS folder of age files. docs/protocol.md
// specifies it, and each item has it in README.txt.
//
// Encrypt is a filter before an import, and Reader is a view before the readers of UnixFS. No other code knows the format.
//
// The package guarantees:
//
//   - A key and a nonce never encrypt two different contents that leave memory; see reseal.
//   - A version opens only if its signature holds and names the reader. The signed lines name CIDs, so the signature covers every byte.
//   - The made-up CIDs of a view never reach the DAG service below it.
//
// It leaves to its callers who may read, and whose signature counts.
package private
