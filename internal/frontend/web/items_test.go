package web_test

import (
	"strings"
	"testing"
)

func TestUnknownAddressGetsAPage(t *testing.T) {
	if _, page := getter(t, harbourStreet())("/web/nothing"); !strings.Contains(page, "Go to the overview") {
		t.Errorf("the page is:\n%s", page)
	}
}

// massRemoval is the number of removed items from which the fictional archive warns.
const massRemoval = 5
