package membership

import (
	"testing"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/identity/identitytest"
)

// A status report from before a change of the members counts only if it was made with the
// current policy.
func TestEarlierViewsHaveTheCurrentPolicy(t *testing.T) {
	c := identitytest.New(t, 3)
	a := c.Authority(2)
	v := NewViews(c.ID(0), func() *identity.Authority { return a })
	first := v.View().Digest()
	a = a.With(c.Entry(2))
	v.View()
	if v.ByDigest(first) == nil {
		t.Error("the members before the change are unknown")
	}

	p := a.Policy()
	p.Min, p.Max = 1, 1
	value, err := p.Encode()
	if err != nil {
		t.Fatal(err)
	}

	a = a.With(identity.Entry{Author: c.ID(0), Priority: 9, Key: identity.PolicyKey, Value: value})
	if v.ByDigest(first) != nil {
		t.Error("there is still an allocation with the earlier policy")
	}
}
