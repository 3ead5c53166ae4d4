//go:build secondtier

package web_test

import "testing"

func TestPageShowsWhoShouldUpdate(t *testing.T) {
	a := harbourStreet()
	a.members[1].UpdateTo = "1.1.0"
	open(t, a, "/web/members", desktop).sees("Should update to pinfold 1.1.0")
}
