// Package pinset defines the data that the other packages exchange, such as pins, their
// status, members, errors and sizes.
//
// A pin keeps a CID in the cluster on behalf of one owner. Its key consists of the CID
// and the owner, so two owners can pin the same CID independently. The cluster keeps the
// data until the last pin of the CID is removed.
//
// Each pin has a Type. The tables in type.go say what each type means.
//
// The package does no I/O. Of pinfold, it imports only cbor, inode, shell and spelling, which do none either.
// Every valid pin has exactly one encoding, which does not depend on the clock, the
// locale or the order of maps. If an older version of pinfold changes a pin, it keeps the
// fields that newer versions have added.
//
// Package allocation decides which members hold a pin, package crdtstate stores pins, and
// packages httpapi and cli show them.
//
// Other modules must not rely on this package. They use package api/client.
package pinset
