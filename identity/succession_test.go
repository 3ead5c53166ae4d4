package identity_test

import (
	"testing"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/identity/identitytest"
)

func TestStewardSignsAllOfItsSuccession(t *testing.T) {
	c := identitytest.New(t, 4)
	founder, alice, bob, mallory := c.ID(0), c.ID(1), c.ID(2), c.ID(3)
	signature := must1(identity.Succession{founder, alice, bob}.Sign(c.Founding, c.Keys[2])).Signature
	for name, tc := range map[string]struct {
		line identity.Succession
		want bool
	}{
		"the signed line":        {identity.Succession{founder, alice, bob}, true},
		"a false predecessor":    {identity.Succession{founder, mallory, bob}, false},
		"one predecessor more":   {identity.Succession{founder, alice, mallory, bob}, false},
		"one predecessor less":   {identity.Succession{founder, bob}, false},
		"another steward behind": {identity.Succession{founder, alice, bob, mallory}, false},
	} {
		if got := (identity.SignedSuccession{Succession: tc.line, Signature: signature}).IsValid(c.Founding); got != tc.want {
			t.Errorf("%s: valid is %v", name, got)
		}
	}
}
