package api_test

import (
	"testing"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/pinset"
)

func TestWhichExportsArePublic(t *testing.T) {
	policy := func(public, isolated bool) []byte {
		p := identity.DefaultPolicy()
		p.Public = public
		p.Isolated = isolated
		encoded, err := p.Encode()
		if err != nil {
			t.Fatal(err)
		}
		return encoded
	}

	for name, row := range map[string]struct {
		policy    []byte
		published bool
		want      bool
	}{
		"a public cluster":                     {policy: policy(true, false), want: true},
		"a published list":                     {published: true, want: true},
		"a members-only cluster":               {policy: policy(false, false)},
		"an isolated cluster":                  {policy: policy(false, true)},
		"an export without a policy":           {},
		"a policy that cannot be read":         {policy: []byte("?"), published: true},
		"a private export that says published": {policy: policy(false, false), published: true},
	} {
		head := api.ExportHead{Export: pinset.Export{Records: map[string][]byte{identity.PolicyKey: row.policy}}, Published: row.published}
		if got := head.IsPublic(); got != row.want {
			t.Errorf("%s: public = %t, want %t", name, got, row.want)
		}
	}
}
