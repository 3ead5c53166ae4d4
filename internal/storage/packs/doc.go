// Package packs keeps blocks in large files, so that a spinning disk stores and reads them as fast as plain files.
//
// A pack is a CARv1 file, to which blocks are only appended. An index says where each block is. It is saved
// now and then, names only synced bytes, and can be rebuilt from the packs. A block dies by leaving the index. Its
// bytes go when the living blocks of its pack have moved to another one. docs/protocol.md describes the files.
//
// The package knows nothing of pins or limits. Its user decides what is stored, what dies, and how much space must
// come back.
package packs
