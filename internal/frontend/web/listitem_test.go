//go:build secondtier

package web_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/features/lists"
	"github.com/pinfold/pinfold/pinset"
)

func TestListIsAnItemThatOpensLikeAFolder(t *testing.T) {
	a := harbourStreet()
	list := &overview.ListItem{Name: "art", Created: time.Now(), Total: 10, Counts: map[pinset.State]int{pinset.StateSafe: 9, pinset.StateNotFound: 1}}
	a.items = append(a.items[:3], overview.Item{List: list, Answer: judge.Answer{State: pinset.StatePartlyFound, Size: gb, Copies: 3}})
	a.files = map[string]string{}
	for i := range 9 {
		name := fmt.Sprintf("Dunes %d/image", i)
		content := landscape(i)
		if i > 6 {
			name = fmt.Sprint("Dunes ", i)
			content = `{"name": "Dunes"}`
		}
		id := testCID(name).String()
		a.files[id] = content
		a.rows = append(a.rows, lists.Row{Address: id, CID: id, Name: name, State: pinset.StateSafe, Copies: 3, Online: 3, Readable: true})
	}

	b := open(t, a, "/", desktop)
	b.sees("1 item was partly found")
	b.picture("overview-with-list")
	b.press("Items")
	b.sees("10 addresses in a list")
	b.views("items-with-list")
	b.press("art")
	b.sees("Sunrise not found")
	b.await("document.querySelector('.tiles img').naturalWidth > 100")
	b.views("list")

	archive := eval[string](b, "fetch(document.querySelector('a[href*=download]').href).then(r => r.text())")
	for _, want := range []string{"art/Dunes 0_image.jpg", "art/Dunes 7.json", "art/report.csv", "MISSING FILES", "art/Sunrise"} {
		if !strings.Contains(archive, want) {
			t.Errorf("the ZIP archive lacks %q", want)
		}
	}

	b.press("Items")
	b.press("Select art")
	b.press("Remove")
	b.press("Remove for everyone")
	b.sees("Removed art")
	a.change(func() { a.traffic = []string{} })
	b.press("Undo")
	b.sees("can no longer be restored") // the fictional list has no pins
	b.expectError("422")
	if sent := a.sent(`POST /acts/plan.*restore.*"owner":"list:art"`); len(sent) != 1 {
		t.Errorf("the page has sent %q", sent)
	}
}
