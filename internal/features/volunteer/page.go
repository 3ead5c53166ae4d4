package volunteer

import (
	"bytes"
	"cmp"
	"context"
	_ "embed"
	"fmt"
	"html/template"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/pinfold/pinfold/internal/features/publish/exportdag"
	"github.com/pinfold/pinfold/pinset"
)

// maxPageBars keeps the page within one block.
const maxPageBars = 50

//go:embed page.html
var pageHTML string

// publicPage is the data of the page that asks for volunteers. An admin signs that, so it contains no
// text of a stranger.
type publicPage struct {
	Archive   string
	Address   string // the public name
	Bootstrap string // living nodes of the public network, separated by commas
	At        time.Time

	Sums     pinset.VolunteerSums
	Bars     []collectionBar // the least covered first
	MoreBars int
}

// collectionBar contains the sums of one collection.
type collectionBar struct {
	Collection string // "" for the items that are in none
	pinset.VolunteerSums
}

// Summarise adds up the reported copies of a list that is about to be published under an address.
// It also returns the list's page.
func (r *Registry) Summarise(ctx context.Context, archive, address string, contents exportdag.Contents) (pinset.VolunteerSums, []byte, error) {
	page := publicPage{Archive: archive, Address: address, Bootstrap: r.bootstrap(), At: time.Now().UTC()}
	page.Sums.Unreachable = len(r.cfg.Host.Contact()) == 0

	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.load(ctx); err != nil {
		return page.Sums, nil, err
	}
	page.addUnits(r.tally, contents)
	page.Sums.Count = uint64(len(r.tally.volunteers))

	var out bytes.Buffer
	t, err := template.New("").Funcs(template.FuncMap{"size": pinset.FormatSize, "percent": percentOf, "describe": describeUnbroken}).Parse(pageHTML)
	if err == nil {
		err = t.Execute(&out, page)
	}
	if err != nil {
		return page.Sums, nil, fmt.Errorf("write the page for volunteers: %w", err)
	}
	return page.Sums, out.Bytes(), nil
}

// plainWord matches the arguments that mean nothing to a shell.
var plainWord = regexp.MustCompile(`^[\w/.:-]+$`)

func (r *Registry) bootstrap() string {
	var nodes []string
	for _, a := range r.cfg.Host.InviteNodes(nil) {
		if plainWord.MatchString(a.String()) {
			nodes = append(nodes, a.String())
		}
	}
	return strings.Join(nodes, ",")
}

func (p *publicPage) addUnits(t *tally, contents exportdag.Contents) {
	bars := map[string]collectionBar{}
	for row, u := range contents.Units {
		copies := t.copiesOf(u.PlacementKey)
		addUnit(&p.Sums, u.Size, copies)

		var counted []string
		for _, e := range contents.Entries[row] {
			if slices.Contains(counted, e.Collection) {
				continue
			}
			counted = append(counted, e.Collection)

			bar := bars[e.Collection]
			bar.Collection = e.Collection
			addUnit(&bar.VolunteerSums, u.Size, copies)
			bars[e.Collection] = bar
		}
	}

	maps.DeleteFunc(bars, func(_ string, b collectionBar) bool { return b.Bytes == 0 })
	all := slices.SortedFunc(maps.Values(bars), func(a, b collectionBar) int {
		return cmp.Or(cmp.Compare(percentOf(a.Once, a.Bytes), percentOf(b.Once, b.Bytes)), cmp.Compare(a.Collection, b.Collection))
	})
	p.Bars = all[:min(len(all), maxPageBars)]
	p.MoreBars = len(all) - len(p.Bars)
}

func addUnit(s *pinset.VolunteerSums, size uint64, copies int) {
	s.Bytes += size
	if copies >= 1 {
		s.Once += size
	}
	if copies >= 2 {
		s.Twice += size
	}
}

// Example returns the least covered collection that can be typed without quotes, or "".
func (p publicPage) Example() string {
	for _, b := range p.Bars {
		if plainWord.MatchString(b.Collection) {
			return b.Collection
		}
	}
	return ""
}

// DescribeSums returns the sums as a sentence without its full stop.
func DescribeSums(s pinset.VolunteerSums) string {
	who := fmt.Sprintf("%d volunteers report", s.Count)
	if s.Count == 1 {
		who = "1 volunteer reports"
	}
	return fmt.Sprintf("%s copies of %d %% (%s of %s), and two copies of %d %%",
		who, percentOf(s.Once, s.Bytes), pinset.FormatSize(s.Once), pinset.FormatSize(s.Bytes), percentOf(s.Twice, s.Bytes))
}

// percentOf rounds down, so that 100 means everything.
func percentOf(part, whole uint64) int {
	switch {
	case whole == 0:
		return 0
	case part >= whole:
		return 100
	}
	return min(99, int(100*float64(part)/float64(whole)))
}

// numberAndUnit matches a space at which a line should not end.
var numberAndUnit = regexp.MustCompile(`(\d) `)

func describeUnbroken(s pinset.VolunteerSums) string {
	return numberAndUnit.ReplaceAllString(DescribeSums(s), "$1\u00a0")
}
