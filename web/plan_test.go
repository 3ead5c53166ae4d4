package web_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/features/plan"
	"github.com/pinfold/pinfold/pinset"
)

// plan predicts what happens if a member leaves or joins. All other members share its data.
func (a *archive) plan(r *http.Request) plan.Plan {
	verb, rest, _ := strings.Cut(r.URL.Query().Get("if"), ":")
	p := plan.Plan{Bytes: 2400 * gb, Usable: []plan.Usable{{Copies: 3, Bytes: plan.BeforeAfter{Before: 2700 * gb, After: 3100 * gb}}}}
	var moved, lent uint64
	for _, m := range a.members {
		lent += m.Lent
		if m.ID.String() == rest {
			moved, lent, p.AtRisk = m.Used, lent-m.Lent, 537
		}
	}

	for _, m := range a.members {
		row := plan.PlannedMember{Peer: m.ID, Name: m.Name, Before: pinset.Amount{Bytes: m.Used}, Lent: plan.BeforeAfter{Before: m.Lent, After: m.Lent}}
		if m.ID.String() == rest {
			row.Note, row.Lent.After = "leaves", 0
		} else {
			row.In.Bytes = uint64(float64(moved) / float64(lent) * float64(m.Lent))
			row.After.Bytes = m.Used + row.In.Bytes
		}
		p.Moved.Bytes += row.In.Bytes
		p.Members = append(p.Members, row)
	}

	if verb == "join" {
		give, _ := pinset.ParseSize(rest)
		p.Moved.Bytes = give / 2
		p.Members = append(p.Members, plan.PlannedMember{Name: "joiner 1", Note: "joins", Lent: plan.BeforeAfter{After: give}, In: p.Moved, After: p.Moved})
	}
	return p
}

func TestPlan(t *testing.T) {
	b := open(t, harbourStreet(), "/web/plan", desktop)
	b.sees("The members would need 1.12 TB more disk space")
	b.sees("bilal-nas 2 TB Leaves")
	b.views("plan")
}

func TestAskPlan(t *testing.T) {
	b := open(t, harbourStreet(), "/web/plan", desktop)
	b.choose("select[name=who]", "Oma")
	b.sees("537 items would get a new copy")
	b.choose("select[name=does]", "hands")
	b.await("location.search.includes('does=drain')")
	b.choose("select[name=who]", "so")
	b.sees("All items would stay safe")
	b.sees("New member – 1 TB")
	b.enter("input[name=size]", "4")
	b.sees("New member – 2 TB")
	b.choose("select[name=who]", "each")
	b.sees("has copies")
	b.enter("input[name=copies]", "4")
	b.sees("There are too few members for 4 copies")
}

func TestPlanOfAnArchiveThatIsNotSafe(t *testing.T) {
	a := harbourStreet()
	a.goOffline("attic", time.Now().Add(-50*time.Hour))
	b := open(t, a, "/web/plan?who=new", desktop)
	b.sees("Nothing would get worse")
	b.sees("need another copy now")
	b.picture("plan-not-safe")
}
