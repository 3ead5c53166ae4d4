package crdtstate_test

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/ipfs/boxo/datastore/dshelp"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/crdtstate/internal/blocklog"
	"github.com/pinfold/pinfold/crdtstate/internal/epoch"
	"github.com/pinfold/pinfold/pinset"
)

// replay computes the expected state from a set of deltas, in any order. An element is
// live unless a tombstone removes it. The value of a key is the live element with the
// greatest height. If several have this height, the greatest value wins. But a direct pin
// never wins against a recursive one, nor an earlier version against a later one.
func replay(log []*blocklog.Block) (values map[string][]byte, live map[string][]cid.Cid) {
	removed := map[string]bool{}
	for _, b := range log {
		for _, e := range b.Delta.Tombstones {
			removed[e.Key+" "+e.Id] = true
		}
	}

	values = map[string][]byte{}
	live = map[string][]cid.Cid{}
	height := map[string]uint64{}
	for _, b := range log {
		id := dshelp.MultihashToDsKey(b.CID.Hash()).String()
		for _, e := range b.Delta.Elements {
			if removed[e.Key+" "+id] {
				continue
			}
			live[e.Key] = append(live[e.Key], b.CID)
			p := b.Delta.Priority + bonus(e.Key, e.Value)
			if p > height[e.Key] || p == height[e.Key] && bytes.Compare(e.Value, values[e.Key]) > 0 {
				height[e.Key] = p
				values[e.Key] = e.Value
			}
		}
	}
	return values, live
}

// bonus returns what a pin adds to its height. In tests, heights and version numbers are below 1<<24.
func bonus(key string, value []byte) uint64 {
	p, err := pinset.Check(key, value)
	switch {
	case err != nil:
		return 0
	case p.Mode == pinset.Direct:
		return p.Number << 24
	}
	return 1<<48 + p.Number<<24
}

// check verifies everything that must be true for a state after each commit.
func check(t testing.TB, s *crdtstate.State) {
	t.Helper()
	checkVector(t, s, checkContent(t, s))
}

// checkContent is like check, and returns the log. It leaves out the vector, which is ahead of
// the log while a peer has yet to sign its own changes again.
func checkContent(t testing.TB, s *crdtstate.State) []*blocklog.Block {
	t.Helper()
	log, err := s.LogBlocks()
	if err != nil {
		t.Fatal(err)
	}

	values, live, err := s.KeyStates()
	if err != nil {
		t.Fatal(err)
	}

	wantValues, wantLive := replay(log)

	// The values in the key states match those of the replay.
	if diff := cmp.Diff(wantValues, values); diff != "" {
		t.Fatalf("values differ from the replay (-replay +state):\n%s", diff)
	}

	// The key states and the replay have the same live elements.
	if diff := cmp.Diff(names(wantLive), names(live)); diff != "" {
		t.Fatalf("live elements differ from the replay (-replay +state):\n%s", diff)
	}

	// Each block comes after its parents, and the heads are the blocks without children.
	tips := map[cid.Cid]bool{}
	pins := uint64(0)
	for _, b := range log {
		for _, p := range b.Parents {
			if _, there := tips[p]; !there && log[0].Raw == nil {
				continue // the snapshot contains or has dropped the parent
			} else if !there {
				t.Fatalf("block %s stands before its parent %s", b.CID, p)
			}
			tips[p] = false
		}
		tips[b.CID] = true
		if b.Raw == nil {
			tips[b.CID] = slices.Contains(s.Summary().Heads, b.CID) // blocks in the snapshot have no parents here, so use the heads of the state
		}
	}

	var want []cid.Cid
	for c, tip := range tips {
		if tip {
			want = append(want, c)
		}
	}

	slices.SortFunc(want, func(a, b cid.Cid) int { return strings.Compare(a.KeyString(), b.KeyString()) })
	got := s.Summary()
	if !slices.Equal(want, got.Heads) {
		t.Fatalf("heads %v, tips of the log are %v", got.Heads, want)
	}

	var sum epoch.SetHash
	for k, v := range values {
		sum.Add(epoch.HashEntry(k, v))
		switch k[:3] {
		case "/p/":
			pins++
		case "/m/", "/c/", "/x/", "/i/", "/j/", "/f/", "/o/", "/s/":
		default:
			t.Fatalf("key %s was written", k)
		}
	}

	if sum.Digest() != got.Digest || got.Count != pins || got.Blocks != uint64(len(log)) {
		t.Fatalf("summary %v of %d blocks; the state has %d pins in %d blocks, digest %x", got, got.Blocks, pins, len(log), sum.Digest())
	}
	checkList(t, s, values)
	checkOrders(t, s)
	return log
}

func names(m map[string][]cid.Cid) map[string][]string {
	out := map[string][]string{}
	for k, cs := range m {
		for _, c := range cs {
			out[k] = append(out[k], c.String())
		}
		slices.Sort(out[k])
	}
	return out
}

func checkVector(t testing.TB, s *crdtstate.State, log []*blocklog.Block) {
	t.Helper()
	want := map[string]uint64{}
	for id, seq := range s.SnapshotSeqs() {
		want[id.String()] = seq
	}

	for _, b := range log {
		want[b.Author.String()] = max(want[b.Author.String()], b.Seq)
	}
	got := map[string]uint64{}
	for id, p := range s.Vector() {
		got[id.String()] = p.Seq
	}

	if !maps.Equal(want, got) {
		t.Fatalf("vector %v, want %v", got, want)
	}
}

// checkList checks that Pins lists exactly the pins that have a value.
func checkList(t testing.TB, s *crdtstate.State, values map[string][]byte) {
	t.Helper()
	var want, got []string
	for k := range values {
		if strings.HasPrefix(k, "/p/") {
			want = append(want, k)
		}
	}

	slices.Sort(want)
	for p, err := range s.Pins(context.Background(), "") {
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, p.Key())
	}

	if !slices.Equal(want, got) {
		t.Fatalf("listed %v\nwant %v", got, want)
	}
}

// agree checks that all given states are equal.
func agree(t testing.TB, states ...*crdtstate.State) {
	t.Helper()
	want := states[0].Summary()
	for i, s := range states[1:] {
		got := s.Summary()
		if got.Digest != want.Digest || got.Count != want.Count || fmt.Sprint(got.Heads) != fmt.Sprint(want.Heads) {
			t.Fatalf("peer %d has %v %v\npeer 0 has %v %v", i+1, got, got.Heads, want, want.Heads)
		}
	}
}

// liveNames returns the names in all values of a pin that were not removed.
func liveNames(t testing.TB, s *crdtstate.State, key string) (names []string) {
	values, err := s.LiveValues(key)
	if err != nil {
		t.Fatal(err)
	}

	for _, v := range values {
		pin, err := pinset.Check(key, v)
		if err != nil {
			t.Fatal(err)
		}
		names = append(names, pin.Name)
	}
	return names
}
