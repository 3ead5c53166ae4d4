//go:build secondtier

package web_test

import (
	"testing"
)

func TestShareButtonSaysWhoCanOpenTheLink(t *testing.T) {
	a := harbourStreet()
	b := open(t, a, "/web/items/"+a.items[0].Pin.CID.String(), desktop)
	b.press("Share")
	b.sees("Only this computer can open the link. The gateway has no address.")
	b.views("share")
	b.press("Make link")
	b.sees("http://127.0.0.1:8081/share/")
	b.sees("too old for new share links: attic")
	b.sees("Copy link")
	b.sees("Made by attic.")
	b.views("shared")

	b = open(t, a, "/web/shares", desktop)
	b.sees("Made by attic.")
	b.views("share-links")
	b.press("End link")
	b.sees("Nothing is shared")
}

func TestOneClickLetsOthersOpenLinks(t *testing.T) {
	a := harbourStreet()
	b := open(t, a, "/web/items/"+a.items[0].Pin.CID.String(), desktop)
	b.press("Share")
	b.press("Let others open links")
	b.sees("Try the link on a phone")
	b.views("share-open")
	b.press("Close links to others")
	b.sees("Let others open links")
}
