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

func TestSearchSaysThatItDoesNotLookInsideItems(t *testing.T) {
	get := getter(t, harbourStreet())
	for search, want := range map[string]bool{"": false, "lake": true, "IMG_0001": true} {
		_, page := get("/web/items?search=" + search)
		if got := strings.Contains(page, "does not look inside items"); got != want {
			t.Errorf("search for %q: has the note = %t, want %t", search, got, want)
		}
	}
}

// massRemoval is the number of removed items from which the fictional archive warns.
const massRemoval = 5
