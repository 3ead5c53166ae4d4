package audit

import (
	"slices"
	"testing"
	"time"

	"github.com/pinfold/pinfold/identity/identitytest"
	"github.com/pinfold/pinfold/internal/cluster/status/copies"
)

func day(n int) time.Time { return time.Unix(1e9, 0).UTC().AddDate(0, 0, n) }

// chain returns n status reports that follow each other.
func chain(n int) []copies.Signed {
	var out []copies.Signed
	for i := range n {
		l := copies.Signed{StatusReport: &copies.StatusReport{Seq: uint64(i + 1), At: day(i)}, Raw: []byte{byte(i + 1)}}
		if i > 0 {
			before := copies.HashOf(out[i-1].Raw)
			l.PrevHash = before[:]
		}
		out = append(out, l)
	}
	return out
}

func TestFindContradictions(t *testing.T) {
	for name, tc := range map[string]struct {
		change func([]copies.Signed) []copies.Signed
		forks  []uint64
		want   uint64 // sequence number of the only contradiction, or 0
	}{
		"whole":               {nil, nil, 0},
		"a missing report":    {func(l []copies.Signed) []copies.Signed { return slices.Delete(l, 1, 2) }, nil, 0},
		"two with one number": {nil, []uint64{2}, 2},
		"another one before":  {func(l []copies.Signed) []copies.Signed { l[2].PrevHash = make([]byte, 32); return l }, nil, 3},
		"nothing before":      {func(l []copies.Signed) []copies.Signed { l[2].PrevHash = nil; return l }, nil, 0},
	} {
		links := chain(4)
		if tc.change != nil {
			links = tc.change(links)
		}
		got := FindContradictions(links, tc.forks)
		switch {
		case tc.want == 0 && len(got) > 0:
			t.Errorf("%s: contradictions = %+v, want none", name, got)
		case tc.want > 0 && len(got) != 1:
			t.Errorf("%s: contradictions = %+v, want one", name, got)
		case tc.want > 0 && got[0].Seq != tc.want:
			t.Errorf("%s: Seq = %d, want %d", name, got[0].Seq, tc.want)
		case tc.want > 0 && got[0].Detail == "":
			t.Errorf("%s: Detail is empty", name)
		}
	}
}

func TestJudgePin(t *testing.T) {
	const item = 7
	var many []uint64
	for i := range uint64(1000) {
		many = append(many, i<<40)
	}

	c := identitytest.New(t, 1)
	large := copies.StatusReport{Seq: 1, Except: copies.NewExceptions(many...)}
	raw, err := large.Seal(c.Keys[0], c.Founding.ID())
	if err != nil {
		t.Fatal(err)
	}
	withoutSet, err := copies.OpenStatusReport(c.Founding.ID(), raw)
	if err != nil {
		t.Fatal(err)
	}

	for name, tc := range map[string]struct {
		words string // one letter a day: h holds it, m misses it, r names an unknown set, - does not know it
		want  Verdict
	}{
		"never spoke":               {"", Verdict{}},
		"does not know it":          {"--", Verdict{}},
		"does not have it yet":      {"-mm", Verdict{Standing: Missing}},
		"holds it":                  {"-mhh", Verdict{Standing: Held, Promised: day(2)}},
		"lost it":                   {"hhmm", Verdict{Standing: Lost, Promised: day(0), Lost: day(2)}},
		"has it again":              {"hmh", Verdict{Standing: Held, Promised: day(0), Lost: day(1), Repaired: day(2)}},
		"lost it twice":             {"hmhm", Verdict{Standing: Lost, Promised: day(0), Lost: day(3), Repaired: day(2)}},
		"unknown set":               {"hr", Verdict{Standing: Missing, Promised: day(0)}},
		"names it after that":       {"hrm", Verdict{Standing: Lost, Promised: day(0), Lost: day(2)}},
		"unknown set after it":      {"hmr", Verdict{Standing: Lost, Promised: day(0), Lost: day(1)}},
		"speaks of another version": {"h-", Verdict{Standing: Held, Promised: day(0)}},
	} {
		var words []*copies.StatusReport
		for i, c := range tc.words {
			s := &copies.StatusReport{Seq: uint64(i + 1), At: day(i)}
			switch c {
			case 'm':
				s.Except = copies.NewExceptions(copies.Waiting.Entry(item))
			case 'r':
				s.Except = withoutSet.Except
			case '-':
				s.Items = 1 // marks it for knows
			}
			words = append(words, s)
		}

		got := JudgePin(words, item, func(s *copies.StatusReport) bool { return s.Items == 0 })
		if got != tc.want {
			t.Errorf("%s: %+v, want %+v", name, got, tc.want)
		}
	}
}

func TestSampleHasItsSize(t *testing.T) {
	drawn := sample{size: 3}
	for i := range 100 {
		drawn.add(reportedPin{row: i})
	}
	if len(drawn.chosen) != 3 {
		t.Error("the sample has the wrong size")
	}
}
