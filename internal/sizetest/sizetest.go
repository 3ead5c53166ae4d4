// Package sizetest decides how much work a test does: how many random seeds it tries, or how
// many items it uses. People wait for go test, so it does a part of the work. CI does all of it.
package sizetest

import (
	"os"
	"testing"
)

// Variable is the name of an environment variable. If it is set, tests do all their work. It is
// not a flag, because go test ./... accepts only flags that every package knows.
const Variable = "PINFOLD_TEST_THOROUGH"

// Pick returns short with go test -short, thorough if Variable is set, and usual otherwise.
func Pick[T any](short, usual, thorough T) T {
	switch {
	case testing.Short():
		return short
	case os.Getenv(Variable) != "":
		return thorough
	}
	return usual
}
