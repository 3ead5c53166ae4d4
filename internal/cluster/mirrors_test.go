package cluster_test

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/dag/parts"
	"github.com/pinfold/pinfold/pinset"
)

func TestAddAndRemoveMirror(t *testing.T) {
	r := clustertest.New(t, 3)
	p := r.Peers[0]
	alice := r.IDs.ID(1).String()
	wishes := func() []string {
		rec, _ := p.State.Authority().Member(p.ID())
		return rec.Mirrors
	}
	for _, step := range []struct {
		do   func(context.Context, string) error
		of   string
		want []string
	}{
		{p.AddMirror, "peer1", []string{alice}},
		{p.AddMirror, alice, []string{alice}},
		{p.AddMirror, pinset.MirrorAll, []string{pinset.MirrorAll, alice}},
		{p.RemoveMirror, "peer1", []string{pinset.MirrorAll}},
		{p.RemoveMirror, pinset.MirrorAll, nil},
	} {
		if err := step.do(t.Context(), step.of); err != nil {
			t.Fatalf("change the mirror of %s: %v", step.of, err)
		}
		if diff := cmp.Diff(step.want, wishes(), cmpopts.EquateEmpty()); diff != "" {
			t.Errorf("after %s: %s", step.of, diff)
		}
	}

	for _, tc := range []struct {
		do   func(context.Context, string) error
		of   string
		kind pinset.Kind
		say  string
	}{
		{p.AddMirror, "peer7", pinset.KindNotFound, `"peer7"`},
		{p.AddMirror, "peer0", pinset.KindInvalid, "this computer"},
		{p.RemoveMirror, "peer1", pinset.KindNotFound, "mirrors no member"},
	} {
		if err := tc.do(t.Context(), tc.of); pinset.KindOf(err) != tc.kind || !strings.Contains(err.Error(), tc.say) || pinset.HintOf(err) == "" {
			t.Errorf("%s: %v (hint %q), want %v that says %q, with a hint", tc.of, err, pinset.HintOf(err), tc.kind, tc.say)
		}
	}

	r.GiveRole(2, identity.RoleObserver)
	if err := r.Peers[2].AddMirror(t.Context(), "peer1"); pinset.KindOf(err) != pinset.KindForbidden {
		t.Errorf("an observer: %v, want it forbidden", err)
	}
}

// It is removed by the name that pinfold mirror ls shows.
func TestMirrorOfFormerMemberCanBeRemoved(t *testing.T) {
	r := clustertest.New(t, 3)
	if err := r.Peers[0].AddMirror(t.Context(), "peer1"); err != nil {
		t.Fatal(err)
	}
	if err := r.Peers[1].Rights.Departure.Leave(t.Context()); err != nil {
		t.Fatal(err)
	}

	rows := r.Peers[0].MirrorsNow(t)
	if len(rows) != 1 || rows[0].Idle != "" || rows[0].OfName != "peer1" {
		t.Errorf("mirrors %+v, want one that goes on", rows)
	}
	if err := r.Peers[0].RemoveMirror(t.Context(), rows[0].OfName); err != nil {
		t.Error(err)
	}
}

func TestMirrorsAreCounted(t *testing.T) {
	r := clustertest.New(t, 5)
	p, q := r.Peers[0], r.Peers[2]
	alice, bob := r.IDs.ID(1), r.IDs.ID(3)
	for of, who := range map[string]*clustertest.Peer{"peer1": p, "peer3": p, pinset.MirrorAll: q} {
		if err := who.AddMirror(t.Context(), of); err != nil {
			t.Fatal(err)
		}
	}

	const pins = 40
	var want pinset.Mirror
	var missing []cid.Cid
	for i := range pins {
		pin := p.MustPin(pinset.Pin{CID: memberstest.CID(i), Replication: pinset.Replication{Min: 1, Max: 1}, Size: 100})
		if slices.Contains(p.Allocate(pin), alice) {
			want.Pins++
			want.Bytes += 100
			if want.Pins%2 == 0 {
				continue
			}
			missing = append(missing, pin.CID)
			want.Behind++
			want.Missing += 100
		}
	}

	if want.Behind == 0 || want.Pins == pins {
		t.Fatalf("the test places %d of %d pins at alice", want.Pins, pins)
	}
	p.Says(missing...)
	q.Says(memberstest.CID(0), memberstest.CID(1))
	got := slices.DeleteFunc(p.MirrorsNow(t), func(m pinset.Mirror) bool { return m.Of == bob.String() })
	want.Peer = p.ID()
	want.Name = "peer0"
	want.Self = true
	want.Of = alice.String()
	want.OfName = "peer1"
	all := pinset.Mirror{Peer: q.ID(), Name: "peer2", Of: pinset.MirrorAll, Pins: pins, Bytes: 100 * pins, Behind: 2, Missing: 200}
	times := cmpopts.IgnoreFields(pinset.Mirror{}, "Changed", "LastReport")
	if diff := cmp.Diff([]pinset.Mirror{want, all}, got, times); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}

	for _, m := range got {
		if m.Changed.IsZero() || m.LastReport.IsZero() {
			t.Errorf("%s: changed %v, heard %v", m.Name, m.Changed, m.LastReport)
		}
	}
}

func TestOnlyUsersBecomeAddersOfAPin(t *testing.T) {
	r := clustertest.New(t, 3)
	ctx := t.Context()
	k := memberstest.CID(1)
	janitor := r.Peers[2]
	both := pinset.AddersOf(r.IDs.ID(0), r.IDs.ID(1))
	expect := func(what string, p pinset.Pin) {
		t.Helper()
		if !slices.Equal(p.By, both) {
			t.Errorf("%s has the adders %v, want %v", what, p.By, both)
		}
	}

	r.Peers[0].MustPin(pinset.Pin{CID: k})
	pin := r.Peers[1].MustPin(pinset.Pin{CID: k})
	expect("a pin that was added twice", pin)

	rename := func(int, pinset.Pin, bool) (pinset.Pin, bool) { return pinset.Pin{Name: "new"}, true }
	memberstest.Must(t, 0, janitor.ChangePins(ctx, []pinset.Pin{pin}, rename))
	expect("a pin after maintenance", memberstest.Value(janitor.PinOf(ctx, k, "")))

	expect("the next version", pinset.Pin{}.After([]pinset.Pin{pin}, janitor.ID(), janitor.Clock()))
	expect("a part", parts.Listing{}.Pin(pin))
	expect("a remnant", pin.Remnant(k, 1, 1, pinset.Kept{}))

	removed, _, err := janitor.Unpin(ctx, pinset.Removal{CID: k})
	memberstest.Must(t, removed, err)
	expect("a restored pin", memberstest.Value(janitor.Repin(ctx, []pinset.Pin{removed}))[0])

	var asked pinset.Pin
	if err := json.Unmarshal(fmt.Appendf(nil, `{"cid": %q, "by": [1], "By": [2]}`, k), &asked); err != nil || asked.By != nil {
		t.Errorf("a request has set the adders %v: %v", asked.By, err)
	}
}
