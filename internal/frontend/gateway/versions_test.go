package gateway

import (
	"context"
	"iter"
	"testing"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

func (s *site) QueryPins(_ context.Context, q pinset.PinQuery) iter.Seq2[pinset.Pin, error] {
	return func(yield func(pinset.Pin, error) bool) {
		for _, p := range s.pins {
			if q.Match(&p) && !yield(p, nil) {
				return
			}
		}
	}
}

// replace pins a folder as the next version of an item, and removes the older version.
func (s *site) replace(old cid.Cid, entries map[string]cid.Cid) cid.Cid {
	next := s.folder(entries)
	s.pins[next] = s.pins[old].ForCID(next).After([]pinset.Pin{s.pins[old]}, "", s.now)
	delete(s.pins, old)
	return next
}

func (s *site) expectListed(root cid.Cid, unpinned bool) {
	s.t.Helper()
	list, err := s.ListShares(s.t.Context())
	switch {
	case err != nil:
		s.t.Error(err)
	case len(list.Shares) != 1:
		s.t.Errorf("list.Shares = %+v, want one", list.Shares)
	case list.Shares[0].Root != root:
		s.t.Errorf("list.Shares[0].Root = %v, want %v", list.Shares[0].Root, root)
	case list.Shares[0].Unpinned != unpinned:
		s.t.Errorf("list.Shares[0].Unpinned = %v, want %v", list.Shares[0].Unpinned, unpinned)
	}
}

func TestLinkWorksWhileAnyVersionHasItsContent(t *testing.T) {
	for name, pin := range map[string]pinset.Pin{
		"added":    {},
		"followed": {Owner: pinset.FollowOwner + "photos", PlacementKey: 7, Notes: &pinset.Notes{From: "here"}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			pin.CID = s.holiday
			pin.Name = "holiday"
			pin.Mode = pinset.Recursive
			s.pins[s.holiday] = pin
			link := s.share(s.holiday.String()+"/beach.txt", 0)

			second := s.replace(s.holiday, map[string]cid.Cid{"beach.txt": s.beach, "new.txt": s.private})
			s.expect(stranger, link.Path, 200, "sand and sea")
			s.expect(stranger, at(s.private, ""), 404, notServed)
			s.expect(stranger, at(second, "/"), 404, notServed)
			s.expectListed(second, false)

			moved := s.replace(second, map[string]cid.Cid{"beach.txt": s.diary, "2019.07": s.folder(map[string]cid.Cid{"sea.txt": s.beach})})
			s.expect(stranger, link.Path, 200, "sand and sea")

			s.replace(moved, map[string]cid.Cid{"beach.txt": s.diary})
			other := s.folder(map[string]cid.Cid{"beach.txt": s.beach})
			s.pins[other] = pinset.Pin{CID: other, Name: "holiday", Mode: pinset.Recursive} // another item with the same name
			s.expect(stranger, link.Path, 404, notServed)
			s.expectListed(s.holiday, true)
		})
	}
}

func TestVersionThatCannotBeReadNeitherOpensNorEndsALink(t *testing.T) {
	s := newSite(t)
	site := s.folder(map[string]cid.Cid{"beach.txt": s.beach})
	first := s.replace(s.holiday, map[string]cid.Cid{"example.org": site})
	link := s.share(first.String()+"/example.org/beach.txt", 0)
	second := s.replace(first, map[string]cid.Cid{"example.org": site, "diary.txt": s.diary})
	block := s.data[site]
	delete(s.data, site)
	s.expect(stranger, link.Path, 504, "try again later")
	s.expectListed(first, false)

	s.data[site] = block
	s.expect(stranger, link.Path, 200, "sand and sea")
	delete(s.data, second) // the result is remembered
	s.expectListed(second, false)
}
