// Package guidetest runs the commands of the README and of the guides for everyday tasks,
// as they are written there, with real peers and a real Kubo.
//
// The commands of a document run from top to bottom in a shell, and each must succeed. A new
// command or guide needs no change here, unless it needs something first (see scenes) or
// cannot run in a test (see notRun).
package guidetest
