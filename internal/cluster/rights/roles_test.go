package rights_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/pinset"
)

func TestDrainingMemberTakesNoNewPins(t *testing.T) {
	for _, tc := range []struct {
		name     string
		by, whom int
		before   func(*rig)
		kind     pinset.Kind // 0: it works
	}{
		{"oneself", 1, 1, nil, 0},
		{"another, as an admin", 0, 1, nil, 0},
		{"another, as no admin", 1, 2, nil, pinset.KindForbidden},
		{"another one, by a new admin", 1, 2, func(r *rig) {
			if err := r.Peers[0].Roles.SetRole(context.Background(), r.IDs.ID(1), "admin"); err != nil {
				r.T.Fatal(err)
			}
		}, 0},
		{"an offline member", 0, 1, func(r *rig) { r.Split(1) }, pinset.KindUnavailable},
	} {
		t.Run(tc.name, func(t *testing.T) {
			r := newRig(t, 3)
			if tc.before != nil {
				tc.before(r)
			}

			err := r.Peers[tc.by].Drainer.Drain(context.Background(), r.IDs.ID(tc.whom))
			m, _ := r.Shared.Current.Member(r.IDs.ID(tc.whom))
			if tc.kind != 0 {
				if pinset.KindOf(err) != tc.kind || m.State != identity.Active {
					t.Errorf("%v, and it is %s; want kind %v", err, m.State, tc.kind)
				}
				return
			}
			if err != nil || m.State != identity.Draining {
				t.Fatalf("%v, and it is %s", err, m.State)
			}

			for i := range 50 {
				if holders := r.Peers[0].View().Allocate(allocation.Item{Hash: memberstest.CID(i).Hash()}).Holders; slices.Contains(holders, m.Peer) {
					t.Fatalf("item %d is still given to it: %v", i, holders)
				}
			}

			if err := r.Peers[tc.by].Drainer.Undrain(context.Background(), r.IDs.ID(tc.whom)); err != nil {
				t.Fatal(err)
			}
			if m, _ := r.Shared.Current.Member(m.Peer); m.State != identity.Active {
				t.Errorf("after undraining it is %s", m.State)
			}
		})
	}
}

func TestOnlyAdminCanDrainOthers(t *testing.T) {
	r := newRig(t, 3)
	for from, kind := range map[int]pinset.Kind{1: pinset.KindForbidden, 0: 0} {
		err := r.Peers[2].Drainer.AskedToDrain(context.Background(), r.IDs.ID(from))
		if (err != nil) != (kind != 0) || err != nil && pinset.KindOf(err) != kind {
			t.Errorf("asked by peer %d: %v, want kind %v", from, err, kind)
		}
	}
}

// An admin that was told that it is evicted cannot evict others in return.
func TestEvictedAdminCannotEvictOthers(t *testing.T) {
	r := newRig(t, 3)
	r.Peers[0].Net.Exclusion = identity.Evicted
	if err := r.Peers[0].Departure.Remove(t.Context(), r.IDs.ID(1)); pinset.KindOf(err) != pinset.KindForbidden {
		t.Errorf("evict: %v, want an error with the kind %v", err, pinset.KindForbidden)
	}
	if !r.Shared.Current.IsMember(r.IDs.ID(1)) {
		t.Error("the other member was evicted")
	}
	if err := r.Peers[0].Departure.Leave(t.Context()); err != nil {
		t.Errorf("leave, although the others have another admin: %v", err)
	}
}

func TestReplaceMovesOnlyItemsOfOldMember(t *testing.T) {
	r := newRig(t, 6)
	old, by := r.IDs.ID(2), r.IDs.ID(5)
	r.Rewrite(5, func(rec *identity.Record) { rec.State = identity.Draining }) // it is not there yet
	holders := func(i int) []peer.ID {
		return slices.Sorted(slices.Values(r.Peers[0].View().Allocate(allocation.Item{Hash: memberstest.CID(i).Hash()}).Holders))
	}
	replacers := map[*member]*rights.Replacer{}
	replace := func(at *member, old, by peer.ID) error {
		if replacers[at] == nil {
			replacers[at] = memberstest.Value(rights.NewReplacer(t.Context(), at.Rights, rights.ReplacerConfig{}))
		}
		_, err := replacers[at].Replace(t.Context(), rights.Replacement{ID: old, By: by})
		return err
	}

	var before [][]peer.ID
	for i := range 200 {
		before = append(before, holders(i))
	}

	if err := replace(r.Peers[1], old, by); pinset.KindOf(err) != pinset.KindForbidden {
		t.Errorf("by a member that is not an admin: %v", err)
	}
	if err := replace(r.Peers[0], old, by); err != nil {
		t.Fatal(err)
	}

	r.Rewrite(5, func(rec *identity.Record) { rec.State = identity.Active })
	moved := 0
	for i, want := range before {
		want = slices.Clone(want)
		if at := slices.Index(want, old); at >= 0 {
			want[at] = by
			moved++
		}
		slices.Sort(want)
		if !slices.Equal(holders(i), want) {
			t.Fatalf("item %d: held by %v, want %v", i, holders(i), want)
		}
	}

	if m, _ := r.Shared.Current.Member(old); m.State != identity.Draining || moved == 0 {
		t.Errorf("the old one is %s, %d items moved", m.State, moved)
	}
	r.Split(3)
	if err := replace(r.Peers[0], r.IDs.ID(3), r.IDs.ID(4)); err != nil {
		t.Errorf("an offline member: %v", err)
	}
}

func TestPolicyRoundTrip(t *testing.T) {
	r := newRig(t, 2)
	ctx := context.Background()
	c := r.Peers[0]
	before, err := c.Roles.Policy(ctx)
	if err != nil {
		t.Fatal(err)
	}

	all := map[string]string{}
	for _, rule := range before {
		if rule.Doc == "" || rule.Value == "" {
			t.Errorf("%s: value %q, meaning %q", rule.Key, rule.Value, rule.Doc)
		}
		all[rule.Key] = rule.Value
	}

	if err := c.Roles.SetPolicy(ctx, all); err != nil || fmt.Sprint(r.Shared.Current.Policy()) != fmt.Sprint(identity.DefaultPolicy()) {
		t.Errorf("without a change: %v, %+v", err, r.Shared.Current.Policy())
	}
	if err := c.Roles.SetPolicy(ctx, map[string]string{
		"writers": "list", "replication": "1..4", "absent": "96h", "grace": "1h", "retention": "0s", "trash": "48h",
		"mass_removal": "5", "fill_days": "7",
	}); err != nil {
		t.Fatal(err)
	}

	want := identity.Policy{
		Writers: identity.ListedWriters, Min: 1, Max: 4, Algo: 1, FillDays: 7,
		Absent: 96 * time.Hour, Grace: time.Hour, Trash: 48 * time.Hour, MassRemoval: 5,
	}
	if got := r.Peers[1].State.Authority().Policy(); fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("got %+v, want %+v", got, want)
	}

	for text, want := range map[string][2]int{"all": {-1, -1}, "-1": {-1, -1}, "per-region": {-2, -2}, "3": {3, 3}} {
		if err := c.Roles.SetPolicy(ctx, map[string]string{"replication": text}); err != nil {
			t.Errorf("replication %s: %v", text, err)
		}
		if p := r.Shared.Current.Policy(); [2]int{p.Min, p.Max} != want {
			t.Errorf("replication %s: %d..%d", text, p.Min, p.Max)
		}
	}
}

// Members with an older version would refuse the policy, and then have another pinset than
// the others.
func TestPerRegionNeedsNewVersionOnAllMembers(t *testing.T) {
	r := newRigWith(t, 2, identity.DefaultPolicy(), func(i int, m *identity.Record) { m.Level = uint64(2 - i) })
	err := r.Peers[0].Roles.SetPolicy(t.Context(), map[string]string{"replication": "per-region"})
	if pinset.KindOf(err) != pinset.KindConflict || !strings.Contains(err.Error(), r.IDs.Record(1).Name) {
		t.Errorf("an old member: %v", err)
	}
	if p := r.Shared.Current.Policy(); p.Min != 2 || r.Shared.Current.Level() != 1 {
		t.Errorf("the policy is %+v, and the feature level is %d", p, r.Shared.Current.Level())
	}
}

func TestInvalidPolicies(t *testing.T) {
	r := newRig(t, 2)
	for key, tc := range map[string]struct{ value, say string }{
		"replication": {"3..2", "3..2"}, "absent": {"-1h", "-1h"}, "grace": {"a day", "a day"}, "writers": {"everybody", "everybody"},
		"mass_removal": {"101", "101"}, "fill_days": {"0", "1 to 36500"}, "retenton": {"1h", "retention"}, "only_admins_invite": {"often", "often"},
	} {
		err := r.Peers[0].Roles.SetPolicy(context.Background(), map[string]string{key: tc.value, "trash": "10h"})
		if pinset.KindOf(err) != pinset.KindInvalid || !strings.Contains(fmt.Sprint(err)+pinset.HintOf(err), tc.say) {
			t.Errorf("%s=%s: error = %v (%s), want KindInvalid with %q", key, tc.value, err, pinset.HintOf(err), tc.say)
		}
	}

	if err := r.Peers[1].Roles.SetPolicy(context.Background(), map[string]string{"grace": "1h"}); pinset.KindOf(err) != pinset.KindForbidden {
		t.Errorf("by a member that is not an admin: %v", err)
	}
	if fmt.Sprint(r.Shared.Current.Policy()) != fmt.Sprint(identity.DefaultPolicy()) {
		t.Errorf("a refused change changed the policy: %+v", r.Shared.Current.Policy())
	}
}
