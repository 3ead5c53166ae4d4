package cluster_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/identity/identitytest"
	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/text/cbor"
	"github.com/pinfold/pinfold/pinset"
)

func TestPinValidation(t *testing.T) {
	stranger := identitytest.Key(t, 99).ID()
	two := []peer.ID{identitytest.Key(t, 0).ID(), identitytest.Key(t, 1).ID()}
	for _, tc := range []struct {
		name string
		peer int
		pin  pinset.Pin
		kind pinset.Kind
		say  string // "" for a pin that is taken
	}{
		{"plain", 0, pinset.Pin{CID: memberstest.CID(1)}, 0, ""},
		{"named members", 0, pinset.Pin{CID: memberstest.CID(1), Include: nil}, 0, ""},
		{"no cid", 0, pinset.Pin{}, pinset.KindInvalid, "cid"},
		{"unsorted tags are put in order", 0, pinset.Pin{CID: memberstest.CID(1), Tags: []string{"b", "a", "b"}}, 0, ""},
		{"a bad tag", 0, pinset.Pin{CID: memberstest.CID(1), Tags: []string{"a b"}}, pinset.KindInvalid, "tag"},
		{"a long name", 0, pinset.Pin{CID: memberstest.CID(1), Name: strings.Repeat("n", 201)}, pinset.KindInvalid, "name"},
		{"a long owner", 0, pinset.Pin{CID: memberstest.CID(1), Owner: strings.Repeat("n", 65)}, pinset.KindInvalid, "owner"},
		{"minimum above maximum", 0, pinset.Pin{CID: memberstest.CID(1), Replication: pinset.Replication{Min: 3, Max: 2}}, pinset.KindInvalid, "minimum"},
		{"an IPNS name", 0, pinset.Pin{CID: peer.ToCid(stranger)}, pinset.KindInvalid, "IPNS name"},
		{"it names a peer that is not a member", 0, pinset.Pin{CID: memberstest.CID(1), Include: []peer.ID{stranger}}, pinset.KindInvalid, "not a member"},
		{"it names as many members as copies", 0, pinset.Pin{CID: memberstest.CID(1), Include: two, Replication: pinset.Replication{Min: 2, Max: 2}}, 0, ""},
		{"it names more members than copies", 0, pinset.Pin{CID: memberstest.CID(1), Include: two, Replication: pinset.Replication{Min: 1, Max: 1}}, pinset.KindInvalid, "it names 2 members"},
		{"it names members, and asks for copies everywhere", 0, pinset.Pin{CID: memberstest.CID(1), Include: two, Replication: pinset.Replication{Min: -1, Max: -1}}, 0, ""},
		{"more copies than members", 0, pinset.Pin{CID: memberstest.CID(1), Replication: pinset.Replication{Min: 50, Max: 50}}, 0, ""},
		{"a tag that nobody has", 0, pinset.Pin{CID: memberstest.CID(1), Tags: []string{"tape"}}, 0, ""},
		{"it has expired already", 0, pinset.Pin{CID: memberstest.CID(1), ExpireAt: time.Now().Add(-time.Hour)}, pinset.KindInvalid, "expired already"},
		{"expires later", 0, pinset.Pin{CID: memberstest.CID(1), ExpireAt: time.Now().Add(time.Hour)}, 0, ""},
		{"a gateway", 0, pinset.Pin{CID: memberstest.CID(1), Gateway: "https://gateway.example"}, 0, ""},
		{"a gateway without HTTPS", 0, pinset.Pin{CID: memberstest.CID(1), Gateway: "http://gateway.example"}, pinset.KindInvalid, "https://"},
		{"an origin", 0, pinset.Pin{CID: memberstest.CID(1), Origins: []string{"/ip4/203.0.113.7/tcp/4001/p2p/" + stranger.String()}}, 0, ""},
		{"an origin that is no address", 0, pinset.Pin{CID: memberstest.CID(1), Origins: []string{"example.org"}}, pinset.KindInvalid, "origin"},
		{"an origin without a peer", 0, pinset.Pin{CID: memberstest.CID(1), Origins: []string{"/ip4/203.0.113.7/tcp/4001"}}, pinset.KindInvalid, "origin"},
		{"by a keeper", 1, pinset.Pin{CID: memberstest.CID(1)}, pinset.KindForbidden, "keeper"},
		{"by a removed peer", 2, pinset.Pin{CID: memberstest.CID(1)}, pinset.KindForbidden, "removed"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			r := clustertest.New(t, 3)
			role := memberstest.Must(t, identity.RoleKeeper, nil)
			value, err := role.Encode()
			_, err2 := r.Shared.Write(r.IDs.ID(0), pinset.Op{Key: identity.RoleKey(r.IDs.ID(1)), Value: value})
			memberstest.Must(t, 0, errors.Join(err, err2, r.Peers[0].Rights.Departure.Remove(context.Background(), r.IDs.ID(2))))
			before := len(r.Shared.Commits)
			got, receipt, err := r.Peers[tc.peer].Pin(context.Background(), tc.pin)
			if tc.say == "" {
				switch {
				case err != nil:
					t.Fatal(err)
				case receipt.Author != r.IDs.ID(tc.peer):
					t.Fatalf("receipt.Author = %v, want %v", receipt.Author, r.IDs.ID(tc.peer))
				case receipt.Seq == 0:
					t.Fatal("receipt.Seq = 0, want more")
				case got.Created.IsZero():
					t.Fatal("Created is not set")
				}

				stored, err := r.Peers[tc.peer].PinOf(context.Background(), tc.pin.CID, tc.pin.Owner)
				if diff := cmp.Diff(got, stored, clustertest.Same()); diff != "" || err != nil {
					t.Fatalf("stored otherwise: %v %s", err, diff)
				}
				return
			}
			if pinset.KindOf(err) != tc.kind || !strings.Contains(err.Error(), tc.say) || len(r.Shared.Commits) != before {
				t.Fatalf("got %v (%v), want %q; %d commits", err, pinset.KindOf(err), tc.say, len(r.Shared.Commits)-before)
			}
		})
	}
}

func TestPinningAgainKeepsDateAndSize(t *testing.T) {
	r := clustertest.New(t, 2)
	p := pinset.Pin{CID: memberstest.CID(1), Name: "a", Size: 77}
	first := r.Peers[0].MustPin(p)
	second := r.Peers[1].MustPin(pinset.Pin{CID: memberstest.CID(1), Name: "a"})
	first.By = pinset.AddersOf(r.IDs.ID(0), r.IDs.ID(1))
	if diff := cmp.Diff(first, second, clustertest.Same()); diff != "" {
		t.Errorf("second pin (-want +got):\n%s", diff)
	}

	r.Peers[1].Clock = func() time.Time { return time.Now().Add(time.Hour) }
	changed := r.Peers[1].MustPin(pinset.Pin{CID: memberstest.CID(1), Name: "b"})
	if changed.Name != "b" || !changed.Created.Equal(first.Created) || changed.Size != 77 {
		t.Errorf("a new name: %+v; creation and measured size stay", changed)
	}
	if pins := memberstest.Value(r.Peers[0].State.PinsOf(t.Context(), memberstest.CID(1))); len(pins) != 1 {
		t.Errorf("%d pins", len(pins))
	}

	r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(1), Owner: "alice"})
	if pins := memberstest.Value(r.Peers[0].State.PinsOf(t.Context(), memberstest.CID(1))); len(pins) != 2 {
		t.Errorf("two owners: %d pins", len(pins))
	}
}

// A pin that names a former member can be changed, but no new pin can name it.
func TestPinMayNameFormerMemberAgain(t *testing.T) {
	r := clustertest.New(t, 3)
	p := r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(1), Include: []peer.ID{r.IDs.ID(2)}})
	r.Peers[0].Says()
	memberstest.Must(t, 0, r.Peers[0].Rights.Departure.Remove(t.Context(), r.IDs.ID(2)))
	p.Name = "new"
	got, _, err := r.Peers[0].Pin(t.Context(), p)
	if err != nil || got.Name != "new" || len(got.Include) != 1 {
		t.Fatalf("Name = %q, Include = %v, error %v; want new and one member", got.Name, got.Include, err)
	}
	_, _, err = r.Peers[0].Pin(t.Context(), pinset.Pin{CID: memberstest.CID(2), Include: p.Include})
	if pinset.KindOf(err) != pinset.KindInvalid {
		t.Errorf("a new pin: %v", err)
	}
}

// A newer version has written the pin.
func TestPinKeepsUnknownFields(t *testing.T) {
	r := clustertest.New(t, 1)
	value, err := cbor.Marshal(map[string]any{"name": "a", "zone": "attic"})
	memberstest.Must(t, 0, err)
	key := pinset.Key(memberstest.CID(1), "")
	memberstest.Value(r.Shared.Write(r.IDs.ID(0), pinset.Op{Key: key, Value: value}))
	r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(1), Name: "b"})
	var got map[string]any
	memberstest.Must(t, 0, cbor.Unmarshal(r.Shared.Rows[key].Value, &got))
	if got["zone"] != "attic" || got["name"] != "b" {
		t.Errorf("record = %v, want zone attic and name b", got)
	}
}

func TestUnpin(t *testing.T) {
	r := clustertest.New(t, 1)
	p := r.Peers[0]
	v0 := cid.NewCidV0(memberstest.CID(1).Hash())
	p.MustPin(pinset.Pin{CID: v0, Name: "a"})
	for _, tc := range []struct {
		name  string
		cid   cid.Cid
		owner string
		kind  pinset.Kind
		ok    bool
	}{
		{"another owner's", v0, "bob", pinset.KindNotFound, false},
		{"another cid", memberstest.CID(2), "", pinset.KindNotFound, false},
		{"nothing", cid.Undef, "", pinset.KindInvalid, false},
		{"by its other version", pinset.V1(v0), "", 0, true},
		{"again", v0, "", pinset.KindNotFound, false},
	} {
		got, receipt, err := p.Unpin(t.Context(), pinset.Removal{CID: tc.cid, Owner: tc.owner})
		switch {
		case (err == nil) != tc.ok:
			t.Errorf("%s: error = %v, want success: %t", tc.name, err, tc.ok)
		case !tc.ok && pinset.KindOf(err) != tc.kind:
			t.Errorf("%s: error = %v, want kind %v", tc.name, err, tc.kind)
		case tc.ok && got.Name != "a":
			t.Errorf("%s: Name = %q, want a", tc.name, got.Name)
		case tc.ok && receipt.Seq == 0:
			t.Errorf("%s: the receipt has no Seq", tc.name)
		}
	}
}

func TestUnpinNeedsWriter(t *testing.T) {
	r := clustertest.New(t, 2)
	r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(1)})
	r.GiveRole(1, identity.RoleKeeper)
	n := len(r.Shared.Commits)
	if _, _, err := r.Peers[1].Unpin(t.Context(), pinset.Removal{CID: memberstest.CID(1)}); pinset.KindOf(err) != pinset.KindForbidden || len(r.Shared.Commits) != n {
		t.Errorf("by a keeper: %v", err)
	}
}

func TestFailedCommitIsReturned(t *testing.T) {
	r := clustertest.New(t, 1)
	r.Shared.Fail = pinset.Errorf(pinset.KindUnavailable, "disk full")
	if _, _, err := r.Peers[0].Pin(t.Context(), pinset.Pin{CID: memberstest.CID(1)}); pinset.KindOf(err) != pinset.KindUnavailable {
		t.Errorf("error = %v, want KindUnavailable", err)
	}
}

// The holders of a pin are chosen when it is first pinned. They stay the same when it changes,
// and for other owners of the CID.
func TestSaltSpreadsPinsAndIsKept(t *testing.T) {
	r := clustertest.New(t, 5)
	ctx := context.Background()
	count := map[peer.ID]int{}
	salted := map[uint8]pinset.Pin{}
	for i := range 500 {
		p, _, err := r.Peers[0].Pin(ctx, pinset.Pin{CID: memberstest.CID(i), Replication: pinset.Replication{Min: 2, Max: 2}})
		memberstest.Must(t, 0, err)
		salted[p.Salt] = p
		for _, id := range r.Peers[0].Allocate(p) {
			count[id]++
		}
	}

	for id, n := range count {
		if n < 196 || n > 204 {
			t.Errorf("%s holds %d of 1,000 copies, want 200", id, n)
		}
	}

	old, ok := salted[1]
	if !ok {
		t.Fatal("all 500 pins have the same salt")
	}

	again, _, err := r.Peers[1].Pin(ctx, pinset.Pin{CID: old.CID, Name: "new", Replication: pinset.Replication{Min: 1, Max: 3}})
	memberstest.Must(t, 0, err)
	if again.Salt != old.Salt {
		t.Errorf("pinned again with another name: salt %d, was %d", again.Salt, old.Salt)
	}

	for i := 0; i < 50; i++ {
		p, _, err := r.Peers[1].Pin(ctx, pinset.Pin{CID: old.CID, Owner: strings.Repeat("x", i+1)})
		memberstest.Must(t, 0, err)
		if p.Salt != old.Salt {
			t.Fatalf("by another owner: salt %d, the first has %d", p.Salt, old.Salt)
		}
	}

	for i, salt := range []uint8{0, 7} {
		p, _, err := r.Peers[0].Pin(ctx, pinset.Pin{CID: memberstest.CID(1000 + i), Salt: salt, Created: time.Unix(1.7e9, 0)})
		memberstest.Must(t, 0, err)
		if p.Salt != salt {
			t.Errorf("a copy: salt %d, was %d", p.Salt, salt)
		}
	}
}

// Pins from an export keep their holders. Pins from another program get new ones.
func TestImportedPinsAreSpreadEvenly(t *testing.T) {
	r := clustertest.New(t, 5)
	for _, foreign := range []bool{false, true} {
		lines := func(yield func(pinset.ImportLine, error) bool) {
			for i := range 500 {
				p := pinset.Pin{CID: memberstest.CID(i), Name: "in", Created: time.Unix(1.7e9, 0), Replication: pinset.Replication{Min: 2, Max: 2}}
				if foreign {
					p.CID = memberstest.CID(10_000 + i)
				}
				if !yield(pinset.ImportLine{Line: uint64(i + 1), Pin: p, Foreign: foreign}, nil) {
					return
				}
			}
		}

		out, err := r.Peers[0].Import(t.Context(), lines, pinset.ImportOptions{})
		if err != nil || out.Added != 500 {
			t.Fatalf("Import = %+v, %v; want 500 added", out, err)
		}
		if out, err = r.Peers[0].Import(t.Context(), lines, pinset.ImportOptions{Replace: true}); err != nil || out.Same != 500 {
			t.Errorf("foreign %v: once more: %+v, %v", foreign, out, err)
		}
	}

	for i := range 500 {
		if p := memberstest.Value(r.Peers[0].PinOf(t.Context(), memberstest.CID(i), "")); p.Salt != 0 {
			t.Fatalf("salt %d, and it had none", p.Salt)
		}
	}

	count := map[peer.ID]int{}
	for i := range 500 {
		for _, id := range r.Peers[0].Allocate(memberstest.Value(r.Peers[0].PinOf(t.Context(), memberstest.CID(10_000+i), ""))) {
			count[id]++
		}
	}

	for id, n := range count {
		if n < 196 || n > 204 {
			t.Errorf("%s holds %d of 1,000 copies that came from elsewhere, want 200", id, n)
		}
	}
}

// During a split, one side removes a pin, and the other side pins it again without a
// change. The pin only survives if the other side writes it again.
func TestUnchangedPinIsWrittenAgain(t *testing.T) {
	r := clustertest.New(t, 1)
	pin := pinset.Pin{CID: memberstest.CID(1), Name: "photos"}
	key := r.Peers[0].MustPin(pin).Key()
	imported := func(tags ...string) error {
		lines := func(yield func(pinset.ImportLine, error) bool) {
			yield(pinset.ImportLine{Line: 1, Pin: pinset.Pin{CID: memberstest.CID(1), Name: "photos", Tags: tags}}, nil)
		}
		_, err := r.Peers[0].Import(t.Context(), lines, pinset.ImportOptions{})
		return err
	}

	for name, repeat := range map[string]func() error{
		"pin":                       func() error { _, _, err := r.Peers[0].Pin(t.Context(), pin); return err },
		"import":                    func() error { return imported() },
		"import with other options": func() error { return imported("other") },
	} {
		before := r.CommitsNow()
		if err := repeat(); err != nil {
			t.Fatalf("repeat %s: %v", name, err)
		}
		if n := r.CommitsNow(); n != before+1 || r.Shared.Commits[n-1][0].Key != key {
			t.Errorf("%s: the pin was not written again", name)
		}
		if p := memberstest.Value(r.Peers[0].PinOf(t.Context(), pin.CID, "")); len(p.Tags) > 0 {
			t.Errorf("%s: the pin has changed: %+v", name, p)
		}
	}
}

// An import can wait for its next line for a long time. It must not undo changes that are
// made in the meantime.
func TestImportKeepsConcurrentChanges(t *testing.T) {
	r := clustertest.New(t, 1)
	changed := r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(1), Name: "old"})
	lines := func(yield func(pinset.ImportLine, error) bool) {
		for i, p := range []pinset.Pin{changed, {CID: memberstest.CID(2), Name: "old"}} {
			if !yield(pinset.ImportLine{Line: uint64(i + 1), Pin: p}, nil) {
				return
			}
			r.Peers[0].MustPin(pinset.Pin{CID: p.CID, Name: "new"})
		}
	}

	out, err := r.Peers[0].Import(t.Context(), lines, pinset.ImportOptions{})
	if err != nil || out.Kept != 1 || out.Added != 1 {
		t.Errorf("%+v, %v; want 1 kept pin, and 1 added beside the other", out, err)
	}

	for i := 1; i <= 2; i++ {
		if p := memberstest.Value(r.Peers[0].PinOf(t.Context(), memberstest.CID(i), "")); p.Name != "new" {
			t.Errorf("pin %d has the name %q again", i, p.Name)
		}
	}
}

// Everything that was pinned within the last day can be removed. Of older pins, only 20
// can be removed without force.
func TestRecentPinsDoNotCountAsMassRemoval(t *testing.T) {
	const many = 50
	for _, tc := range []struct {
		name    string
		age     time.Duration
		batch   uint64
		removed int
	}{
		{"recent pins, one by one", time.Hour, 0, many},
		{"recent pins, together", time.Hour, many, many},
		{"old pins, one by one", 25 * time.Hour, 0, cluster.RemovalsAlways},
		{"old pins, together", 25 * time.Hour, many, 0},
	} {
		r := clustertest.New(t, 1)
		for n := range many {
			r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(n), Created: time.Now().Add(-tc.age)})
		}

		removed := 0
		for batch := tc.batch; removed < many; batch = 0 {
			if _, _, err := r.Peers[0].Unpin(t.Context(), pinset.Removal{CID: memberstest.CID(removed), Batch: batch}); err != nil {
				break
			}
			removed++
		}

		if removed != tc.removed {
			t.Errorf("%s: %d removed, want %d", tc.name, removed, tc.removed)
		}
	}
}

// Two changes of different options of one pin at the same time both take effect.
func TestConcurrentChangesOfOnePin(t *testing.T) {
	r := clustertest.New(t, 1)
	r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(1)})
	reading := make(chan struct{})
	var g sync.WaitGroup
	g.Go(func() {
		_, _, err := r.Peers[0].ChangePin(t.Context(), memberstest.CID(1), "", func(p pinset.Pin, _ bool) (pinset.Pin, error) {
			close(reading)
			time.Sleep(20 * time.Millisecond)
			p.Name = "name"
			return p, nil
		})
		if err != nil {
			t.Error(err)
		}
	})

	<-reading
	_, _, err := r.Peers[0].ChangePin(t.Context(), memberstest.CID(1), "", func(p pinset.Pin, _ bool) (pinset.Pin, error) {
		p.Priority = pinset.PriorityHigh
		return p, nil
	})
	g.Wait()
	p := memberstest.Value(r.Peers[0].PinOf(t.Context(), memberstest.CID(1), ""))
	if err != nil || p.Name != "name" || p.Priority != pinset.PriorityHigh {
		t.Errorf("the pin is %+v, %v", p, err)
	}
}

// A direct pin keeps only the root block, so it must not replace a recursive pin.
func TestRecursivePinCannotBecomeDirect(t *testing.T) {
	r := clustertest.New(t, 2)
	p := r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(1), Name: "mine"})
	direct := pinset.Pin{CID: memberstest.CID(1), Mode: pinset.Direct}
	if _, _, err := r.Peers[1].Pin(t.Context(), direct); pinset.KindOf(err) != pinset.KindConflict || pinset.HintOf(err) == "" {
		t.Errorf("pinning: %v", err)
	}

	got, err := r.Peers[1].Import(t.Context(), func(yield func(pinset.ImportLine, error) bool) {
		yield(pinset.ImportLine{Pin: direct}, nil)
	}, pinset.ImportOptions{Replace: true})
	if err != nil || got.Kept != 1 || got.Changed != 0 {
		t.Errorf("importing: %+v, %v", got, err)
	}
	if now := memberstest.Value(r.Peers[0].PinOf(t.Context(), memberstest.CID(1), "")); now.Mode != pinset.Recursive || now.Name != p.Name {
		t.Errorf("the pin is now %+v", now)
	}

	r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(2), Mode: pinset.Direct})
	r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(2)}) // the other way round is allowed
}

func TestIsolatedClusterRefusesGateways(t *testing.T) {
	policy := identity.DefaultPolicy()
	policy.Isolated = true
	p := clustertest.NewWith(t, 1, policy, nil).Peers[0]
	_, err := p.Import(t.Context(), func(func(pinset.ImportLine, error) bool) {}, pinset.ImportOptions{Gateway: "https://gateway.example"})
	if err == nil || !strings.Contains(err.Error(), "isolated") {
		t.Errorf("got %v, want a refusal", err)
	}
}
