//go:build !secondtier

package tiertest

// Tagged says whether the tests were built with Tag. A test that chooses its size calls All.
const Tagged = false
