//go:build secondtier

package web_test

import (
	"testing"
	"time"
)

func TestAskPlan(t *testing.T) {
	b := open(t, harbourStreet(), "/web/members", desktop)
	b.press("Plan")
	b.await("document.readyState === 'complete' && document.querySelector('nav [aria-current=true]')?.innerText === 'Members'")
	b.choose("select[name=who]", "Oma")
	b.sees("537 items would get a new copy")
	b.choose("select[name=does]", "drains")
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
	b.sees("are short of copies now")
	b.picture("plan-not-safe")
}

func TestPlan(t *testing.T) {
	b := open(t, harbourStreet(), "/web/plan", desktop)
	b.sees("The members would need 1.12 TB more disk space")
	b.sees("bilal-nas 2 TB Leaves")
	b.views("plan")
}
