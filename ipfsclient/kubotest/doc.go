// Package kubotest runs real Kubo daemons in tests.
//
// When a test first needs Kubo, the package builds the program from source, which takes
// some minutes. The file kubo/go.mod selects the version. The program stays in the user's
// cache directory for later runs.
//
// The daemons listen on loopback only, have no bootstrap peers, and do not use routing,
// discovery or telemetry.
//
// All tests that need a daemon belong to the second tier (see package tiertest).
//
// Other modules must not rely on this package. It can change with any version.
package kubotest
