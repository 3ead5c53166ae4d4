// Package crdtstatetest provides clusters in memory for tests, and copies deltas and
// snapshots between their states without a network.
//
// Other modules must not rely on this package. It can change with any version.
package crdtstatetest
