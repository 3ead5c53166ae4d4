// Package packs keeps blocks in large files, so that a spinning disk stores and reads them as fast as plain files.
//
// A pack is a CARv1 file, to which blocks are only appended. An index says where each block is, and can be rebuilt
// from the packs. A block dies by leaving the index. Its bytes go when the living blocks of its pack have moved to
// another one. docs/protocol.md describes the files.
//
// The package knows nothing of pins or limits. Its user decides what is stored, what dies, and how much space must
// come back.
//
// # Invariants
//
//  1. One name means one content. Only the run that has made a pack appends to it. The pack then gets its length
//     into its name, and never changes again. No rename replaces a file. See names.go.
//  2. Nothing names a byte that is not synced: neither the saved index, nor the list of packs that the user keeps
//     on its own disk. So a pack that is missing or shorter is never the work of a power cut. See list.go.
//  3. A pack is removed only when all of it is known, none of its blocks lives, the packs that replace it are
//     synced, and it has left the list. So what cannot be read stays, and costs no other pack anything.
//  4. Bytes that the store has not written itself, or has removed before, are foreign. The user hears of them before
//     the first of their blocks can be deleted. See rebuild.go.
//  5. Near the reserve, a rewrite begins only when the one before has given its space back. See debt.go.
package packs
