package identity_test

import (
	"bytes"
	"path/filepath"
	"slices"
	"testing"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/text/cbor"
)

func TestCharterMustBeWellFormed(t *testing.T) {
	g := newCircle(t)
	low, high := min(g.ID(1), g.ID(2)), max(g.ID(1), g.ID(2))
	one, two := bytes.Repeat([]byte{1}, 32), bytes.Repeat([]byte{2}, 32)

	type fields map[string]any
	for _, tc := range []struct {
		name, key string
		value     fields
		valid     bool
	}{
		{"sorted lists", "/o/0", fields{"admins": []peer.ID{low, high}, "keep": [][]byte{one, two}, "next": low}, true},
		{"another spelling of the term", "/o/00", fields{}, false},
		{"unsorted admins", "/o/0", fields{"admins": []peer.ID{high, low}}, false},
		{"an admin twice", "/o/0", fields{"admins": []peer.ID{low, low}}, false},
		{"its author among the admins", "/o/0", fields{"admins": []peer.ID{g.ID(theSteward)}}, false},
		{"unsorted entries", "/o/0", fields{"keep": [][]byte{two, one}}, false},
		{"an entry twice", "/o/0", fields{"keep": [][]byte{one, one}}, false},
		{"a short ID", "/o/0", fields{"keep": [][]byte{one[1:]}}, false},
		{"a next steward who is no admin", "/o/0", fields{"next": low}, false},
		{"a signature in the first term", "/o/0", fields{"sig": one}, false},
	} {
		err := g.a.Check(g.ID(theSteward), []identity.Element{{Key: tc.key, Value: must1(cbor.Marshal(tc.value))}})
		if (err == nil) != tc.valid {
			t.Errorf("%s: error = %v, want valid = %t", tc.name, err, tc.valid)
		}
	}
}

// handingOver returns the circle in a later term of theSteward, who has named theAdmin as the next.
func (g *ground) handingOver(term int) *ground {
	line := must1(slices.Repeat(identity.Succession{g.ID(theSteward)}, term+1).Sign(g.Founding, g.Keys[theSteward]))
	return g.after(writes(theSteward, must1(g.a.NewCharter(line, g.a.AllAdmins(), g.ID(theAdmin)))))
}

func TestPeerObeysOnlyAHandoverOrItsUser(t *testing.T) {
	g := newCircle(t)
	heir, claimant := g.ID(theAdmin), g.ID(theWriter)
	for _, tc := range []struct {
		name     string
		term     int
		accepted identity.Succession // after the current steward
		author   peer.ID             // of the next term's charter
		want     bool
	}{
		{"a handover", 0, nil, heir, true},
		{"a claim", 0, nil, claimant, false},
		{"an accepted claim", 0, identity.Succession{claimant}, claimant, true},
		{"a handover after an accepted claim", 0, identity.Succession{claimant}, heir, false},
		{"a handover to term 128", 127, nil, heir, true},
		{"a handover to term 129", 128, nil, heir, false},
	} {
		a := g.handingOver(tc.term).a
		if got := a.Obeys(slices.Concat(a.Succession(), tc.accepted), a.Succession().Then(tc.author)); got != tc.want {
			t.Errorf("%s: Obeys = %t, want %t", tc.name, got, tc.want)
		}
	}
}

func TestSuccessionHasAtMost256Stewards(t *testing.T) {
	for stewards, valid := range map[int]bool{256: true, 257: false} {
		g := newCircle(t).handingOver(stewards - 2)
		line := g.a.Succession().Then(g.ID(theAdmin))
		if err := line.Validate(); (err == nil) != valid {
			t.Errorf("line of %d: error = %v, want valid = %t", stewards, err, valid)
		}
		if err := g.a.Check(g.ID(theAdmin), []identity.Element{g.charterOf(line, theAdmin)}); (err == nil) != valid {
			t.Errorf("charter of steward %d: error = %v, want valid = %t", stewards, err, valid)
		}
	}
}

func TestEachStewardInASuccessionMustHaveAKey(t *testing.T) {
	if (identity.Succession{newCircle(t).ID(theSteward), "nobody"}).Validate() == nil {
		t.Error("a line with an invalid peer ID is valid")
	}
}

func TestAcceptedSuccessionSurvivesARestart(t *testing.T) {
	g := newCircle(t)
	path := filepath.Join(t.TempDir(), "stewards")
	want := g.a.Succession().Then(g.ID(theAdmin))
	stewards := must1(identity.LoadStewards(path, g.Founding))
	if err := stewards.Accept(want); err != nil {
		t.Fatal(err)
	}
	if got := must1(identity.LoadStewards(path, g.Founding)).Succession(); !slices.Equal(got, want) {
		t.Errorf("line = %v, want %v", got, want)
	}
}
