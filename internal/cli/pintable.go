package cli

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/mattn/go-runewidth"
	"golang.org/x/term"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/pinset"
)

// maxSortedPins limits the memory that `pin ls` needs, and the wait for its first line.
const maxSortedPins = 100_000

// nameColumn leaves enough space for the size and a CIDv0 in a line of the usual width.
const nameColumn = 22

// pinTable prints the lines of `pin ls`. Its rows wait until flush, because a column is as wide as its widest cell.
type pinTable struct {
	out, notes   io.Writer
	sorts        bool                  // whether flush sorts the rows by name
	wide         *wideColumns          // nil without --wide
	columns      int                   // width of the terminal, or 0 to print one line for each pin
	isInConflict func(pinset.Pin) bool // can be nil

	// states asks which items are not safe. It runs after the rows are read, so that none is newer than its answer.
	states      func() (unsafeItems, error)
	lacksStates bool // whether it has failed

	rows      []pinRow
	hasHeader bool            // whether the header was printed
	lists     map[string]bool // names of the lists that addItem has shown
}

// wideColumns has what the further columns of --wide need.
type wideColumns struct {
	names  func(peer.ID) string
	policy string // the default number of copies
}

// wideFormat lays out the copies, the mode and the holders.
const wideFormat = "  %-13s  %-9s  %s"

// of returns the cells of a pin: how many copies it should have, and which members are assigned to it.
func (w *wideColumns) of(p api.Pin) string {
	var names []string
	for _, id := range p.Allocations {
		names = append(names, oneLine(w.names(id)))
	}
	slices.Sort(names)

	copies := p.Replication.String()
	if p.Raid != 0 {
		copies = p.Raid.String()
	} else if p.Replication.IsDefault() {
		copies = w.policy
	}
	return fmt.Sprintf(wideFormat, copies, p.Mode, cmp.Or(strings.Join(names, ","), "-"))
}

// pinRow has the cells of a line. Scripts expect the address at its end.
type pinRow struct {
	sortKey, stateKey                string
	name, size, wide, state, address string
}

func (t *pinTable) add(listed api.Pin) error {
	p := listed.Pin
	row := pinRow{sortKey: p.Name, stateKey: stateKey(p.CID), name: pinName(p), size: cmp.Or(size(p.Size), "-"), address: shownAddress(p)}
	if p.IsPrivate() {
		row.name += " (private)"
	}
	if t.isInConflict != nil && t.isInConflict(p) {
		row.name += " (conflict)"
	}
	if end := p.Until(); !end.IsZero() {
		row.name += " (" + pinset.FormatUntil(end, time.Now()) + ")"
	}
	if t.wide != nil {
		row.wide = t.wide.of(listed)
	}
	return t.addRow(row)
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
	row := pinRow{sortKey: name, stateKey: p.Owner, name: oneLine(name), size: "-", address: "a list of addresses"}
	if t.wide != nil {
		row.wide = fmt.Sprintf(wideFormat, "-", "-", "-")
	}
	return t.addRow(row)
}

func (t *pinTable) addRow(row pinRow) error {
	t.rows = append(t.rows, row)
	if len(t.rows) <= maxSortedPins {
		return nil
	}
	if t.sorts {
		t.sorts = false
		fmt.Fprintln(t.notes, "this list is not sorted, because it is very long. To sort it anyway, add --sort name")
	}
	return t.flush()
}

func (t *pinTable) flush() error {
	rows := t.rows
	t.rows = nil
	if len(rows) == 0 {
		return nil
	}
	if t.sorts {
		slices.SortStableFunc(rows, func(a, b pinRow) int { return strings.Compare(a.sortKey, b.sortKey) })
	}

	header := pinRow{name: "NAME", size: "SIZE", address: "CID"}
	unsafe, err := t.states()
	t.lacksStates = t.lacksStates || err != nil
	for i, row := range rows {
		state, isKnown := unsafe[row.stateKey]
		if !isKnown {
			state = unsafe[""]
		}
		if isKnown && state != pinset.StateSafe || t.wide != nil {
			rows[i].state = "  " + state.Words()
			header.state = "  STATE"
		}
	}

	if t.wide != nil {
		header.wide = fmt.Sprintf(wideFormat, "COPIES WANTED", "MODE", "ASSIGNED TO")
	}
	if !t.hasHeader && (t.wide != nil || t.columns > 0) {
		t.hasHeader = true
		rows = slices.Insert(rows, 0, header)
	}
	_, err = io.WriteString(t.out, t.layOut(rows))
	return err
}

// layOut aligns rows. If the terminal is too narrow for the longest, each address gets a line of its own.
// A name is never cut off, so one that fills the terminal pushes its size to the right.
func (t *pinTable) layOut(rows []pinRow) string {
	name, wide, state, address := nameColumn, 0, 0, 0
	for _, row := range rows {
		name = max(name, runewidth.StringWidth(row.name))
		wide = max(wide, runewidth.StringWidth(row.wide))
		state = max(state, len(row.state))
		address = max(address, len(row.address))
	}

	const sizeColumn = 2 + 8
	gap := "  "
	if t.wide == nil && t.columns > 0 && name+sizeColumn+state+len(gap)+address > t.columns {
		gap = "\n  "
		name = min(name, max(nameColumn, t.columns-sizeColumn-state))
	}

	var text strings.Builder
	for _, row := range rows {
		fmt.Fprintf(&text, "%s  %8s%s%-*s%s%s\n", runewidth.FillRight(row.name, name), row.size, runewidth.FillRight(row.wide, wide), state, row.state, gap, row.address)
	}
	return strings.Replace(text.String(), "\n  CID\n", "\n", 1) // the header needs no second line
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
