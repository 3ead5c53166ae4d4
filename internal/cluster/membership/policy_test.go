package membership_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/pinset"
)

func TestComparePolicy(t *testing.T) {
	usual := identity.DefaultPolicy()
	public, isolated, everywhere := usual, usual, usual
	public.Public = true
	isolated.Isolated = true
	everywhere.Min, everywhere.Max = -1, -1
	differs := func(key, exported, here string) []pinset.PolicyDifference {
		return []pinset.PolicyDifference{{Key: key, Exported: exported, Here: here}}
	}

	for _, tc := range []struct {
		name           string
		exported, here identity.Policy
		want           *pinset.ImportedPolicy
	}{
		{"the same", isolated, isolated, nil},
		{"more copies", everywhere, usual, &pinset.ImportedPolicy{Differences: differs("replication", "all", "2..3"), Restore: []string{"replication=all"}}},
		{"public is never suggested", public, usual, &pinset.ImportedPolicy{Differences: differs("public", "true", "false")}},
		{"private is suggested", usual, public, &pinset.ImportedPolicy{Differences: differs("public", "false", "true"), Restore: []string{"public=false"}}},
		{"only the source was isolated", isolated, usual, &pinset.ImportedPolicy{Differences: differs("isolated", "true", "false"), LosesIsolation: true}},
		{"only this cluster is isolated", usual, isolated, &pinset.ImportedPolicy{Differences: differs("isolated", "false", "true")}},
	} {
		encoded, err := tc.exported.Encode()
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(tc.want, membership.ComparePolicy(encoded, tc.here)); diff != "" {
			t.Errorf("%s (-want +got)\n%s", tc.name, diff)
		}
	}

	if got := membership.ComparePolicy([]byte("?"), usual); got == nil || got.Error == "" {
		t.Errorf("a policy that cannot be read: %+v, want an error", got)
	}
}
