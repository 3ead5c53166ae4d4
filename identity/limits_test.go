package identity_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/identity/identitytest"
	"github.com/pinfold/pinfold/internal/text/cbor"
)

// Members whose limits differ by one accept different blocks, and never agree again. So these tests
// try the last valid value of each field, and the first invalid one. They encode the values as a
// hostile member would, without the checks of the sender.

type limit struct {
	field          string
	valid, invalid any
}

// checkLimits sets each field in an encoded map to its two values, and passes the result to check.
func checkLimits(t *testing.T, encoded []byte, check func([]byte) error, limits []limit) {
	t.Helper()
	for _, l := range limits {
		var fields map[string]any
		if err := cbor.Unmarshal(encoded, &fields); err != nil {
			t.Fatal(err)
		}

		fields[l.field] = l.valid
		if err := check(must1(cbor.Marshal(fields))); err != nil {
			t.Errorf("%s = %v is refused: %v", l.field, l.valid, err)
		}
		fields[l.field] = l.invalid
		if check(must1(cbor.Marshal(fields))) == nil {
			t.Errorf("%s = %v is accepted, want an error", l.field, l.invalid)
		}
	}
}

// checkValue returns a function that checks a value which theSteward writes.
func (g *ground) checkValue(key string) func([]byte) error {
	return func(value []byte) error {
		return g.a.Check(g.ID(theSteward), []identity.Element{{Key: key, Value: value}})
	}
}

func letters(n int) string { return strings.Repeat("a", n) }

func TestLimitsOfAPolicy(t *testing.T) {
	const century = int64(100 * 365 * 24 * 3600)
	checkLimits(t, must1(identity.DefaultPolicy().Encode()), newCircle(t).checkValue(identity.PolicyKey), []limit{
		{"min", 1, 0},
		{"max", 2, 1},
		{"max", 65536, 65537},
		{"fill", 1, 0},
		{"fill", 36500, 36501},
		{"mass", 100, 101},
		{"grace", 0, -1},
		{"grace", century, century + 1},
		{"trash", century, century + 1},
	})
}

func TestLimitsOfAnInvite(t *testing.T) {
	g := newCircle(t)
	e := must1(identity.Terms{}.Element(g.invite().Key.ID()))
	year10000 := time.Date(10000, 1, 1, 0, 0, 0, 0, time.UTC).Unix()
	checkLimits(t, e.Value, g.checkValue(e.Key), []limit{
		{"role", "writer", "admin"},
		{"note", letters(200), letters(201)},
		{"note", "a b", "a\nb"},
		{"expire", year10000 - 1, year10000},
	})
}

func TestLimitsOfARendezvousChange(t *testing.T) {
	g := newCircle(t)
	e := must1(g.a.RendezvousChange(identity.RendezvousKey{1}))
	checkLimits(t, e.Value, g.checkValue(e.Key), []limit{
		{"hash", make([]byte, 32), make([]byte, 31)},
		{"evicted", make([]byte, 32), make([]byte, 31)},
	})
}

func TestLimitsOfAMemberRecord(t *testing.T) {
	c := identitytest.New(t, 1)
	open := func(payload []byte) error {
		_, err := identity.OpenRecord(c.Founding.ID(), must1(identity.Seal(c.Keys[0], "member", c.Founding.ID(), payload)))
		return err
	}
	var tags []string
	for i := range 33 {
		tags = append(tags, fmt.Sprintf("%02d", i))
	}

	checkLimits(t, must1(cbor.Marshal(c.Record(0))), open, []limit{
		{"inc", uint64(identity.LastIncarnation - 1), uint64(identity.LastIncarnation)},
		{"name", letters(64), letters(65)},
		{"region", letters(64), letters(65)},
		{"tags", tags[:32], tags},
		{"ipfsproof", make([]byte, 256), make([]byte, 257)},
	})
}

func TestMembersExchangeAtMost256RendezvousKeys(t *testing.T) {
	g := newCircle(t)
	newest := identity.RendezvousKey{1}
	g.add(theSteward, must1(g.a.RendezvousChange(newest)))
	raw := identity.NewRendezvousKeys(g.RendezvousKey, append(make([]identity.RendezvousKey, 255), newest)...).Export(g.a)

	got, err := identity.ImportRendezvousKeys(raw)
	if err != nil || len(got) != 256 {
		t.Fatalf("imported %d of 257 keys, %v, want 256", len(got), err)
	}
	if got[0] != g.RendezvousKey || got[255] != newest {
		t.Error("the first or the newest key is missing")
	}
	for _, invalid := range [][][]byte{nil, append(raw, raw[0])} {
		if _, err := identity.ImportRendezvousKeys(invalid); err == nil {
			t.Errorf("imported %d keys, want an error", len(invalid))
		}
	}
}
