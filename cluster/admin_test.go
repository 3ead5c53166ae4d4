package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/cluster/internal/ask"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// The disk of a computer has died, and the computer has joined again with a new key.
func TestComputerTakesThePlaceOfItsOldSelf(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRigWith(t, 4, identity.DefaultPolicy(), func(i int, rec *identity.Record) {
			if i > 1 {
				rec.Name = "attic"
			}
		})
		p, old, by := r.peers[0], r.ids.ID(2), r.ids.ID(3)
		time.Sleep(time.Minute)
		if hasFault(p, "same-name") {
			t.Error("health finds a problem while both are online")
		}
		r.split(2)
		time.Sleep(2 * time.Minute)
		oldEnd, byEnd := old.String()[len(old.String())-6:], by.String()[len(by.String())-6:]
		want := "pinfold replace " + oldEnd + " " + byEnd + "; then pinfold evict " + oldEnd
		found := slices.DeleteFunc(p.Health(t.Context()), func(f health.Finding) bool { return f.Code != "same-name" })
		if len(found) != 1 || !strings.HasSuffix(found[0].Advice, want) {
			t.Fatalf("health says %+v, want the advice %q", found, want)
		}
		must(t, 0, p.Replace(t.Context(), old, by)) // works although the old member is offline
		must(t, 0, p.Remove(t.Context(), old))
		if m, _ := r.log.authority.Member(by); m.Replaces != old || hasFault(p, "same-name") {
			t.Errorf("afterwards: %+v, %v", m, faults(p))
		}
	})
}

func TestChangeRecordWritesOnlyChanges(t *testing.T) {
	r := newRig(t, 2)
	p := r.peers[1]
	before := len(r.log.commits)
	if err := p.changeRecord(context.Background(), func(*identity.Record) error { return nil }); err != nil || len(r.log.commits) != before {
		t.Errorf("no change: %v, %d deltas", err, len(r.log.commits)-before)
	}
	if err := p.changeRecord(context.Background(), func(rec *identity.Record) error { rec.Lent = 7; return nil }); err != nil {
		t.Fatal(err)
	}
	if m, _ := r.log.authority.Member(p.self); m.Lent != 7 || m.Seq != 2 {
		t.Errorf("the record lends %d bytes and has seq %d", m.Lent, m.Seq)
	}
	if err := p.changeRecord(context.Background(), func(rec *identity.Record) error { rec.Proof = nil; return nil }); pinset.KindOf(err) != pinset.KindInvalid {
		t.Errorf("an invalid record: %v", err)
	}
	r.log.fail = errors.New("disk full")
	if err := p.changeRecord(context.Background(), func(rec *identity.Record) error { rec.Lent = 8; return nil }); err == nil {
		t.Error("no error though nothing could be written")
	}
}

func TestConcurrentRecordChangesAreKept(t *testing.T) {
	r := newRig(t, 1)
	var wg sync.WaitGroup
	for i := range 8 {
		wg.Go(func() {
			if err := r.peers[0].changeRecord(context.Background(), func(rec *identity.Record) error { rec.InPerDay += 1 << i; return nil }); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	if m, _ := r.log.authority.Member(r.ids.ID(0)); m.InPerDay != 255 {
		t.Errorf("after eight changes the record says %d, want 255", m.InPerDay)
	}
}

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
			if err := r.peers[0].SetRole(context.Background(), r.ids.ID(1), "admin"); err != nil {
				r.t.Fatal(err)
			}
		}, 0},
		{"an offline member", 0, 1, func(r *rig) { r.split(1) }, pinset.KindUnavailable},
	} {
		t.Run(tc.name, func(t *testing.T) {
			r := newRig(t, 3)
			if tc.before != nil {
				tc.before(r)
			}
			err := r.peers[tc.by].Drain(context.Background(), r.ids.ID(tc.whom))
			m, _ := r.log.authority.Member(r.ids.ID(tc.whom))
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
				if holders := r.peers[0].View().Allocate(allocation.Item{Hash: cidN(i).Hash()}).Holders; slices.Contains(holders, m.Peer) {
					t.Fatalf("item %d is still given to it: %v", i, holders)
				}
			}
			if err := r.peers[tc.by].Undrain(context.Background(), r.ids.ID(tc.whom)); err != nil {
				t.Fatal(err)
			}
			if m, _ := r.log.authority.Member(m.Peer); m.State != identity.Active {
				t.Errorf("after undraining it is %s", m.State)
			}
		})
	}
}

func TestOnlyAdminCanDrainOthers(t *testing.T) {
	r := newRig(t, 3)
	for from, kind := range map[int]pinset.Kind{1: pinset.KindForbidden, 0: 0} {
		err := r.peers[2].applyAdminRequest(context.Background(), r.ids.ID(from), ask.Request{What: ask.Drain})
		if (err != nil) != (kind != 0) || err != nil && pinset.KindOf(err) != kind {
			t.Errorf("asked by peer %d: %v, want kind %v", from, err, kind)
		}
	}
}

// An admin that was told that it is evicted cannot evict others in return.
func TestEvictedAdminCannotEvictOthers(t *testing.T) {
	r := newRig(t, 3)
	r.peers[0].net.evicted = []peer.ID{r.ids.ID(0)}
	if err := r.peers[0].Remove(t.Context(), r.ids.ID(1)); pinset.KindOf(err) != pinset.KindForbidden {
		t.Errorf("evict: %v, want an error with the kind %v", err, pinset.KindForbidden)
	}
	if !r.log.authority.IsMember(r.ids.ID(1)) {
		t.Error("the other member was evicted")
	}
	if err := r.peers[0].Leave(t.Context()); err != nil {
		t.Errorf("leave, although the others have another admin: %v", err)
	}
}

// recordOwnChange records this peer's latest change in the history, as one that sets the
// given pins.
func (p *rigPeer) recordOwnChange(t *testing.T, pins ...string) {
	p.state.history = &changeLog{}
	p.state.history.add(pinset.LogEntry{Author: p.self, Seq: p.state.Vector()[p.self], Set: pins})
	must(t, 0, p.readLog(t.Context()))
}

// The other members have not reported the peer's member record yet.
func TestEvictedPeerWithoutOwnPinsGetsNoWarningAboutThem(t *testing.T) {
	r := newRig(t, 3)
	r.peers[1].pin(pinset.Pin{CID: cidN(1)})
	r.peers[0].recordOwnChange(t)
	r.peers[0].net.evicted = []peer.ID{r.ids.ID(0)}
	must(t, 0, r.peers[0].monitorOnce(t.Context(), 0))
	if !hasFault(r.peers[0], "not-a-member") || hasFault(r.peers[0], "unshared-pins") {
		t.Errorf("health: %v", faults(r.peers[0]))
	}
}

// After a restart, an evicted admin still knows that it is evicted, although it is not
// connected to a member yet. So it can leave, and accepts no pins.
func TestEvictionIsKnownAfterRestart(t *testing.T) {
	r := newRig(t, 3)
	r.peers[0].pin(pinset.Pin{CID: cidN(1)})
	r.peers[0].recordOwnChange(t, keyN(1))
	r.peers[0].net.evicted = []peer.ID{r.ids.ID(0)}
	must(t, 0, r.peers[0].monitorOnce(t.Context(), 0))
	r.split(0)
	p := r.open(0, r.peers[0].store)
	r.peers[0] = p
	if _, _, err := p.Pin(t.Context(), pinset.Pin{CID: cidN(2)}); pinset.KindOf(err) != pinset.KindForbidden {
		t.Errorf("pinning: %v", err)
	}
	if self := p.Self(t.Context()); self.State != "left" {
		t.Errorf("its state is %s", self.State)
	}
	if !hasFault(p, "not-a-member") || !hasFault(p, "unshared-pins") {
		t.Errorf("health: %v", faults(p))
	}
	must(t, 0, p.Leave(t.Context()))
	clear(r.cut) // it is connected again
	must(t, 0, p.monitorOnce(t.Context(), 0))
	if _, _, err := p.Pin(t.Context(), pinset.Pin{CID: cidN(2)}); err != nil {
		t.Errorf("pinning, after the others have said that it is a member: %v", err)
	}
}

// If several admins evict each other, the one that stays may only have heard of some of the
// evictions. It then repeats them.
func TestAdminRepeatsReportedEvictions(t *testing.T) {
	r := newRig(t, 3)
	for _, i := range []int{1, 0} { // only the founder is an admin
		r.peers[i].net.evicted = []peer.ID{r.ids.ID(2)}
		must(t, 0, r.peers[i].monitorOnce(t.Context(), 0))
		if r.log.authority.IsMember(r.ids.ID(2)) != (i == 1) {
			t.Errorf("after peer %d has heard of the eviction, the peer is a member: %t", i, i != 1)
		}
	}
}

func TestSetRole(t *testing.T) {
	r := newRig(t, 3)
	ctx, bob := context.Background(), r.ids.ID(1)
	for _, role := range []string{"keeper", "observer", "writer", "admin", "default"} {
		if err := r.peers[0].SetRole(ctx, bob, role); err != nil {
			t.Fatalf("%s: %v", role, err)
		}
		want := role
		if role == "default" {
			want = "writer"
		}
		if got := r.log.authority.Role(bob).String(); got != want {
			t.Errorf("after %s it is %s", role, got)
		}
		_, _, err := r.peers[1].Pin(ctx, pinset.Pin{CID: cidN(1)})
		if may := role != "keeper" && role != "observer"; may != (err == nil) {
			t.Errorf("%s pins: %v", role, err)
		}
	}
	for name, tc := range map[string]struct {
		by   int
		whom int
		role string
		kind pinset.Kind
		say  string
	}{
		"by no admin":       {1, 2, "keeper", pinset.KindForbidden, "only an admin"},
		"of a typo":         {0, 1, "keepr", pinset.KindInvalid, "keepr"},
		"of the last admin": {0, 0, "writer", pinset.KindConflict, "only admin"},
	} {
		err := r.peers[tc.by].SetRole(ctx, r.ids.ID(tc.whom), tc.role)
		if pinset.KindOf(err) != tc.kind || !strings.Contains(fmt.Sprint(err), tc.say) || pinset.HintOf(err) == "" {
			t.Errorf("a role %s: %v, want %v that says %q, with a hint", name, err, tc.kind, tc.say)
		}
	}
}

func TestReplaceMovesOnlyItemsOfOldMember(t *testing.T) {
	r := newRig(t, 6)
	old, by := r.ids.ID(2), r.ids.ID(5)
	r.rewrite(5, func(rec *identity.Record) { rec.State = identity.Draining }) // it is not there yet
	holders := func(i int) []peer.ID {
		return slices.Sorted(slices.Values(r.peers[0].View().Allocate(allocation.Item{Hash: cidN(i).Hash()}).Holders))
	}
	var before [][]peer.ID
	for i := range 200 {
		before = append(before, holders(i))
	}
	if err := r.peers[1].Replace(context.Background(), old, by); pinset.KindOf(err) != pinset.KindForbidden {
		t.Errorf("by a member that is not an admin: %v", err)
	}
	if err := r.peers[0].Replace(context.Background(), old, by); err != nil {
		t.Fatal(err)
	}
	r.rewrite(5, func(rec *identity.Record) { rec.State = identity.Active })
	moved := 0
	for i, want := range before {
		want = slices.Clone(want)
		if at := slices.Index(want, old); at >= 0 {
			want[at] = by
			moved++
		}
		if slices.Sort(want); !slices.Equal(holders(i), want) {
			t.Fatalf("item %d: held by %v, want %v", i, holders(i), want)
		}
	}
	if m, _ := r.log.authority.Member(old); m.State != identity.Draining || moved == 0 {
		t.Errorf("the old one is %s, %d items moved", m.State, moved)
	}
	r.split(3)
	if err := r.peers[0].Replace(context.Background(), r.ids.ID(3), r.ids.ID(4)); err != nil {
		t.Errorf("an offline member: %v", err)
	}
}

func TestPolicyRoundTrip(t *testing.T) {
	r := newRig(t, 2)
	ctx, c := context.Background(), r.peers[0]
	before, err := c.Policy(ctx)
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
	if err := c.SetPolicy(ctx, all); err != nil || fmt.Sprint(r.log.authority.Policy()) != fmt.Sprint(identity.DefaultPolicy()) {
		t.Errorf("without a change: %v, %+v", err, r.log.authority.Policy())
	}
	if err := c.SetPolicy(ctx, map[string]string{
		"writers": "list", "replication": "1..4", "absent": "96h", "grace": "1h", "retention": "0s",
		"mass_removal": "5", "fill_days": "7", "strict_share": "60", "mirrors_count": "true",
	}); err != nil {
		t.Fatal(err)
	}
	want := identity.Policy{
		Writers: identity.ListedWriters, Min: 1, Max: 4, Algo: 1, FillDays: 7, StrictShare: 60, MirrorsCount: true,
		Absent: 96 * time.Hour, Grace: time.Hour, MassRemoval: 5,
	}
	if got := r.peers[1].state.Authority().Policy(); fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	for text, want := range map[string][2]int{"all": {-1, -1}, "-1": {-1, -1}, "per-region": {-2, -2}, "3": {3, 3}} {
		if err := c.SetPolicy(ctx, map[string]string{"replication": text}); err != nil {
			t.Errorf("replication %s: %v", text, err)
		}
		if p := r.log.authority.Policy(); [2]int{p.Min, p.Max} != want {
			t.Errorf("replication %s: %d..%d", text, p.Min, p.Max)
		}
	}
}

// Members with an older version would refuse the policy, and then have another pinset than
// the others.
func TestPerRegionNeedsNewVersionOnAllMembers(t *testing.T) {
	r := newRigWith(t, 2, identity.DefaultPolicy(), func(i int, m *identity.Record) { m.Level = uint64(2 - i) })
	err := r.peers[0].SetPolicy(t.Context(), map[string]string{"replication": "per-region"})
	if pinset.KindOf(err) != pinset.KindConflict || !strings.Contains(err.Error(), r.ids.Record(1).Name) {
		t.Errorf("an old member: %v", err)
	}
	if p := r.log.authority.Policy(); p.Min != 2 || r.log.authority.Level() != 1 {
		t.Errorf("the policy is %+v, and the feature level is %d", p, r.log.authority.Level())
	}
}

func TestInvalidPolicies(t *testing.T) {
	r := newRig(t, 2)
	for key, tc := range map[string]struct{ value, say string }{
		"replication": {"3..2", "3..2"}, "absent": {"-1h", "-1h"}, "grace": {"a day", "a day"}, "writers": {"everybody", "everybody"},
		"mass_removal": {"101", "101"}, "fill_days": {"0", "1 to 36500"}, "retenton": {"1h", "retention"}, "mirrors_count": {"often", "often"},
	} {
		err := r.peers[0].SetPolicy(context.Background(), map[string]string{key: tc.value, "strict_share": "10"})
		if pinset.KindOf(err) != pinset.KindInvalid || !strings.Contains(fmt.Sprint(err)+pinset.HintOf(err), tc.say) {
			t.Errorf("%s=%s: %v (%s)", key, tc.value, err, pinset.HintOf(err))
		}
	}
	if err := r.peers[1].SetPolicy(context.Background(), map[string]string{"grace": "1h"}); pinset.KindOf(err) != pinset.KindForbidden {
		t.Errorf("by a member that is not an admin: %v", err)
	}
	if fmt.Sprint(r.log.authority.Policy()) != fmt.Sprint(identity.DefaultPolicy()) {
		t.Errorf("a refused change changed the policy: %+v", r.log.authority.Policy())
	}
}
