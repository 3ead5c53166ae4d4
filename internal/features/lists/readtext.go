package lists

import (
	"bufio"
	"encoding/csv"
	"encoding/json"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const (
	maxRowLines = 200 // lines that a row of CSV can span
	maxColumns  = 1 << 14
	maxTitle    = 60 // a longer text in the first row is more likely a sentence than a title
	maxHead     = 20 // lines in which the titles are looked for, and rows that choose the separator
	separators  = "\t,;|"
)

// totalTitle matches the word with which a row of sums begins.
var totalTitle = regexp.MustCompile(`(?i)^(grand |sub)?(totale?s?|summ?[ae]?|gesamt\w*)\b`)

// textReader finds the entries in lines and CSV.
type textReader struct {
	input  *source
	choice Choice
	ahead  []piece      // lines that were read, but not used yet
	buffer bufio.Reader // for encoding/csv, which would make a new one for each row

	separator  byte // 0 until the titles or a row have shown it
	titles     []string
	titleLine  int
	titleLines int          // more than one if a title has a line break
	hasAddress map[int]bool // the columns for addresses
	hasText    map[int]bool // the columns that have had more than numbers
}

// peek returns the i-th line that is not used yet.
func (t *textReader) peek(i int) (line piece, exists bool) {
	for len(t.ahead) <= i {
		if t.input.peek() == 0 {
			return line, false
		}
		t.ahead = append(t.ahead, t.input.until(""))
		t.input.take('\n')
	}
	return t.ahead[i], true
}

func (t *textReader) read(yield func(draft) bool) {
	t.hasAddress = map[int]bool{}
	t.hasText = map[int]bool{}
	t.findTitles()
	blanks := 0
	for line, exists := t.peek(0); exists; line, exists = t.peek(0) {
		used := 1
		blanks++
		if strings.Trim(line.text, separators+" \r-:\"") != "" {
			var d draft
			d, used = t.entry(line)
			d.line = line.line
			d.excerpt = line.text
			d.layout = layout{comma: t.separator, blanks: blanks - 1, asWritten: d.cells}
			if len(d.cells) < 2 {
				d.layout.asWritten, _ = t.split(line.text, t.separator, true)
			}
			blanks = 0
			if len(d.hits) == 0 || d.hits[0].kind != Comment {
				for _, p := range t.ahead[:used] {
					t.input.check(p)
				}
			}
			if !yield(d) {
				return
			}
		}
		t.ahead = slices.Delete(t.ahead, 0, used)
	}
}

// findTitles looks at the lines above the first address, and takes the one that looks most like titles of columns.
// Excel's line sep= decides the separator. Without it the titles do, and without those the rows.
func (t *textReader) findTitles() {
	candidates := separators
	head := 0
	for ; head < maxHead; head++ {
		line, exists := t.peek(head)
		if !exists || line.continues {
			break
		}
		if stated, ok := strings.CutPrefix(strings.TrimLeft(line.text, `"`), "sep="); ok && strings.IndexAny(stated, separators) == 0 {
			candidates, t.separator = stated[:1], stated[0]
		}
		if hits, _ := scan(line.text); len(hits) > 0 && !isComment(line.text) {
			t.chooseSeparator(head, candidates)
			break
		}
	}

	first, _ := t.peek(head)
	ofRows := t.separator
	best := 0
	for i, line := range t.ahead[:head] {
		for _, separator := range []byte(candidates) {
			titles, lines := t.row(i, separator)
			if lines == 1 || i+lines > head {
				lines = 1
				titles, _ = t.split(line.text, separator, true)
			}
			row, _ := t.split(first.text, separator, true)
			score := t.scoreAsTitles(titles)
			isAligned := len(titles) == len(row) && !strings.Contains(line.text, string(separator)+" ") // "Art, 2026" is prose
			overrules := min(len(titles), len(row)) > 1 && (score >= maxColumns || isAligned)
			if fits := ofRows == 0 || ofRows == separator || overrules; fits && score > best && !isComment(line.text) {
				best = score
				t.titles, t.titleLine = titles, line.line
				t.titleLines = lines
				t.separator = separator
			}
		}
	}

	if len(t.titles) == 1 && candidates == separators {
		t.separator = ','
	}
	row, _ := t.split(first.text, t.separator, true)
	t.fromRow(first.line, row) // notes the columns for addresses
	clear(t.hasText)           // that line can be the end of a row
	for i, title := range t.titles {
		t.hasAddress[i] = t.hasAddress[i] || addressTitle.MatchString(title)
	}
}

// scoreAsTitles counts the cells of a row, and those with a usual title far more. It is 0 if they are no titles.
func (t *textReader) scoreAsTitles(cells []string) (score int) {
	for _, cell := range cells {
		switch {
		case len(cell) > maxTitle || noTitle.MatchString(cell):
			return 0
		case addressTitle.MatchString(cell) || len(cells) > 1 && t.choice.label(&field{name: cell}, cell).rank >= rankTitle:
			score += maxColumns
		case cell != "" && len(cells) > 1:
			score++
		}
	}
	return score
}

// chooseSeparator takes the separator that gives the addresses in the i-th line a column of their own, if there is one.
// A path can contain any separator, so the next rows count too, and an address without another separator counts double.
func (t *textReader) chooseSeparator(i int, candidates string) {
	best := 0
	for _, separator := range []byte(candidates) {
		score := 0
		for j := i; j == i || score > 0 && j < i+maxHead; j++ {
			line, _ := t.peek(j)
			if strings.IndexByte(unescape(line.text), separator) < 0 && strings.Count(line.text, `"`)%2 == 0 { // &amp; separates nothing
				continue
			}
			row, _ := t.row(j, separator)
			if d, hasColumn := t.fromRow(line.line, row); hasColumn && len(row) > 1 {
				score++
				if !strings.ContainsAny(d.hits[0].text, separators) {
					score++
				}
			}
		}
		if score > best {
			best, t.separator = score, separator
		}
	}
	clear(t.hasAddress) // the other separators have given other columns
	clear(t.hasText)
}

// entry returns the entry that begins with the next line, and how many lines it spans.
func (t *textReader) entry(line piece) (d draft, lines int) {
	if line.line == t.titleLine {
		return draft{cells: t.titles, separator: t.separator}, t.titleLines
	}
	if t.separator == 0 && !isComment(line.text) {
		t.chooseSeparator(0, separators)
	}

	row, lines := t.row(0, t.separator)
	hasTitles := t.titles != nil && line.line > t.titleLine
	isRow := len(row) > 1 && (!isComment(line.text) || hasTitles && !strings.HasPrefix(line.text, "# ")) // a name such as #12 can begin a row
	if isRow {
		d, isRow = t.fromRow(line.line, row)
		isRow = isRow || hasTitles
	}
	if !isRow {
		d = t.fromWords(line)
		row, lines = nil, 1
		if isComment(line.text) {
			return asComment(line.text, d.hits), 1
		}
	}

	hasAddress := slices.ContainsFunc(d.hits, func(h hit) bool { return h.kind != NoAddress })
	if !hasAddress && t.isNoEntry(line, row) {
		d.hits = []hit{leftOut(NoEntry, line.text, "has no address")}
	}
	return d, lines
}

// isNoEntry reports whether a line without an address is not meant to have one, as a title or a total.
// Other text in a column for addresses is a broken address.
func (t *textReader) isNoEntry(line piece, row []string) bool {
	if line.line < t.titleLine || strings.HasPrefix(strings.TrimLeft(line.text, `"`), "sep=") {
		return true
	}
	if row == nil {
		return totalTitle.MatchString(line.text) || addressTitle.MatchString(strings.Trim(line.text, "\" \r"))
	}

	isBlank := false
	for i, cell := range row {
		if !t.hasAddress[i] {
			continue
		}
		isUnit := line.line == t.titleLine+1 && strings.IndexAny(cell, "([") == 0
		isTitle := addressTitle.MatchString(cell) || i < len(t.titles) && cell == t.titles[i]
		isBlank = cell == "" || isUnit || isTitle || totalTitle.MatchString(cell)
		if !isBlank {
			break
		}
	}
	return isBlank
}

func isComment(line string) bool { return strings.HasPrefix(strings.TrimSpace(line), "#") }

func asComment(text string, hits []hit) draft {
	for i := range hits {
		hits[i].leaveOut(Comment, "is in a comment")
	}
	if len(hits) == 0 {
		hits = []hit{leftOut(Comment, text, "is a comment")}
	}
	return draft{hits: hits}
}

// row returns the cells of the row of CSV that begins in the i-th line. A stray quote affects only its own line.
func (t *textReader) row(i int, separator byte) (cells []string, lines int) {
	var text strings.Builder
	for quotes := 0; lines == 0 || quotes%2 == 1; lines++ {
		line, exists := t.peek(i + lines)
		if !exists || lines == maxRowLines || text.Len() > maxText {
			break
		}
		text.WriteString(line.text + "\n")
		quotes += strings.Count(line.text, `"`)
	}

	cells, err := t.split(text.String(), separator, false)
	if err != nil {
		cells, _ = t.split(t.ahead[i].text, separator, true) // without cells, it is read as words
		lines = 1
	}
	return cells, lines
}

// split returns the cells of one row of CSV, or nil if it has too many.
func (t *textReader) split(text string, separator byte, lazyQuotes bool) ([]string, error) {
	if separator == 0 || len(text) > maxText || strings.Count(text, string(separator)) > maxColumns {
		return nil, nil
	}

	// A data: URL is one cell, also without quotes. No text contains a zero byte.
	t.buffer.Reset(strings.NewReader(strings.ReplaceAll(text, ";base64,", "\x00")))
	r := csv.NewReader(&t.buffer)
	r.Comma = rune(separator)
	r.LazyQuotes = lazyQuotes
	r.TrimLeadingSpace = separator != '\t'

	cells, err := r.Read()
	for i, cell := range cells {
		cells[i] = fromText(strings.TrimSpace(strings.ReplaceAll(cell, "\x00", ";base64,")))
	}
	return cells, err
}

// fromRow returns the entry in a row. hasColumn reports whether a cell contains only addresses, and
// its column is then one for addresses.
func (t *textReader) fromRow(line int, row []string) (d draft, hasColumn bool) {
	d.cells = row
	isReport := slices.Equal(t.titles[max(len(t.titles)-len(reportTitles), 0):], reportTitles)
	for i, cell := range row {
		f := &field{name: strconv.Itoa(i + 1)}
		if i < len(t.titles) && t.titles[i] != "" {
			f.name = t.titles[i]
		}
		t.hasText[i] = t.hasText[i] || strings.Trim(cell, "0123456789.,") != ""
		isNoName := !t.hasText[i] && cell != "" || isReport && i >= len(t.titles)-len(reportTitles)

		hits, rest := hitsIn(piece{text: cell, line: line}, f, scanField)
		d.hits = append(d.hits, hits...)
		if len(hits) > 0 && rest == "" {
			hasColumn = true
			t.hasAddress[i] = true
		}
		if l := t.choice.label(f, cell); len(hits) == 0 && (!isNoName || l.rank == rankTitle) || l.rank >= rankName {
			d.name.consider(l)
		}
	}
	return d, hasColumn
}

// fromWords returns the entry in a line without columns.
func (t *textReader) fromWords(line piece) (d draft) {
	line.text = strings.TrimSpace(line.text)
	var f *field
	if t.titles != nil {
		d.cells = []string{line.text}
	}
	if len(t.titles) == 1 {
		f = &field{name: t.titles[0]}
	}

	isQuoted := strings.HasPrefix(line.text, `"`) && json.Unmarshal([]byte(line.text), &line.text) == nil
	scanner := scan
	if isQuoted || !strings.ContainsFunc(line.text, endsAddress) {
		scanner = scanField
	}
	hits, rest := hitsIn(line, f, scanner)
	d.hits = hits

	// `ipfs pin ls` prints the mode before the name, and `ipfs add` prints "added".
	words := strings.Fields(shorten(rest, maxWord))
	if len(words) > 0 && slices.Contains([]string{"recursive", "direct", "indirect"}, words[0]) && !strings.HasPrefix(line.text, words[0]) {
		d.mode, words = words[0], words[1:]
	}
	isMark := func(r rune) bool { return endsAddress(r) || strings.ContainsRune("'()[]", r) }
	words = slices.DeleteFunc(words, func(word string) bool { return strings.TrimFunc(word, isMark) == "" })
	name := strings.TrimPrefix(strings.Join(words, " "), "added ")

	if _, link, isLink := strings.Cut(name, "["); isLink && strings.Contains(line.text, "](") { // Markdown
		name, _, _ = strings.Cut(link, "]")
	}
	if name = strings.Trim(name, " :=-*"+separators); !addressTitle.MatchString(name) {
		d.name = t.choice.label(nil, name)
	}
	return d
}
