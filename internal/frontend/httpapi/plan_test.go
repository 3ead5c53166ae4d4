package httpapi

import (
	"context"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/features/plan"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

// fakePlanner returns results in which every important field is set.
type fakePlanner struct{ asked []string }

func (f *fakePlanner) Explain(_ context.Context, c cid.Cid) (plan.Explanation, error) {
	row := pinset.RankedMember{Rank: 1, Peer: testPeer("bob"), Name: "bob", Role: "required", Lent: 1e12, Share: 0.25, Site: "fr/home", Rule: "drawn"}
	return plan.Explanation{CID: c.String(), Pins: []plan.ExplainedPin{
		{Name: "ours", Min: 2, Max: 3, Members: []pinset.RankedMember{row}},
		{Owner: "alice", Name: "hers", Min: -1, Max: -1, Short: 1, Reason: "why", Members: []pinset.RankedMember{}},
	}}, nil
}

func (f *fakePlanner) Outlook(_ context.Context, changes []string) (plan.Plan, error) {
	f.asked = changes
	return plan.Plan{If: changes, Pins: 3, Moved: pinset.Amount{Copies: 2, Bytes: 200}, AtRisk: 1,
		Members: []plan.PlannedMember{{Name: "joiner 1", Lent: plan.BeforeAfter{After: 2e12}, Note: "joins"}, {Peer: testPeer("bob"), Name: "bob"}},
		Below:   []plan.ShortPin{{CID: testCID("x").String(), Short: 1, Reason: "why"}}}, nil
}

func (f *fakePlanner) Balance(context.Context) (plan.Balance, error) {
	return plan.Balance{Members: []plan.Fill{{Peer: testPeer("bob"), Lent: 10, Fill: 0.5}}, Spread: plan.Spread{Mean: 0.5, Points: 3},
		Limits: []plan.Limit{{Code: "tags", Title: "some", Todo: pinset.Todo{Advice: "this"}}}}, nil
}

func TestPlannerThroughTheClient(t *testing.T) {
	s := serve(t, Config{})
	c := restclient.New(s.socket, "")
	defer c.Close()
	f := &fakePlanner{}
	s.fakePlanner = f
	e, err := c.Call(t.Context(), plan.Explain, api.ByCID{CID: testCID("x")})
	want, _ := f.Explain(t.Context(), testCID("x"))
	if diff := cmp.Diff(want, e, same); err != nil || diff != "" {
		t.Errorf("explain: %v\n%s", err, diff)
	}

	for _, changes := range [][]string{nil, {"join:2TB@fr/home 3", "give:zoë & bob=1TB", "replication=2..3"}} {
		o, err := c.Call(t.Context(), plan.Get, plan.Query{If: changes})
		want, _ := f.Outlook(t.Context(), f.asked)
		if diff := cmp.Diff(want, o, same); err != nil || diff != "" || cmp.Diff(changes, f.asked, same) != "" {
			t.Errorf("plan %q, asked %q: %v\n%s", changes, f.asked, err, diff)
		}
	}

	if _, err := c.Call(t.Context(), plan.Get, plan.Query{If: []string{"leave:a,b"}}); pinset.KindOf(err) != pinset.KindInvalid || pinset.HintOf(err) == "" {
		t.Errorf("a comma: %v", err)
	}
	b, err := c.Get(t.Context(), plan.GetBalance)
	wantB, _ := f.Balance(t.Context())
	if diff := cmp.Diff(wantB, b, same); err != nil || diff != "" {
		t.Errorf("balance: %v\n%s", err, diff)
	}
}

// TestExplainHidesPinsOfOtherOwners checks that the caller does not see the pins
// of other owners.
func TestExplainHidesPinsOfOtherOwners(t *testing.T) {
	s := serve(t, Config{})
	s.fakePlanner = &fakePlanner{}
	c := restclient.New(s.tcp, "alice")
	defer c.Close()
	e, err := c.Call(t.Context(), plan.Explain, api.ByCID{CID: testCID("x")})
	if err != nil || len(e.Pins) != 1 || e.Pins[0].Name != "hers" {
		t.Errorf("explanation = %+v, %v; want only the pin \"hers\"", e, err)
	}
	if o, err := c.Call(t.Context(), plan.Get, plan.Query{}); err != nil || o.Pins != 3 || len(o.Below) != 0 {
		t.Errorf("Pins = %d, Below = %+v, error %v; want 3 and none", o.Pins, o.Below, err)
	}
}
