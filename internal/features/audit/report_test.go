package audit_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/cluster/repair"
	"github.com/pinfold/pinfold/internal/cluster/status/copies"
	"github.com/pinfold/pinfold/internal/features/audit"
	"github.com/pinfold/pinfold/pinset"
)

// hold makes a peer say in its inventories that it has some CIDs.
func hold(p *clustertest.Peer, c repair.Condition, cids ...cid.Cid) {
	if p.Tracker.Conditions == nil {
		p.Tracker.Conditions = map[cid.Cid]repair.Condition{}
	}
	c.Held = true
	for _, k := range cids {
		p.Tracker.Conditions[k] = c
	}
}

// reportOf returns the report of peer 0 on the whole cluster, as a stranger sees it.
func reportOf(t *testing.T, r *rig) *audit.Report {
	t.Helper()
	for _, p := range r.Peers {
		p.Says()
	}

	doc, err := r.auditors[0].Report(t.Context(), cid.Undef)
	if err != nil {
		t.Fatal(err)
	}

	got := check(t, doc)
	if !got.Valid {
		t.Fatalf("the document is not valid: %q", got.Faults)
	}
	return got.Claims.Report
}

func TestReportCountsWhatMembersSign(t *testing.T) {
	const twoPlusTwo = pinset.Raid(2<<8 | 2)
	for _, tc := range []struct {
		name    string
		pin     pinset.Pin
		parts   int
		holders [][]int // for each part, or for the whole pin
		copies  int
	}{
		{"whole", pinset.Pin{}, 0, [][]int{{0, 1, 2}}, 3},
		{"whole, and nobody has it", pinset.Pin{}, 0, [][]int{{}}, 0},
		{"the worst part counts", pinset.Pin{}, 2, [][]int{{0, 1, 2}, {2, 3}}, 2},
		{"a part is lost", pinset.Pin{}, 2, [][]int{{0, 1, 2}, {}}, 0},
		{"coded", pinset.Pin{Raid: twoPlusTwo}, 4, [][]int{{0}, {1}, {2}, {3}}, 3},
		{"a shard is lost", pinset.Pin{Raid: twoPlusTwo}, 4, [][]int{{}, {1}, {2}, {3}}, 2},
		{"a member has three shards", pinset.Pin{Raid: twoPlusTwo}, 4, [][]int{{1}, {1}, {1}, {3}}, 1},
		{"too few shards", pinset.Pin{Raid: twoPlusTwo}, 4, [][]int{{}, {}, {}, {3}}, 0},
		{"more parts than one inventory has", pinset.Pin{}, 300, append(slices.Repeat([][]int{{0, 1, 2}}, 299), []int{3}), 1},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t, 4)
				tc.pin.CID = memberstest.CID(1)
				cids := []cid.Cid{tc.pin.CID}
				if tc.parts > 0 {
					_, cids = r.PinSplit(tc.pin, tc.parts)
				} else {
					r.Peers[0].MustPin(tc.pin)
				}

				for i, holders := range tc.holders {
					for _, h := range holders {
						hold(r.Peers[h], repair.Condition{}, cids[i])
					}
				}

				got := reportOf(t, r)
				if len(got.Items) != 1 || got.Items[0].Copies != tc.copies || got.MayLose != max(0, tc.copies-1) {
					t.Errorf("want %d copies: %+v", tc.copies, got)
				}
				if strings.Contains(got.Verdict(), "All data") != (tc.copies > 0) {
					t.Errorf("verdict = %q, want \"All data\" in it: %t", got.Verdict(), tc.copies > 0)
				}
			})
		})
	}
}

func TestReportCountsNoUncertainCopy(t *testing.T) {
	k := memberstest.CID(1)
	for name, change := range map[string]func(r *rig){
		"no answer":        func(r *rig) { r.Split(2) },
		"only the root":    func(r *rig) { hold(r.Peers[2], repair.Condition{Mode: pinset.Direct}, k) },
		"failed challenge": func(r *rig) { r.Peers[0].SetDisputed(r.IDs.ID(2), copies.ItemHash(k), true) },
		"another day": func(r *rig) {
			r.Peers[2].Clock = func() time.Time { return time.Now().Add(-48 * time.Hour) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t, 3)
				r.Peers[0].MustPin(pinset.Pin{CID: k})
				for _, p := range r.Peers {
					hold(p, repair.Condition{}, k)
				}

				if got := reportOf(t, r); got.MayLose != 2 {
					t.Fatalf("before: %+v", got)
				}
				change(r)
				got := reportOf(t, r)
				if got.MayLose != 1 {
					t.Errorf("MayLose = %d, want 1", got.MayLose)
				}
				if holders := got.Items[0].Holders; name == "no answer" && (len(holders) != 3 || holders[2].Reading() != "not known") {
					t.Errorf("the last status report is missing: %+v", holders)
				}
			})
		})
	}
}

func TestReportShowsReadingsAndRepairs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 2)
		_, parts := r.PinSplit(pinset.Pin{CID: memberstest.CID(1), Name: "films"}, 2)
		early, late := time.Now().Add(-2*time.Hour), time.Now().Add(-time.Hour)
		hold(r.Peers[0], repair.Condition{LastRead: early}, parts[0])
		hold(r.Peers[0], repair.Condition{LastRead: late, Incidents: []repair.Incident{{Found: early, Repaired: late}}}, parts[1])
		hold(r.Peers[1], repair.Condition{}, parts[0])
		hold(r.Peers[1], repair.Condition{LastRead: late}, parts[1])
		got := reportOf(t, r)
		if h := got.Items[0].Holders; !h[0].LastRead.Equal(early) || h[1].Reading() != "never" || h[1].Bytes != 2000 {
			t.Errorf("holders: %+v", h)
		}
		if d := got.Damage; len(d) != 1 || d[0].Subject() != "a part of films" || !d[0].Repaired.Equal(late) {
			t.Errorf("damage: %+v", d)
		}
	})
}

func TestChangedReportFailsItsCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 2)
		r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(1), Name: `</script><script type="application/json" id="report">`})
		hold(r.Peers[1], repair.Condition{}, memberstest.CID(1))
		r.Peers[0].Says()
		doc := memberstest.Value(r.auditors[0].Report(t.Context(), memberstest.CID(1)))
		text := string(memberstest.Value(json.Marshal(doc)))
		page := string(memberstest.Value(audit.Page(doc)))
		doc.Claims.Report.MayLose = 1
		for _, tc := range []struct {
			name, file string
			valid      bool
		}{
			{"JSON", text, true},
			{"another layout", strings.ReplaceAll(text, `,"`, ",\n\""), true},
			{"a figure", strings.Replace(text, `"may_lose":0`, `"may_lose":1`, 1), false},
			{"a repeated key", strings.Replace(text, `"may_lose":0`, `"may_lose":5,"may_lose":0`, 1), false},
			{"a further key", strings.Replace(text, `"may_lose":0`, `"may_lose":0,"approved":true`, 1), false},
			{"page", page, true},
			{"a word on the page", strings.Replace(page, "never", "today", 1), false},
			{"the style of the page", strings.Replace(page, "</style>", "td { display: none }</style>", 1), false},
			{"text after the page", page + "All is well.", false},
			{"a page of other claims", string(memberstest.Value(audit.Page(doc))), false},
		} {
			read, exact, err := audit.Parse([]byte(tc.file))
			if got := err == nil && exact && check(t, read).Valid; got != tc.valid {
				t.Errorf("%s: valid is %v, %v", tc.name, got, err)
			}
		}
	})
}
