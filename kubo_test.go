package main_test

import (
	"testing"

	"github.com/pinfold/pinfold/ipfsclient/kubotest"
)

// The first test that needs Kubo builds it, which takes minutes. ./test --all begins with this
// package, so that the build does not count towards the time limit of a larger one.
func TestKuboBuilds(t *testing.T) { kubotest.Binary(t) }
