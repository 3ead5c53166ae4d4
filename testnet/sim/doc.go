// Package sim contains a simulated network for tests in virtual time. The tests of this
// package run random scenarios with partitions and crashes, and check that all peers have
// the same state in the end.
//
// Other modules must not rely on this package. It can change with any version.
package sim
