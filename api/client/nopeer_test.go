//go:build !secondtier

package client_test

import (
	"flag"
	"log"
	"strings"
	"testing"
)

// TestMain leaves the examples to the second tier, because they need a peer, which takes seconds to link.
// A build tag on their file would hide them from the documentation.
func TestMain(m *testing.M) {
	flag.Parse()
	skip := flag.Lookup("test.skip").Value
	if err := skip.Set(strings.TrimSuffix("^Example|"+skip.String(), "|")); err != nil {
		log.Fatal(err)
	}
	m.Run()
}
