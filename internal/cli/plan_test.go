package cli

import (
	"bytes"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/features/plan"
	"github.com/pinfold/pinfold/pinset"
)

func TestPrintPlan(t *testing.T) {
	o := plan.Plan{
		If: []string{"join:2TB@home3", "leave:alice"}, Pins: 1, Bytes: 5e9, Unsized: 3, Moved: pinset.Amount{Copies: 7, Bytes: 30e9},
		AtRisk: 2, Lost: 1, Loss: "alice has the only copy of 1 item: film", Short: plan.BeforeAfter{After: 1},
		Members: []plan.PlannedMember{
			{Name: "alice", Site: "home1", Lent: plan.BeforeAfter{Before: 1e12}, Before: pinset.Amount{Copies: 1, Bytes: 4e9}, Out: pinset.Amount{Copies: 1, Bytes: 4e9}, Note: "leaves"},
			{Name: "joiner 1", Site: "home3", Lent: plan.BeforeAfter{After: 2e12}, In: pinset.Amount{Copies: 7}, After: pinset.Amount{Copies: 7}, Note: "joins"},
		},
		Below:    []plan.ShortPin{{CID: "bafy", Short: 1, Reason: "1 of 2 members can take it"}},
		Usable:   []plan.Usable{{Copies: 2, Bytes: plan.BeforeAfter{Before: 1e12, After: 15e11}}},
		Warnings: []string{"nobody stands at home3"},
	}

	var out, errs bytes.Buffer
	printPlan(cli.NewContext(app(Streams{Out: &out, Err: &errs}), nil, nil), o)
	for _, want := range []string{
		"1 item, 5 GB (3 of unknown size)\n", "after join:2TB@home3, leave:alice:\n", "data to copy between members: 7 copies, 30 GB\n",
		"too few copies until then: 2 items\n", "LOST, because no other member confirms a copy: 1 item\n  alice has the only copy of 1 item: film\n", "too few copies afterwards: 0 items → 1 item\n",
		"    bafy\n      1 copy missing: 1 of 2 members can take it\n",
		"alice     1 TB → 0 B  4 GB → nothing                4 GB     leaves\n",
		"joiner 1  0 B → 2 TB  nothing → 7 copies  7 copies           joins\n",
		"capacity with 2 copies of each file: 1 TB → 1.5 TB\n",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("the plan lacks %q:\n%s", want, out.String())
		}
	}

	if !strings.Contains(errs.String(), "pinfold: warning: nobody stands at home3") {
		t.Errorf("standard error: %s", errs.String())
	}
}
