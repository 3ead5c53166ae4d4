// Package identitytest creates clusters for tests. A test cluster consists of a founding
// record, member records, and keys that are the same in every run.
//
// Other modules must not rely on this package. It can change with any version.
package identitytest
