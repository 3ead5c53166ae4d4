// Package clitest runs pinfold commands against real peers in tests.
//
// The tests that use it are in the other packages below cli. They are separate packages,
// because go test stops a package after ten minutes.
//
// The first test that needs Kubo builds it, and the others wait. On two cores, go test runs
// two packages at a time, in alphabetical order. So the first two packages that need Kubo,
// bridgetest and daemontest, wait for the whole build. Keep these two short.
package clitest
