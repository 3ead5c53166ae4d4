package web

import (
	"strings"
	"testing"
)

func TestAdviceOnUnlistedDataHasOneLink(t *testing.T) {
	got := new(view).Advice("To see it: pinfold unlisted\nTo pin it again: pinfold unlisted pin\nTo delete it: pinfold unlisted delete")
	if strings.Count(string(got), "Open the overview") != 1 {
		t.Error(got)
	}
}

func TestAdviceUsesTheWordsAndButtonsOfThePage(t *testing.T) {
	for advice, want := range map[string]string{
		"wait until the pinsets are in sync. This peer has 1 pin":                   "Wait until the lists of items are in sync. This computer has 1 item.",
		"an admin's peer can evict a member; nothing new is pinned":                 "An admin&#39;s computer can remove a member; nothing new is stored.",
		"use another cluster for your pins: pinfold cluster new NAME":               "Use another archive for your items: pinfold cluster new NAME.",
		"save the pins of “my pins” in /the/pins: pinfold state export > pins.json": "Save the items of “my pins” in /the/pins: pinfold state export &gt; pins.json.",
		"list them with `pinfold pin ls`, or unpin something":                       `List them: <a href="/web/items">Show items</a>, or remove something.`,
		`to try again now: pinfold follow sync "scans"`:                             `To try again now: <a href="/web/sources">Choose “Look now” under Sources</a>.`,
	} {
		if got := string(new(view).Advice(advice)); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}
