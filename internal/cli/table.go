package cli

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"
	"github.com/mattn/go-runewidth"
)

// width is the maximum width of help texts and tables in characters.
const width = 80

// table prints aligned columns. It wraps the last one, and leaves out some if needed.
type table struct {
	out    io.Writer
	rows   [][]string
	titled bool // the first row has the column titles
	Wide   bool // print all columns at full width, even if the table exceeds the maximum width
}

func tableTo(out io.Writer, titles ...string) *table {
	t := &table{out: out, titled: len(titles) > 0}
	if t.titled {
		t.rows = append(t.rows, titles)
	}
	return t
}

func (t *table) Row(cells ...string) {
	for i, c := range cells {
		cells[i] = strings.ReplaceAll(escapeBidi(c), "\n", " ") // a cell must be a single line, but errors from libp2p can have several
	}
	t.rows = append(t.rows, cells)
}

const (
	maxCell    = 30 // maximum width of a cell in characters, except in the last column
	minShown   = 8  // minimum space for the last column in characters
	minWrapped = 48 // minimum width for wrapping the last column, in characters; if there is less space, the text goes below the row
)

// shorten cuts off long cells. Then it leaves out whole columns until the table fits.
func (t *table) shorten() {
	widths, last := t.widths()
	total := minShown
	for i := range last {
		for _, row := range t.rows {
			row[i] = clip(row[i], maxCell)
		}
		if widths[i] > 0 {
			total += min(widths[i], maxCell) + 2
		}
	}

	for i := last - 1; i > 0 && total > width; i-- {
		if widths[i] > 0 {
			total -= min(widths[i], maxCell) + 2
		}
		for _, row := range t.rows {
			row[i] = ""
		}
	}
}

// Flush prints the table without empty columns.
func (t *table) Flush() {
	if len(t.rows) == 0 {
		return
	}
	if !t.Wide {
		t.shorten()
	}

	var b strings.Builder
	widths, last := t.widths()
	for _, row := range t.rows {
		line := ""
		at := 0
		for i, cell := range row {
			switch {
			case i == last:
				line = t.appendLast(line, at, cell)
			case widths[i] > 0:
				line += runewidth.FillRight(cell, widths[i]+2)
				at += widths[i] + 2
			}
		}
		b.WriteString(strings.TrimRight(line, " ") + "\n")
	}
	fmt.Fprint(t.out, b.String())
}

// FlushInParts prints a wide table as several that fit a terminal. Each repeats the first column.
func (t *table) FlushInParts(limit int) {
	widths, last := t.widths()
	for from := 1; from <= last; {
		to := from
		used := widths[0]
		for ; to <= last; to++ {
			if widths[to] == 0 {
				continue
			}
			if used > widths[0] && used+2+widths[to] > limit {
				break
			}
			used += 2 + widths[to]
		}

		part := table{out: t.out, titled: t.titled, Wide: used <= limit} // a column that is too wide by itself gets wrapped
		for _, row := range t.rows {
			part.Row(slices.Concat(row[:1], row[from:to])...)
		}
		if from > 1 {
			fmt.Fprintln(t.out)
		}
		part.Flush()
		from = to
	}
}

// appendLast appends the last cell to a line of the given width, and wraps the cell if
// necessary.
func (t *table) appendLast(line string, used int, cell string) string {
	switch {
	case t.Wide:
		return line + cell
	case width-used < minWrapped && runewidth.StringWidth(cell) > width-used:
		return strings.TrimRight(line, " ") + "\n    " + wrap(cell, 4)
	}
	return line + wrap(cell, used)
}

// widths returns the width of each column, or 0 if it is empty, and the index of the last
// column that is not empty.
func (t *table) widths() (widths []int, last int) {
	widths = make([]int, len(t.rows[0]))
	content := t.rows
	if t.titled && len(content) > 1 {
		content = content[1:]
	}

	for i := range widths {
		if !slices.ContainsFunc(content, func(row []string) bool { return row[i] != "" }) {
			continue
		}
		last = i
		for _, row := range t.rows {
			widths[i] = max(widths[i], runewidth.StringWidth(row[i]))
		}
	}
	return widths, last
}

func ago(t time.Time) string {
	if t.IsZero() {
		return "never"
	}
	if d := time.Since(t); d < 2*time.Second && d > -2*time.Second {
		return "now"
	}
	return humanize.Time(t)
}

// since returns text such as "since 14:05", or "since 2027-01-31" if this was not today.
func since(t, now time.Time) string {
	if t.IsZero() {
		return ""
	}
	day, _, _ := strings.Cut(clock(t, now), " ")
	return "since " + day
}

// clock returns text such as "14:05", or "2027-01-31 14:05" if this is not today.
func clock(t, now time.Time) string {
	t = t.Local()
	now = now.Local()
	if t.Year() == now.Year() && t.YearDay() == now.YearDay() {
		return t.Format("15:04")
	}
	return t.Format("2006-01-02 15:04")
}

// count returns text such as "1 pin" or "2 copies".
func count[N int | uint64](n N, noun string) string {
	return fmt.Sprintf("%d %s", n, english.PluralWord(int(n), noun, ""))
}
