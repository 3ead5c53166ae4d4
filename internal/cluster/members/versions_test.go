package members_test

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/pinset"
)

func TestWhoShouldUpdate(t *testing.T) {
	for _, c := range []struct{ name, own, other, want string }{
		{"the same version", "1.0.0", "v1.0.0", ""},
		{"numbers are compared as numbers", "1.9.0", "1.10.0", "peer0 should update to pinfold 1.10.0"},
		{"a test version is newer", "1.0.0", "1.1.0-dev", ""},
		{"a test version is older", "1.1.0", "1.1.0-dev", "peer1 should update to pinfold 1.1.0"},
		{"a member from before the first release", "1.0.0", "", "peer1 should update to pinfold 1.0.0"},
		{"different commits", "1.0.0-dev", "1.0.0-dev+9bdfa5e8", ""},
		{"no releases", "test", "", ""},
		{"hostile text", "", "9.0.0+visit.example.org", ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := memberstest.NewWith(t, 2, identity.DefaultPolicy(), func(i int, rec *identity.Record) { rec.Version = []string{c.own, c.other}[i] })
			got := ""
			for _, f := range r.Peers[0].Members.Health() {
				if f.Code == "update" {
					got = f.Title
				}
			}
			if got != c.want {
				t.Errorf("%s: %q, want %q", c.name, got, c.want)
			}
		})
	}
}

func TestMemberBelowTheFeatureLevelIsNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := memberstest.NewWith(t, 3, identity.DefaultPolicy(), func(i int, rec *identity.Record) {
			if i == 2 {
				rec.Level = 1
				rec.State = identity.Draining
			}
		})

		memberstest.Value(r.Shared.Write(r.IDs.ID(0), pinset.Op{Key: identity.FormatKey, Value: memberstest.Value(identity.EncodeFormat(2))}))
		var titles []string
		for _, f := range r.Peers[0].Members.Health() {
			titles = append(titles, f.Title)
		}

		if !slices.Contains(titles, "pinfold is too old for this cluster on peer2") {
			t.Errorf("titles = %q, want one that says that pinfold is too old on peer2", titles)
		}

		alarm := healthtest.Raised(t, "member-too-old", r.Peers[0].Members.Health())
		r.Rewrite(2, func(rec *identity.Record) { rec.Level = 2 })
		alarm.Ended(r.Peers[0].Members.Health())
	})
}
