package httpapi

import (
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/features/events"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

func TestRemovedPinsAndMerges(t *testing.T) {
	s := serve(t, Config{})
	at := time.Now().UTC().Truncate(time.Second)
	for name, ago := range map[string]time.Duration{"news/a": 3 * time.Hour, "news/b": time.Minute, "other": time.Minute} {
		s.removed = append(s.removed, history.Removed{Pin: pinset.Pin{CID: testCID(name), Name: name, Owner: "", Created: at}, By: testPeer("bob"), At: at.Add(-ago), RestorableUntil: at.Add(time.Hour)})
	}

	s.removed = append(s.removed, history.Removed{Pin: pinset.Pin{CID: testCID("hers"), Owner: "alice", Created: at}, By: testPeer("bob"), At: at, RestorableUntil: at})
	c := restclient.New(s.socket, "")
	if diff := cmp.Diff(s.removed, all(t, c.Stream(t.Context(), history.ListRemoved, history.Query{})), same); diff != "" {
		t.Errorf("removed (-want +got)\n%s", diff)
	}

	for _, tc := range []struct {
		name, token string
		filter      history.Query
		want        int
	}{
		{"by cid", "admin", history.Query{CIDs: []cid.Cid{testCID("other"), testCID("hers"), testCID("none")}}, 2},
		{"by name", "admin", history.Query{Name: "news/a"}, 1},
		{"by the beginning", "admin", history.Query{Name: "news/*"}, 2},
		{"by time", "admin", history.Query{Since: time.Now().Add(-time.Hour), Name: "news/*"}, 1},
		{"by owner", "admin", history.Query{Owner: new("alice")}, 1},
		{"of a token with an owner", "alice", history.Query{}, 1},
		{"of a token with a prefix", "news", history.Query{}, 2},
	} {
		got := all(t, restclient.New(s.tcp, tc.token).Stream(t.Context(), history.ListRemoved, tc.filter))
		if len(got) != tc.want {
			t.Errorf("%s: %d, want %d", tc.name, len(got), tc.want)
		}
	}

	if n := len(all(t, c.Stream(t.Context(), history.Restore, history.RestoreQuery{Query: history.Query{Name: "news/*"}}))); n != 2 {
		t.Errorf("restored %d, there are %d", n, len(s.pins))
	}
	both := history.RestoreQuery{Query: history.Query{CIDs: []cid.Cid{testCID("other"), testCID("hers")}}}
	if got := all(t, restclient.New(s.tcp, "pinner").Stream(t.Context(), history.Restore, both)); len(got) != 1 || got[0].Pin.Owner != "" {
		t.Errorf("a token without an owner restores %+v, want the one that is nobody's", got)
	}
	if got := all(t, restclient.New(s.tcp, "admin").Stream(t.Context(), history.Restore, both)); len(got) != 2 {
		t.Errorf("an admin restores %d, want both", len(got))
	}

	for _, err := range restclient.New(s.tcp, "reader").Stream(t.Context(), history.Restore, history.RestoreQuery{All: true}) {
		if pinset.KindOf(err) != pinset.KindForbidden {
			t.Errorf("a reader restores: %v", err)
		}
	}

	s.merged = []history.Merge{{Began: at, Ended: at, From: []history.MergeSource{{Author: testPeer("bob"), Deltas: 2, Pinned: 1, Removed: 1}},
		Contested: []history.ContestedPin{{CID: testCID("other").String(), Owner: "alice", Kept: true, Winner: testPeer("bob"), Others: []peer.ID{testPeer("self")}}}, More: 1}}
	if got, err := c.Get(t.Context(), history.ListMerges); err != nil || cmp.Diff(s.merged, got, same) != "" {
		t.Errorf("merges: %v\n%s", err, cmp.Diff(s.merged, got, same))
	}

	s.merged[0].Contested = append(s.merged[0].Contested, history.ContestedPin{CID: testCID("news/a").String(), Winner: testPeer("bob")})
	got, err := restclient.New(s.tcp, "alice").Get(t.Context(), history.ListMerges)
	switch {
	case err != nil:
		t.Error(err)
	case len(got) != 1:
		t.Errorf("alice sees the merges %+v, want one", got)
	case len(got[0].Contested) != 1:
		t.Errorf("got[0].Contested = %+v, want one", got[0].Contested)
	case got[0].Contested[0].Owner != "alice":
		t.Errorf("got[0].Contested[0].Owner = %q, want %q", got[0].Contested[0].Owner, "alice")
	}
}

func TestEvents(t *testing.T) {
	s := serve(t, Config{})
	at := time.Now().UTC().Truncate(time.Second)
	s.events = []health.Event{
		{ID: 1, Time: at, Code: health.EventJoined, Severity: health.Info, Text: "bob joined the cluster", Peer: testPeer("bob"), Name: "bob"},
		{ID: 2, Time: at, Code: health.EventRemoved, Severity: health.Warning, Text: "ann removed “photos”", Items: []health.EventItem{{CID: "bafy", Name: "photos"}}, Count: 1},
	}
	for _, tc := range []struct {
		name, token string
		query       events.Query
		want        []health.Event
	}{
		{"all", "admin", events.Query{}, s.events},
		{"after one", "admin", events.Query{After: 1, Follow: true}, s.events[1:]},
		{"warnings", "admin", events.Query{Severity: health.Warning}, s.events[1:]},
		{"a token that is bound to an owner", "alice", events.Query{}, s.events[:1]},
	} {
		if diff := cmp.Diff(tc.want, all(t, restclient.New(s.tcp, tc.token).Stream(t.Context(), events.List, tc.query))); diff != "" {
			t.Errorf("%s (-want +got)\n%s", tc.name, diff)
		}
	}

	s.samples = []events.Sample{{Time: at, Items: 2, Safe: 1, Bytes: 300, Used: 400, Lent: 1000}}
	if got, err := restclient.New(s.tcp, "alice").Get(t.Context(), events.GetSamples); err != nil || !slices.Equal(got, s.samples) {
		t.Errorf("the samples are %+v, %v", got, err)
	}

	for _, err := range restclient.New(s.tcp, "admin").Stream(t.Context(), events.List, events.Query{Severity: "warn"}) {
		if pinset.KindOf(err) != pinset.KindInvalid {
			t.Errorf("an unknown severity: %v", err)
		}
	}
}

// Even an admin's token is not the person at this computer.
func TestOnlyTheSocketDeletesTheTrash(t *testing.T) {
	s := serve(t, Config{})
	for c, local := range map[*restclient.Client]bool{restclient.New(s.socket, ""): true, restclient.New(s.tcp, "admin"): false} {
		if _, err := c.Get(t.Context(), history.AcceptEmptying); (err == nil) != local {
			t.Errorf("through the socket: %v, accepting gives %v", local, err)
		}
		s.byOwner.Store(!local)
		if _, err := c.Call(t.Context(), history.EmptyTrash, history.EmptyQuery{All: true}); err != nil || s.byOwner.Load() != local {
			t.Errorf("through the socket: %v, emptying counts as the owner's: %v, %v", local, s.byOwner.Load(), err)
		}
	}
}
