package lists

import (
	"bufio"
	"cmp"
	"encoding/csv"
	"fmt"
	"io"
	"iter"
	"regexp"
	"slices"
	"strings"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/pinset"
)

// In a report against a file, these take the place of a state.
const (
	leftOutState  = "left_out"  // it has no address that can be added, or a damaged one
	notAddedState = "not_added" // the list lacks one of its addresses
)

// WriteCSV writes a report that spreadsheets and Read understand.
func WriteCSV(w io.Writer, rows iter.Seq2[Row, error]) error {
	out := newCSV(w)
	_ = writeCells(out, "address", "name", "state", "copies", "bytes", "kept", "note") // this only fills a buffer
	for r, err := range rows {
		if err == nil {
			err = writeCells(out, r.Address, r.Name, r.State.String(), fmt.Sprint(r.Copies), fmt.Sprint(r.Bytes), r.kept(), r.Note)
		}
		if err != nil {
			return err
		}
	}

	out.Flush()
	return out.Error()
}

func (r Row) kept() string {
	if r.Kept == nil {
		return ""
	}
	return r.Kept.String()
}

// newCSV begins with a byte order mark, because Excel does not read UTF-8 without one.
func newCSV(w io.Writer) *csv.Writer {
	buffer := bufio.NewWriter(w) // the csv.Writer takes it over, and flushes it
	_, _ = buffer.WriteString("\ufeff")
	return csv.NewWriter(buffer)
}

// A spreadsheet that expects another separator ignores the quotes, so a cell can begin after any separator or line break.
const cellStart = `((?:^|[,;\t\r\n])["\pZ\pC]*)`

var (
	formula        = regexp.MustCompile(cellStart + `([-=+@＝＋－＠])`)
	quotedFormula  = regexp.MustCompile(cellStart + `'([-=+@＝＋－＠])`)
	encodedFormula = regexp.MustCompile(cellStart + `%(2[BD]|3D|40|EF%BC%(8[BD]|9D|A0))`)
	plainNumber    = regexp.MustCompile(`^[-+](\p{Sc}\pZ?)?\d+([.,'\pZ]\d+)*([eE][-+]?\d+)?(\pZ?[%\p{Sc}]|\pZ[A-Z]{3})?$`)
)

// writeCells keeps a spreadsheet from running a stranger's text as a formula.
func writeCells(out *csv.Writer, cells ...string) error {
	// With another separator, a number at the start of a row and the next cells can be one formula.
	canCall := strings.ContainsAny(strings.Join(cells, ""), "(|")

	safe := slices.Clone(cells)
	for i, cell := range cells {
		if !plainNumber.MatchString(cell) || i == 0 && canCall {
			safe[i] = asText(cell)
		}
	}
	return out.Write(safe)
}

// asText puts an apostrophe before each sign that could begin a formula. That would break an address,
// so there it encodes the sign as in a URL.
func asText(cell string) string {
	if _, err := pinset.ParseAddress(cell); err != nil {
		return formula.ReplaceAllString(cell, "$1'$2")
	}
	return formula.ReplaceAllStringFunc(cell, func(start string) string {
		parts := formula.FindStringSubmatch(start)
		return parts[1] + "%" + strings.ReplaceAll(fmt.Sprintf("% X", parts[2]), " ", "%")
	})
}

// fromText undoes asText.
func fromText(cell string) string {
	if !strings.ContainsAny(cell, "'%") {
		return cell
	}
	if _, err := pinset.ParseAddress(cell); err != nil {
		return quotedFormula.ReplaceAllString(cell, "$1$2")
	}
	return encodedFormula.ReplaceAllStringFunc(cell, percentDecoded)
}

// Line says what has become of one entry of a file.
type Line struct {
	Line      int      `json:"line"`
	Name      string   `json:"name"`
	Addresses []string `json:"addresses"`
	State     string   `json:"state"`  // the worst of its addresses, or not_added or left_out
	Copies    int      `json:"copies"` // the fewest of its addresses
	Online    int      `json:"copies_online"`
	Note      string   `json:"note,omitempty"`
}

// Words returns the state as people read it.
func (l Line) Words() string { return strings.ReplaceAll(l.State, "_", " ") }

// Report compares a file with a list. It can be read once.
type Report struct {
	records iter.Seq2[Record, error]
	rows    map[cid.Cid]Row
	filter  string // a value of Line.State, wrongFilter, or ""
}

// Against returns the report on the records of a file, given all rows of a list. Unless filter is "",
// it has only the entries in that state.
func Against(records iter.Seq2[Record, error], rows iter.Seq2[Row, error], filter string) (*Report, error) {
	filter = strings.ReplaceAll(filter, "-", "_")
	if !slices.Contains([]string{"", wrongFilter, notAddedState, leftOutState}, filter) {
		state, err := pinset.ParseState(filter)
		if err != nil {
			return nil, pinset.Invalid("%w, %s or %s", err, notAddedState, leftOutState)
		}
		filter = state.String()
	}

	r := &Report{records: records, rows: map[cid.Cid]Row{}, filter: filter}
	for row, err := range rows {
		if err != nil {
			return nil, err
		}
		r.rows[RowCID(row.Address)] = Row{State: row.State, Reason: row.Reason, Copies: row.Copies, Online: row.Online, Note: cmp.Or(row.Note, row.kept())}
	}
	return r, nil
}

// Lines yields each entry in the order of the file, repeats too.
func (r *Report) Lines() iter.Seq2[Line, error] {
	return func(yield func(Line, error) bool) {
		for rec, err := range r.records {
			if l, isWanted := r.line(rec); (isWanted || err != nil) && !yield(l, err) {
				return
			}
		}
	}
}

func (r *Report) line(rec Record) (l Line, isWanted bool) {
	l = Line{Line: rec.Line, Name: rec.Name, Addresses: []string{}}
	var notes []string
	var worst pinset.State
	areAdded := true
	isWrong := false
	for i, e := range rec.Entries {
		row, isAdded := r.rows[RowCID(e.Address)]
		l.Addresses = append(l.Addresses, e.Address)
		if i == 0 {
			worst = row.State
			l.Copies, l.Online = row.Copies, row.Online
		}
		worst = judge.Worse(worst, row.State)
		l.Copies = min(l.Copies, row.Copies)
		l.Online = min(l.Online, row.Online)
		areAdded = areAdded && isAdded
		isWrong = isWrong || row.Reason == pinset.ReasonWrongPath

		words := row.State.Words()
		if !isAdded {
			words = "not added"
		}
		if len(rec.Entries) > 1 && row.State != pinset.StateSafe {
			notes = append(notes, cmp.Or(e.Field, e.Address)+": "+cmp.Or(row.Note, words))
		} else if row.Note != "" {
			notes = append(notes, row.Note)
		}
	}

	if !areAdded {
		l.State = notAddedState
	} else if len(rec.Entries) > 0 {
		l.State = worst.String()
	}

	for _, p := range rec.LeftOut {
		if len(rec.Entries) == 0 || p.Kind.isFault() {
			p.Line = 0
			l.State = leftOutState
			notes = append(notes, p.String())
		}
	}

	l.Note = joinNotes(notes)
	isSelected := r.filter == "" || r.filter == l.State || r.filter == wrongFilter && isWrong
	return l, rec.separator == 0 && isSelected
}

// WriteCSV appends state, copies and note to the columns of the file. A file without columns gets line, name and address.
func (r *Report) WriteCSV(w io.Writer) error {
	out := newCSV(w)
	defer out.Flush()

	var above []Record // what precedes the titles
	width := -1        // number of the file's own columns, once the first entry has shown it
	for rec, err := range r.records {
		if err != nil {
			return err
		}
		if width < 0 && len(rec.LeftOut) > 0 && slices.Contains([]Omission{Comment, NoEntry}, rec.LeftOut[0].Kind) {
			above = append(above[:min(len(above), maxHead)], rec)
			continue
		}
		if width < 0 {
			width = len(rec.cells)
			writeHead(out, above, rec)
		} else if width > 0 && r.filter == "" {
			writeBlanks(out, rec)
		}

		l, isWanted := r.line(rec)
		if !isWanted {
			continue
		}
		addresses := strings.Join(l.Addresses, " ")
		cells := []string{fmt.Sprint(l.Line), l.Name, addresses}
		if width > 0 {
			own := rec.cells
			if len(own) == 0 {
				own = rec.layout.asWritten
			}
			cells = make([]string, max(width, len(own)))
			cells[0] = addresses // for a line without cells
			copy(cells, own)
		}

		cells = slices.Insert(cells, cmp.Or(width, len(cells)), l.State, fmt.Sprint(l.Copies), l.Note)
		if err := writeCells(out, cells...); err != nil {
			return err
		}
	}

	out.Flush()
	return out.Error()
}

// writeHead writes a report up to its titles, and chooses its separator. An error shows with the next row.
func writeHead(out *csv.Writer, above []Record, first Record) {
	out.Comma = rune(cmp.Or(first.layout.comma, ','))
	titles := []string{"line", "name", "address"}
	if first.cells != nil {
		titles = make([]string, len(first.cells))
	}

	if first.separator != 0 {
		titles = slices.Clone(first.cells)
		for _, rec := range above {
			writeBlanks(out, rec)
			_ = writeCells(out, rec.layout.asWritten...)
		}
		writeBlanks(out, first)
	}
	_ = writeCells(out, append(titles, reportTitles...)...)
}

func writeBlanks(out *csv.Writer, next Record) {
	for range next.layout.blanks {
		_ = out.Write(nil)
	}
}
