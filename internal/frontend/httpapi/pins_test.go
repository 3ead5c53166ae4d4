package httpapi

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/pinner"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

func TestPinRequestsAreRead(t *testing.T) {
	old := testCID("old")
	for _, tc := range []struct {
		name, agent, query string
		want               pinner.Request
		goal               pinner.Goal
		isReplaced         bool
	}{
		{name: "pinfold's client", want: pinner.Request{Keep: pinner.KeepName}},
		{name: "a client of ipfs-cluster", agent: "curl", want: pinner.Request{Keep: pinner.KeepUnknown}},
		{name: "merge", query: "merge=true&owner=bob", want: pinner.Request{Keep: pinner.KeepAll, Owner: "bob"}},
		{name: "separate", query: "merge=true&separate=true&name=n", want: pinner.Request{Means: pinner.Separate, Name: "n"}},
		{name: "search", query: "merge=true&search=true", want: pinner.Request{Search: true}},
		{name: "adopt", query: "merge=true&adopt=true", want: pinner.Request{Adopt: true}},
		{name: "a wait for the minimum", query: "merge=true&wait=pinned", goal: pinner.Goal{Quorum: pinner.Safe}},
		{name: "a wait with numbers", query: "merge=true&wait=seen:2,pinned:3&wait-timeout=5s", goal: pinner.Goal{Seen: 2, Quorum: pinner.Count, Copies: 3, Limit: 5 * time.Second}},
		{name: "an update", query: "merge=true&pin-update=" + old.String(), want: pinner.Request{From: old}},
		{name: "an update that unpins", query: "merge=true&unpin=true&pin-update=" + old.String(), want: pinner.Request{From: old}, goal: pinner.Goal{Quorum: pinner.Sloppy}, isReplaced: true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s := serve(t, Config{})
			if tc.agent == "" {
				tc.agent = "pinfold"
				tc.want.Means = max(tc.want.Means, pinner.Named)
			}
			if tc.goal.Limit == 0 {
				tc.goal.Limit = waitLimit
			}
			tc.want.CID = testCID("x")
			tc.want.By = api.Caller{Name: "admin", Admin: true}

			code, _, problem := ask(t, http.DefaultClient, "POST", s.tcp+"/pins/"+tc.want.CID.String()+"?"+tc.query, "Authorization: Bearer admin", "User-Agent: "+tc.agent)
			if code != http.StatusOK {
				t.Fatalf("status = %d (%s), want 200", code, problem.Message)
			}
			if diff := cmp.Diff(tc.want, s.pinner.request, same, cmpopts.IgnoreFields(pinner.Request{}, "Options")); diff != "" {
				t.Errorf("request (-want +got):\n%s", diff)
			}
			if s.pinner.goal != tc.goal {
				t.Errorf("goal = %+v, want %+v", s.pinner.goal, tc.goal)
			}
			if s.pinner.isReplaced != tc.isReplaced {
				t.Errorf("replaced = %t, want %t", s.pinner.isReplaced, tc.isReplaced)
			}
		})
	}
}

func TestStatusCanWaitWithoutWriting(t *testing.T) {
	s := serve(t, Config{})
	for _, tc := range []struct {
		token, query, owner string
		goal                pinner.Goal
	}{
		{"reader", "", "", pinner.Goal{Limit: waitLimit}},
		{"admin", "wait=pinned&owner=bob", "bob", pinner.Goal{Quorum: pinner.Safe, Limit: waitLimit}},
		{"alice", "wait=pinned:2&wait-timeout=5s", "alice", pinner.Goal{Quorum: pinner.Count, Copies: 2, Limit: 5 * time.Second}},
	} {
		_, err := restclient.New(s.tcp, tc.token).StatusWith(t.Context(), testCID("x"), query(t, tc.query))
		if err != nil || s.pinner.goal != tc.goal {
			t.Errorf("%q: goal = %+v (%v), want %+v", tc.query, s.pinner.goal, err, tc.goal)
		}
		if got := s.pinner.awaited.Owner; got != tc.owner {
			t.Errorf("%q: owner = %q, want %q", tc.query, got, tc.owner)
		}
	}
	if s.count() != 0 {
		t.Errorf("%d changes, want none", s.count())
	}
}

func TestQueueThroughTheClient(t *testing.T) {
	s := serve(t, Config{})
	admin, alice := restclient.New(s.socket, ""), restclient.New(s.tcp, "alice")
	defer admin.Close()
	defer alice.Close()

	turn := func(owner string) pinset.QueueItem {
		return pinset.QueueItem{CID: testCID(owner).String(), Owner: owner, Priority: "high", Lane: "new", Status: "pinning", Since: time.Unix(9, 0).UTC(), Blocks: 3,
			Bytes: 10, Size: 50, Rate: 4, Left: 10 * time.Second, Attempts: 1, Retry: time.Unix(99, 0).UTC(), Error: "why"}
	}
	most := 0
	full := pinset.Queue{Running: []pinset.QueueItem{turn("alice"), turn("bob")}, Ready: []pinset.QueueItem{turn("bob")}, Later: []pinset.QueueItem{turn("alice")},
		Lanes: []pinset.Lane{{Name: "new", Count: 4}}, Waiting: 4, Delayed: 5}
	s.fake.queue = func(_ context.Context, n int) (pinset.Queue, error) { most = n; return full, nil }
	got, err := admin.Queue(t.Context(), 3)
	if diff := cmp.Diff(full, got, same); err != nil || diff != "" || most != 3 {
		t.Errorf("%v, limit %d\n%s", err, most, diff)
	}

	own := full
	own.Running = []pinset.QueueItem{turn("alice")}
	own.Ready = []pinset.QueueItem{}
	got, err = alice.Queue(t.Context(), 3)
	if diff := cmp.Diff(own, got, same); err != nil || diff != "" {
		t.Errorf("alice's: %v\n%s", err, diff)
	}
	if _, err := admin.Queue(t.Context(), 10_000+1); err != nil || most != 10_000 {
		t.Errorf("limit = %d (%v), want it cut to 10000", most, err)
	}
}
