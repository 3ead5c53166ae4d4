package cli

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"golang.org/x/term"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/pinset"
)

// maxSortedPins limits the memory that `pin ls` needs, and the wait for its first line.
const maxSortedPins = 100_000

// nameColumn leaves enough space for the size and a CIDv0 in a line of the usual width.
const nameColumn = 22

// pinTable prints the lines of `pin ls`.
type pinTable struct {
	out, notes   io.Writer
	sorts        bool                  // whether rows wait until flush, which sorts them by name
	wide         *wideColumns          // nil without --wide
	columns      int                   // width of the terminal, or 0 to print one line for each pin
	isInConflict func(pinset.Pin) bool // can be nil
	unsafe       unsafeItems
	rows         []pinRow
	lists        map[string]bool // names of the lists that addItem has shown
}

// wideColumns lays out the table with all its columns.
type wideColumns struct {
	names     func(peer.ID) string
	hasHeader bool // whether the header was printed
}

func (*wideColumns) line(name, size, copies, mode, holders, state, address string) string {
	return fmt.Sprintf("%-30s  %10s  %-7s  %-9s  %-20s  %-15s  %s\n", name, size, copies, mode, holders, state, address)
}

// holders returns the members that are assigned to a pin.
func (w *wideColumns) holders(p api.Pin) string {
	var names []string
	for _, id := range p.Allocations {
		names = append(names, oneLine(w.names(id)))
	}
	slices.Sort(names)
	return cmp.Or(strings.Join(names, ","), "-")
}

type pinRow struct{ name, text string }

func (t *pinTable) add(p api.Pin) error {
	return t.addRow(pinRow{p.Name, t.format(p)})
}

// addItem is like add, but all pins of a list share one line, because a list is one item.
func (t *pinTable) addItem(p api.Pin) error {
	name, isInList := pinset.PurposeList.NameOf(p.Owner)
	switch {
	case !isInList:
		return t.add(p)
	case t.lists[name]:
		return nil
	case t.lists == nil:
		t.lists = map[string]bool{}
	}

	t.lists[name] = true
	if t.wide != nil {
		return t.addRow(pinRow{name, t.wide.line(oneLine(name), "-", "-", "-", "-", strings.TrimSpace(t.unsafe.mark(p.Owner)), "a list of addresses")})
	}
	return t.addRow(pinRow{name, fmt.Sprintf("%-*s  %8s%s  a list of addresses\n", nameColumn, oneLine(name), "-", t.unsafe.mark(p.Owner))})
}

func (t *pinTable) addRow(row pinRow) error {
	t.rows = append(t.rows, row)
	if t.sorts && len(t.rows) > maxSortedPins {
		t.sorts = false
		fmt.Fprintln(t.notes, "this list is not sorted, because it is very long. To sort it anyway, add --sort name")
	}
	if t.sorts {
		return nil
	}
	return t.flush()
}

func (t *pinTable) flush() error {
	if t.sorts {
		slices.SortStableFunc(t.rows, func(a, b pinRow) int { return strings.Compare(a.name, b.name) })
	}
	if t.wide != nil && !t.wide.hasHeader && len(t.rows) > 0 {
		t.wide.hasHeader = true
		t.rows = slices.Insert(t.rows, 0, pinRow{text: t.wide.line("NAME", "SIZE", "COPIES", "MODE", "HOLDERS", "STATE", "CID")})
	}

	for _, row := range t.rows {
		if _, err := io.WriteString(t.out, row.text); err != nil {
			return err
		}
	}
	t.rows = t.rows[:0]
	return nil
}

// format puts the CID on a second line if the terminal is too narrow for one.
func (t *pinTable) format(listed api.Pin) string {
	p := listed.Pin
	name := pinName(p)
	bytes := cmp.Or(size(p.Size), "-")
	if t.isInConflict != nil && t.isInConflict(p) {
		name += " (conflict)"
	}
	if end := p.Until(); !end.IsZero() {
		name += " (" + pinset.FormatUntil(end, time.Now()) + ")"
	}

	state := t.unsafe.mark(stateKey(p.CID))
	if t.wide != nil {
		return t.wide.line(name, bytes, replicationText(p.Replication), p.Mode.String(), t.wide.holders(listed), strings.TrimSpace(state), shownAddress(p))
	}
	start := fmt.Sprintf("%-*s  %8s", nameColumn, name, bytes) + state
	line := start + "  " + shownAddress(p)
	if t.columns > 0 && utf8.RuneCountInString(line) > t.columns {
		line = start + "\n  " + shownAddress(p)
	}
	return line + "\n"
}

// terminalWidth returns the number of columns of a terminal, and 0 for other streams.
func terminalWidth(stream io.Writer) int {
	f, ok := raw(stream).(*os.File)
	if !ok {
		return 0
	}
	columns, _, _ := term.GetSize(int(f.Fd()))
	return max(0, columns)
}
