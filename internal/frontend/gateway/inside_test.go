package gateway

import (
	"context"
	"testing"

	"github.com/ipfs/go-cid"
)

func TestStrangerGetsAnAllowedLeafWithoutASearch(t *testing.T) {
	s := newSite(t)
	folder := s.folder(map[string]cid.Cid{"tax.txt": s.private}) // as if a pin linked to it as a raw block
	s.cfg.IsPublic = func(_ context.Context, c cid.Cid) bool { return c == s.beach || c == folder }
	s.expect(stranger, at(s.beach, ""), 404, notServed)

	s.policy.Public = true
	s.expect(stranger, at(s.beach, ""), 200, "sand and sea")
	if !s.inside.searched.IsZero() {
		t.Error("the gateway has searched the pins")
	}

	s.expect(stranger, at(s.private, ""), 404, notServed)
	s.expect(stranger, at(folder, "/tax.txt"), 404, notServed)
}

func TestSearchOpensNoKnownLeaf(t *testing.T) {
	s := newSite(t)
	s.cfg.IsLeaf = func(cid.Cid) bool { return true }
	if found := s.search(t.Context()); len(found) != 1 {
		t.Errorf("found %d blocks, want only the root", len(found))
	}
}
