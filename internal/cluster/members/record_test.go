package members_test

import (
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
)

// noSettings is a peer whose configuration says nothing about its record.
type noSettings struct{}

func (noSettings) WithSettings(have identity.Record) identity.Record { return have }
func (noSettings) Joining() bool                                     { return false }
func (noSettings) Replaces() peer.ID                                 { return "" }
func (noSettings) Joined() error                                     { return nil }

func TestMemberReturnsWithItsLastRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		other := identitytest.Key(t, 99).ID()
		r := memberstest.NewWith(t, 5, identity.DefaultPolicy(), func(i int, rec *identity.Record) {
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
