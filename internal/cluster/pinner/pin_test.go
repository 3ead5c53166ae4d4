package pinner

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/identity/identitytest"
	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/pinset"
)

// sameOptions compares pins without the fields that the cluster sets.
var sameOptions = append(clustertest.Same(), cmpopts.EquateEmpty(),
	cmpopts.IgnoreFields(pinset.Pin{}, "CID", "Created", "By", "Salt", "Rescued", "Item", "Number", "PlacementKey", "Seen", "Notes"))

// setting returns Request.Options for a function that cannot fail.
func setting(set func(p *pinset.Pin)) func(*pinset.Pin, pinset.Pin) error {
	return func(p *pinset.Pin, _ pinset.Pin) error {
		set(p)
		return nil
	}
}

func named(name string) func(*pinset.Pin, pinset.Pin) error {
	return setting(func(p *pinset.Pin) { p.Name = name })
}

func inHours(n time.Duration) time.Time {
	return time.Now().Add(n * time.Hour).UTC().Truncate(time.Second)
}

func TestWhatARepeatedPinKeeps(t *testing.T) {
	former := []peer.ID{identitytest.Key(t, 99).ID()}
	old := pinset.Pin{
		CID: first, Name: "holiday", Replication: pinset.Replication{Min: 1, Max: 4}, Tags: []string{"ssd"}, Include: former,
		Metadata: map[string]string{"k": "v"}, Priority: pinset.PriorityHigh, ExpireAt: inHours(1),
	}
	renamed := old
	renamed.Name = "winter"
	unnamed := old
	unnamed.Name = ""

	for _, tc := range []struct {
		name      string
		request   Request
		isExpired bool
		want      pinset.Pin
		changed   []string
	}{
		{name: "KeepAll keeps everything, also a former member", want: old, changed: []string{}},
		{name: "KeepAll changes what the request names", request: Request{Options: named("winter")}, want: renamed, changed: []string{"name"}},
		{name: "KeepAll lets a client clear the name", request: Request{Options: named("")}, want: unnamed, changed: []string{"name"}},
		{name: "KeepName keeps only the name", request: Request{Keep: KeepName}, want: pinset.Pin{Name: "holiday"}},
		{name: "KeepName takes a new name", request: Request{Keep: KeepName, Options: named("winter")}, want: pinset.Pin{Name: "winter"}},
		{
			name: "KeepUnknown keeps the members, and what ipfs-cluster does not know", request: Request{Keep: KeepUnknown},
			want: pinset.Pin{Name: "holiday", Tags: old.Tags, Include: former, Priority: old.Priority},
		},
		{name: "KeepAll keeps nothing of an expired pin", isExpired: true},
		{name: "KeepName keeps nothing of an expired pin", request: Request{Keep: KeepName}, isExpired: true},
		{name: "KeepUnknown keeps nothing of an expired pin", request: Request{Keep: KeepUnknown}, isExpired: true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			r := newRig(t)
			existing := old
			if tc.isExpired {
				existing.ExpireAt = inHours(-1)
			}
			r.peer.WritePin(existing)

			tc.request.CID = first
			done, err := r.Pin(t.Context(), tc.request)
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(tc.want, r.stored(t, first), sameOptions); diff != "" {
				t.Errorf("stored pin (-want +got):\n%s", diff)
			}
			if diff := cmp.Diff(tc.changed, done.Changed); diff != "" {
				t.Errorf("changed options (-want +got):\n%s", diff)
			}
			if done.Repeated == tc.isExpired {
				t.Errorf("Repeated = %t, want %t", done.Repeated, !tc.isExpired)
			}
		})
	}
}

func TestAnItemKeepsAName(t *testing.T) {
	r := newRig(t)
	r.peer.WritePin(pinset.Pin{CID: first, Name: "holiday"})

	for _, name := range []string{"", " \t"} {
		_, err := r.Pin(t.Context(), Request{CID: first, Means: Named, Options: named(name)})
		if got := r.stored(t, first).Name; pinset.KindOf(err) != pinset.KindInvalid || got != "holiday" {
			t.Errorf("after renaming it to %q, the name is %q: %v", name, got, err)
		}
	}
}

func TestDirectAndRecursive(t *testing.T) {
	for _, tc := range []struct {
		name       string
		old        pinset.Pin
		asked      pinset.Mode
		want       pinset.Mode
		err        error
		isRepeated bool
	}{
		{name: "a direct pin can become recursive", old: pinset.Pin{Mode: pinset.Direct}, asked: pinset.Recursive, want: pinset.Recursive},
		{name: "a direct pin can be repeated", old: pinset.Pin{Mode: pinset.Direct}, asked: pinset.Direct, want: pinset.Direct, isRepeated: true},
		{name: "a recursive pin cannot become direct", asked: pinset.Direct, want: pinset.Recursive, err: pinset.ErrRecursive},
		{name: "an expired recursive pin can become direct", old: pinset.Pin{ExpireAt: inHours(-1)}, asked: pinset.Direct, want: pinset.Direct},
	} {
		t.Run(tc.name, func(t *testing.T) {
			r := newRig(t)
			tc.old.CID = first
			r.peer.WritePin(tc.old)

			done, err := r.Pin(t.Context(), Request{CID: first, Options: setting(func(p *pinset.Pin) { p.Mode = tc.asked })})
			if !errors.Is(err, tc.err) {
				t.Errorf("error = %v, want %v", err, tc.err)
			}
			if got := r.stored(t, first).Mode; got != tc.want {
				t.Errorf("mode = %s, want %s", got, tc.want)
			}
			if done.Repeated != tc.isRepeated {
				t.Errorf("Repeated = %t, want %t", done.Repeated, tc.isRepeated)
			}
		})
	}
}

func TestWhichRequestsAreRefused(t *testing.T) {
	news := api.Caller{Name: "news", NamePrefix: "news/"}
	stranger := setting(func(p *pinset.Pin) { p.Include = []peer.ID{identitytest.Key(t, 99).ID()} })

	for _, tc := range []struct {
		name    string
		old     pinset.Pin // of the first CID
		request Request
		want    string
	}{
		{"a new name with the prefix", pinset.Pin{}, Request{By: news, CID: second, Options: named("news/2")}, ok},
		{"a new name without the prefix", pinset.Pin{}, Request{By: news, CID: second, Options: named("other")}, forbidden},
		{"a kept name with the prefix", pinset.Pin{Name: "news/1"}, Request{By: news, CID: first, Keep: KeepName}, ok},
		{"renaming into the prefix", pinset.Pin{Name: "other"}, Request{By: news, CID: first, Options: named("news/2")}, forbidden},
		{"renaming out of the prefix", pinset.Pin{Name: "news/1"}, Request{By: news, CID: first, Options: named("other")}, forbidden},
		{"renaming an expired pin into the prefix", pinset.Pin{Name: "other", ExpireAt: inHours(-1)}, Request{By: news, CID: first, Options: named("news/2")}, forbidden},
		{"a new version of a pin with the prefix", pinset.Pin{Name: "news/1"}, Request{By: news, CID: second, From: first}, ok},
		{"a new version of a pin without the prefix", pinset.Pin{Name: "other"}, Request{By: news, CID: second, From: first, Options: named("news/2")}, forbidden},
		{"a new version of an expired pin", pinset.Pin{ExpireAt: inHours(-1)}, Request{CID: second, From: first}, notFound},
		{"a new version of a CID that is not pinned", pinset.Pin{}, Request{CID: first, From: second}, notFound},
		{"a new version of itself", pinset.Pin{}, Request{CID: first, From: first}, invalid},
		{"newly naming somebody who is no member", pinset.Pin{}, Request{CID: first, Options: stranger}, invalid},
		{"adopting without scope admin", pinset.Pin{}, Request{CID: second, Adopt: true}, forbidden},
	} {
		t.Run(tc.name, func(t *testing.T) {
			r := newRig(t)
			tc.old.CID = first
			r.peer.WritePin(tc.old)
			before := r.stored(t, tc.request.CID)

			_, err := r.Pin(t.Context(), tc.request)
			if outcome(err) != tc.want {
				t.Fatalf("outcome = %s (%v), want %s", outcome(err), err, tc.want)
			}
			if diff := cmp.Diff(before, r.stored(t, tc.request.CID), clustertest.Same()); err != nil && diff != "" {
				t.Errorf("the refused request has changed the pin (-before +after):\n%s", diff)
			}
			if calls := r.tracker.recorded(); err != nil && len(calls) > 0 {
				t.Errorf("the tracker got %q, want nothing", calls)
			}
		})
	}
}

func TestAdminCanAdopt(t *testing.T) {
	r := newRig(t)
	if _, err := r.Pin(t.Context(), Request{By: api.Caller{Admin: true}, CID: first, Adopt: true}); err != nil {
		t.Fatal(err)
	}
	if calls := r.tracker.recorded(); !slices.Equal(calls, []string{"adopt", "hold"}) {
		t.Errorf("the tracker got %q, want adopt and hold", calls)
	}
}

func TestTokenOfOneOwnerDoesNotRescue(t *testing.T) {
	r := newRig(t)
	for owner, want := range map[string]bool{"": true, "alice": false} {
		done, err := r.Pin(t.Context(), Request{By: api.Caller{Owner: owner}, CID: first, Owner: owner})
		if err != nil || done.Pin.Rescued != want {
			t.Errorf("owner %q: Rescued = %t (%v), want %t", owner, done.Pin.Rescued, err, want)
		}
	}
}

func TestNewVersionInheritsOptionsButNoFormerMembers(t *testing.T) {
	r := newRig(t)
	member := r.peer.Rig().IDs.ID(1)
	r.peer.WritePin(pinset.Pin{
		CID: first, Name: "site", Replication: pinset.Replication{Min: 2, Max: 3}, Include: []peer.ID{identitytest.Key(t, 99).ID(), member},
		Tags: []string{"eu"}, Priority: pinset.PriorityBulk, Metadata: map[string]string{"k": "v"}, ExpireAt: inHours(1),
	})
	old := r.stored(t, first)

	if _, err := r.Pin(t.Context(), Request{CID: second, From: first, Keep: KeepName, Options: setting(func(p *pinset.Pin) { p.Tags = nil })}); err != nil {
		t.Fatal(err)
	}

	got := r.stored(t, second)
	want := old
	want.Tags = nil
	want.Include = []peer.ID{member}
	if diff := cmp.Diff(want, got, sameOptions); diff != "" {
		t.Errorf("new pin (-want +got):\n%s", diff)
	}
	if got.ID() != old.ID() || got.Number != 1 {
		t.Errorf("the new pin is version %d of item %v, want version 1 of %v", got.Number, got.ID(), old.ID())
	}
	if want := allocation.PlacementKeyOf(old); got.PlacementKey != want {
		t.Errorf("placement key = %v, want %v", got.PlacementKey, want)
	}
	if diff := cmp.Diff(old, r.stored(t, first), clustertest.Same()); diff != "" {
		t.Errorf("the old pin has changed (-before +after):\n%s", diff)
	}
}

func TestReplacedPinStaysUntilTheNewOneHasItsCopies(t *testing.T) {
	for _, tc := range []struct {
		name            string
		status          pinset.Summary
		want            string
		stays, isHidden bool
	}{
		{name: "the wait fails", status: heldBy(fetches, fetches), want: timeout, stays: true},
		{name: "the new pin has only a sloppy quorum", status: heldBy(has, offline), want: ok, stays: true, isHidden: true},
		{name: "the new pin has all its copies", status: heldBy(has, has, has), want: ok},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t)
				r.peer.MustPin(pinset.Pin{CID: first})
				r.status.summaries = []pinset.Summary{tc.status}
				for _, holder := range r.peer.Rig().Peers[:tc.status.Copies] {
					holder.Tracker.Set(pinset.Local{CID: second, Status: pinset.StatusPinned})
				}

				_, err := r.Replace(t.Context(), Request{CID: second, From: first}, Goal{Quorum: Sloppy, Limit: time.Minute})
				if outcome(err) != tc.want {
					t.Errorf("outcome = %s (%v), want %s", outcome(err), err, tc.want)
				}
				if !r.stored(t, second).CID.Defined() {
					t.Error("the new CID is not pinned")
				}

				old := r.stored(t, first)
				if stays := old.CID.Defined(); stays != tc.stays {
					t.Errorf("the old pin stays = %t, want %t", stays, tc.stays)
				}
				if isHidden := old.ReplacedBy() != ""; isHidden != tc.isHidden {
					t.Errorf("the old pin is hidden = %t, want %t", isHidden, tc.isHidden)
				}
			})
		})
	}
}

func TestRemove(t *testing.T) {
	news := api.Caller{Name: "news", NamePrefix: "news/"}
	for _, tc := range []struct {
		name    string
		old     pinset.Pin
		by      api.Caller
		removal pinset.Removal
		want    string
	}{
		{name: "a name with the token's prefix", old: pinset.Pin{Name: "news/1"}, by: news, want: ok},
		{name: "a name without the token's prefix", old: pinset.Pin{Name: "other"}, by: news, want: forbidden},
		{name: "a direct pin with OnlyDirect", old: pinset.Pin{Mode: pinset.Direct}, removal: pinset.Removal{OnlyDirect: true}, want: ok},
		{name: "a recursive pin with OnlyDirect", removal: pinset.Removal{OnlyDirect: true}, want: conflict},
		{name: "an owner who has no pin", removal: pinset.Removal{Owner: "bob"}, want: notFound},
	} {
		t.Run(tc.name, func(t *testing.T) {
			r := newRig(t)
			tc.old.CID = first
			r.peer.MustPin(tc.old)

			tc.removal.CID = first
			_, _, err := r.Remove(t.Context(), tc.by, Shared, tc.removal)
			if outcome(err) != tc.want {
				t.Errorf("outcome = %s (%v), want %s", outcome(err), err, tc.want)
			}
			if stays := r.stored(t, first).CID.Defined(); stays != (err != nil) {
				t.Errorf("the pin stays = %t after the error %v", stays, err)
			}
		})
	}
}

func TestRevoke(t *testing.T) {
	for _, tc := range []struct {
		name      string
		k         cid.Cid
		wasDirect bool
		want      pinset.Pin
	}{
		{"a new pin is removed", first, false, pinset.Pin{}},
		{"a pin that was direct becomes direct again", first, true, pinset.Pin{Name: "film", Mode: pinset.Direct}},
		{"a pin that was removed meanwhile does not return", second, true, pinset.Pin{}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			r := newRig(t)
			r.peer.MustPin(pinset.Pin{CID: first, Name: "film"})

			memberstest.Must(t, 0, r.Revoke(t.Context(), tc.k, "", tc.wasDirect))
			if diff := cmp.Diff(tc.want, r.stored(t, tc.k), sameOptions); diff != "" {
				t.Errorf("stored pin (-want +got):\n%s", diff)
			}
		})
	}
}
