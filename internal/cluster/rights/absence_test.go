package rights_test

import (
	"context"
	"log/slog"
	"reflect"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/identity/identitytest"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/pinset"
)

const long = 73 * time.Hour // the policy says 72

// Two members attest without knowing of each other. Their votes are enough.
func TestConcurrentAttestationsEvictToo(t *testing.T) {
	r := newRig(t, 3)
	gone := r.IDs.ID(2)
	r.Split(2)
	value, err := identity.CauseAbsent.Encode()
	memberstest.Must(t, value, err)
	for i := range 2 {
		_, err := r.Shared.Write(r.IDs.ID(i), pinset.Op{Key: identity.RemovalKey(gone, 0, r.IDs.ID(i)), Value: value})
		memberstest.Must(t, 0, err)
	}
	if r.Shared.Current.IsMember(gone) {
		t.Error("a majority attested its absence, and it is still a member")
	}
}

func TestMinorityCannotEvict(t *testing.T) {
	r := newRig(t, 5)
	r.Split(0, 1) // with the founder
	view := r.Peers[0].View()
	for range 5 {
		r.Attest(long, 0, 1)
	}

	if n := len(r.Shared.Current.Members()); n != 5 {
		t.Errorf("%d members are left", n)
	}
	if r.Peers[0].View() != view {
		t.Error("a network partition moves items")
	}
	if err := r.Peers[1].Departure.Remove(context.Background(), r.IDs.ID(4)); pinset.KindOf(err) != pinset.KindForbidden || pinset.HintOf(err) == "" {
		t.Errorf("a single member evicts: %v", err)
	}
}

func TestIsolatedPeerAttestsNobody(t *testing.T) {
	r := newRig(t, 3)
	r.Split(2)
	r.Attest(long, 2)
	for i := range 2 {
		if have, _, _ := r.Shared.Current.AbsenceVotes(r.IDs.ID(i), r.IDs.ID(2)); have != 0 {
			t.Errorf("the isolated peer attests that member %d is absent", i)
		}
	}
}

func TestPolicyCanForbidEvictions(t *testing.T) {
	r := newRig(t, 3)
	memberstest.Must(t, 0, r.Peers[0].Roles.SetPolicy(context.Background(), map[string]string{"absent": "0s"}))
	r.Split(2)
	r.Attest(long, 0, 1, 0, 1)
	if !r.Shared.Current.IsMember(r.IDs.ID(2)) {
		t.Error("evicted against the policy")
	}
}

// noSettings is a peer whose configuration says nothing about its record.
type noSettings struct{}

func (noSettings) WithSettings(have identity.Record) identity.Record { return have }
func (noSettings) Joining() bool                                     { return false }
func (noSettings) Replaces() peer.ID                                 { return "" }
func (noSettings) Joined() error                                     { return nil }

// A member that returns from a removal for absence would otherwise lose its mirrors and its drain.
func TestMemberReturnsWithItsLastRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		other := identitytest.Key(t, 99).ID()
		r := newRigWith(t, 5, identity.DefaultPolicy(), func(i int, rec *identity.Record) {
			if i == 4 {
				rec.InPerDay = 1
				rec.Region = "eu"
				rec.Household = "home"
				rec.Tags = []string{"ssd"}
				rec.Mirrors = []string{"*"}
				rec.State = identity.Draining
				rec.Replaces = other
				rec.OpenNode = true
				rec.Version = "1.0.0"
				*rec = rec.WithShareKeys()
			}
		})
		id := r.IDs.ID(4)
		p := r.Peers[4]
		before, _ := r.Shared.Current.Member(id)

		r.Attest(0, 0)
		r.Split(4)
		r.Attest(72*time.Hour, 0, 1, 2, 3)
		if r.Shared.Current.IsMember(id) {
			t.Fatal("the member was not removed")
		}

		record := members.NewRecord(members.RecordConfig{Key: r.IDs.Keys[4], State: p.State, Node: p.Node, Peer: noSettings{}, Log: slog.New(slog.DiscardHandler)})
		memberstest.Must(t, 0, record.Sync(t.Context(), nil))
		after, _ := r.Shared.Current.Member(id)

		madeAnew := []string{"Seq", "Incarnation", "IPFSPeer", "IPFSProof"}
		for f, want := range reflect.ValueOf(before).Fields() {
			if !f.IsExported() || slices.Contains(madeAnew, f.Name) {
				continue
			}
			if got := reflect.ValueOf(after).FieldByIndex(f.Index); want.IsZero() || !reflect.DeepEqual(got.Interface(), want.Interface()) {
				t.Errorf("%s is %v, want %v; if that is zero, give it a value above", f.Name, got, want)
			}
		}
	})
}
