package main_test

import (
	"testing"

	"github.com/pinfold/pinfold/ipfsclient/kubotest"
)

// The first test that needs Kubo builds it, which takes minutes, and go test stops a package
// after ten. go test ./... begins with this package, which has the time to spare.
func TestKuboBuilds(t *testing.T) { kubotest.Binary(t) }
