// Package fulldisktest tests what commands do and say when a disk is full or read-only.
// The tests need Linux and the privilege to mount.
package fulldisktest
