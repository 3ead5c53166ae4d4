package gateway

import (
	"context"
	"slices"
	"testing"

	"github.com/libp2p/go-libp2p/core/peer"
)

// makers is the part of a site that knows who has signed each record.
type makers struct {
	evicted peer.ID
	authors map[string]peer.ID
}

func (m *makers) LastNameOf(id peer.ID) string { return string(id) }
func (m *makers) OldGateways() []string        { return []string{"attic"} }
func (m *makers) IsEntitled(id peer.ID) bool   { return id != m.evicted }

func (m *makers) Origin(_ context.Context, key string) (peer.ID, uint64, error) {
	return m.authors[key], 0, nil
}

func (s *site) expectMakers(want ...string) {
	s.t.Helper()
	list, err := s.ListShares(s.t.Context())
	var got []string
	for _, share := range list.Shares {
		got = append(got, share.MakerName)
	}
	slices.Sort(got)
	if err != nil || !slices.Equal(got, want) {
		s.t.Errorf("the links were made by %q (%v), want %q", got, err, want)
	}
}

func TestEvictionEndsOnlyTheLinksOfThatMember(t *testing.T) {
	s := newSite(t)
	beach := s.share(s.holiday.String()+"/beach.txt", 0)
	s.cfg.Self = "mallory"
	s.share(s.holiday.String()+"/beach.txt", 0)
	diary := s.share(s.holiday.String()+"/diary.txt", 0)
	s.expectMakers("alice", "mallory", "mallory")
	s.evicted = "mallory"
	s.expectMakers("alice")
	s.expect(stranger, beach.Path, 200, "sand and sea")
	s.expect(stranger, diary.Path, 404, notServed)
}

func TestNobodyCanShareInTheNameOfAnother(t *testing.T) {
	s := newSite(t)
	for _, id := range []string{s.ownID(record{}, s.diary), recordID(s.diary)} {
		op, err := records.Set(id, record{Root: recordID(s.holiday)})
		if err != nil {
			t.Fatal(err)
		}
		s.records[op.Key] = op.Value
		s.authors[op.Key] = "mallory"
	}
	s.expectMakers("mallory", "mallory")
	s.expect(stranger, at(s.diary, ""), 200, "dear diary")
	s.evicted = "mallory"
	s.expect(stranger, at(s.diary, ""), 404, notServed)
}

func TestLinkOfTwoMembersEndsForBoth(t *testing.T) {
	s := newSite(t)
	link := s.share(s.holiday.String(), 0)
	s.cfg.Self = "bob"
	made, err := s.AddShare(t.Context(), ShareRequest{Path: s.holiday.String()})
	if err != nil || len(made.Shares) != 2 || made.Shares[0].MakerName != "bob" {
		t.Fatalf("got %+v (%v), want the link of bob and then that of alice", made, err)
	}
	if err := s.RemoveShare(t.Context(), link.CID); err != nil {
		t.Fatal(err)
	}
	s.expectMakers()
	s.expect(stranger, link.Path, 404, notServed)
}
