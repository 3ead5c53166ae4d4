package compaction

import (
	"bytes"
	"slices"
	"testing"

	"github.com/pinfold/pinfold/identity/identitytest"
)

func TestSignedRecordsMustBeWellFormed(t *testing.T) {
	c := identitytest.New(t, 1)
	hash := sum(0)
	var heads [][]byte
	for n := range uint64(257) {
		heads = append(heads, sum(n))
	}
	slices.SortFunc(heads, bytes.Compare)
	withHeads := func(heads ...[]byte) proposalRecord {
		return proposalRecord{Epoch: 1, Seq: 1, Members: hash, Heads: heads}
	}

	for _, tc := range []struct {
		name, kind string
		record     any
		valid      bool
	}{
		{"256 heads", proposalKind, withHeads(heads[:256]...), true},
		{"257 heads", proposalKind, withHeads(heads...), false},
		{"no heads", proposalKind, withHeads(), false},
		{"a short head", proposalKind, withHeads(hash[1:]), false},
		{"a head twice", proposalKind, withHeads(hash, hash), false},
		{"unsorted heads", proposalKind, withHeads(heads[1], heads[0]), false},
		{"no epoch", proposalKind, proposalRecord{Seq: 1, Members: hash, Heads: heads[:1]}, false},
		{"no number", proposalKind, proposalRecord{Epoch: 1, Members: hash, Heads: heads[:1]}, false},
		{"no members", proposalKind, proposalRecord{Epoch: 1, Seq: 1, Heads: heads[:1]}, false},
		{"all fields", ackKind, ackRecord{Epoch: 1, Proposal: 1, Root: hash}, true},
		{"no epoch", ackKind, ackRecord{Proposal: 1, Root: hash}, false},
		{"no proposal", ackKind, ackRecord{Epoch: 1, Root: hash}, false},
		{"a short root", ackKind, ackRecord{Epoch: 1, Proposal: 1, Root: hash[1:]}, false},
	} {
		raw, err := sign(c.Keys[0], c.Founding.ID(), tc.kind, tc.record)
		if err != nil {
			t.Fatal(err)
		}
		if _, _, err := Open(c.Founding.ID(), raw); (err == nil) != tc.valid {
			t.Errorf("%s with %s: error = %v, want valid = %t", tc.kind, tc.name, err, tc.valid)
		}
	}
}
