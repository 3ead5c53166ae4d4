// Package storetest provides stores in memory for tests of the replicated state.
//
// Other modules must not rely on this package. It can change with any version.
package storetest
