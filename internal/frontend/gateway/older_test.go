package gateway

import (
	"strings"
	"testing"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

func TestLinkSaysThatItShowsAnOlderVersion(t *testing.T) {
	const note = "This link shows an older version."
	s := newSite(t)
	whole := s.share(s.holiday.String(), 0)
	s.share(s.holiday.String()+"/beach.txt", 0)
	s.share(s.holiday.String()+"/diary.txt", 0)
	if page := s.expect(visitor, whole.Path, 200, "beach.txt"); whole.Older || strings.Contains(page.Body.String(), note) {
		t.Error("the only version counts as older")
	}

	next := s.folder(map[string]cid.Cid{"beach.txt": s.beach, "diary.txt": s.private})
	s.pins[next] = s.pins[s.holiday].ForCID(next).After([]pinset.Pin{s.pins[s.holiday]}, "", s.now)
	s.expect(visitor, whole.Path, 200, note)

	list, err := s.ListShares(t.Context())
	if err != nil || len(list.Shares) != 3 {
		t.Fatalf("ListShares = %+v, %v; want 3 links", list, err)
	}
	for _, share := range list.Shares {
		if isUnchanged := share.Data == s.beach; share.Older == isUnchanged {
			t.Errorf("%s: older is %v", share.Name, share.Older)
		}
	}
}

func TestEndedLinkGetsTheSamePageAsAnyOther(t *testing.T) {
	s := newSite(t)
	link := s.share(s.holiday.String(), 0)
	if err := s.RemoveShare(t.Context(), link.CID); err != nil {
		t.Fatal(err)
	}

	ended := s.expect(visitor, link.Path, 404, "<h1>This link does not work</h1>")
	unknown := s.expect(visitor, at(s.private, "/"), 404, notServed)
	if ended.Body.String() != unknown.Body.String() {
		t.Errorf("a stranger can tell %q from %q", ended.Body, unknown.Body)
	}
	if plain := s.expect(stranger, link.Path, 404, notServed); strings.Contains(plain.Body.String(), "<") {
		t.Errorf("a program gets a page: %s", plain.Body)
	}
}

func TestLinkFromAContainerSaysThatItLacksAnAddress(t *testing.T) {
	s := newSite(t, func(c *Config) { c.InContainer = true })
	if r := s.reach(); r.Audience != Computer || !strings.Contains(r.Missing, "container") || !strings.Contains(r.Advice, "network.announce") {
		t.Errorf("reach = %+v, want only this computer, the container as the cause, and advice on network.announce", r)
	}
}

func TestLinkFromAContainerNamesNoHiddenPort(t *testing.T) {
	s := newSite(t, func(c *Config) { c.HiddenPorts = true })
	if r := s.reach(); r.URL != "" || !strings.Contains(r.Advice, "share open") {
		t.Errorf("URL = %q, advice %q; want no URL, and \"share open\"", r.URL, r.Advice)
	}
}
