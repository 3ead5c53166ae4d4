package identity_test

import (
	"testing"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/identity/identitytest"
)

func TestStewardSignsAllOfItsLine(t *testing.T) {
	c := identitytest.New(t, 4)
	founder, alice, bob, mallory := c.ID(0), c.ID(1), c.ID(2), c.ID(3)
	signature := must1(identity.Line{founder, alice, bob}.Sign(c.Founding, c.Keys[2])).Signature
	for name, tc := range map[string]struct {
		line identity.Line
		want bool
	}{
		"the signed line":        {identity.Line{founder, alice, bob}, true},
		"a false predecessor":    {identity.Line{founder, mallory, bob}, false},
		"one predecessor more":   {identity.Line{founder, alice, mallory, bob}, false},
		"one predecessor less":   {identity.Line{founder, bob}, false},
		"another steward behind": {identity.Line{founder, alice, bob, mallory}, false},
	} {
		if got := (identity.SignedLine{Line: tc.line, Signature: signature}).IsValid(c.Founding); got != tc.want {
			t.Errorf("%s: valid is %v", name, got)
		}
	}
}
