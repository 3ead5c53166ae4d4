package lists

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"
)

const (
	maxRowLines = 200 // lines that a row of CSV can span
	maxColumns  = 1 << 14
	maxTitle    = 60 // a longer text in the first row is more likely a sentence than a title
	separators  = "\t,;|"
)

// textReader finds the entries in lines and CSV.
type textReader struct {
	input  *source
	choice Choice
	ahead  []piece // lines that were read, but not used yet

	started   bool // whether a row was used
	separator byte // of the row of titles, or 0
	titles    []string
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
	for line, exists := t.peek(0); exists; line, exists = t.peek(0) {
		used := 1
		if strings.Trim(line.text, separators+" \r-:") != "" {
			var d draft
			d, used = t.entry(line)
			d.line = line.line
			d.excerpt = line.text
			if !yield(d) {
				return
			}
		}
		t.ahead = slices.Delete(t.ahead, 0, used)
	}
}

// entry returns the entry that begins with the next line, and how many lines it spans.
func (t *textReader) entry(line piece) (d draft, lines int) {
	if row, lines := t.row(t.separator); len(row) > 1 && !strings.HasPrefix(line.text, "# ") { // a name such as #12 can begin a row
		d, _ = t.fromRow(line.line, row, t.titles)
		return d, lines
	}

	words := t.fromWords(line)
	if strings.HasPrefix(strings.TrimSpace(line.text), "#") {
		return asComment(line.text, words.hits), 1
	}

	isFirst := !t.started
	t.started = true
	for _, separator := range []byte(separators) {
		if strings.IndexByte(unescape(line.text), separator) < 0 && strings.Count(line.text, `"`)%2 == 0 { // &amp; separates nothing
			continue
		}
		if row, lines := t.row(separator); len(row) > 1 {
			if d, hasColumn := t.fromRow(line.line, row, nil); hasColumn {
				return d, lines
			}
		}
	}

	if isFirst && len(words.hits) == 0 && t.takeTitles(strings.TrimSpace(line.text)) {
		return draft{cells: t.titles, separator: t.separator}, 1
	}
	return words, 1
}

func asComment(text string, hits []hit) draft {
	for i := range hits {
		hits[i].leaveOut(Comment, "is in a comment")
	}
	if len(hits) == 0 {
		hits = []hit{leftOut(Comment, text, "is a comment")}
	}
	return draft{hits: hits}
}

// row returns the cells of the next row of CSV, or nil if its quotes do not match.
func (t *textReader) row(separator byte) (cells []string, lines int) {
	var text strings.Builder
	for separator != 0 && lines < maxRowLines && text.Len() < maxText {
		line, exists := t.peek(lines)
		if !exists || line.continues {
			break
		}
		text.WriteString(line.text + "\n")
		lines++

		if lines > 1 && !strings.Contains(line.text, `"`) {
			continue
		}
		if cells, isOpen := splitRow(strings.TrimRight(text.String(), "\r\n"), separator); !isOpen {
			return cells, lines
		}
	}
	return nil, 0
}

// splitRow splits a row of CSV. isOpen is true if the text ends within quotes. Unlike
// encoding/csv, it lets the caller go back to the next line after a stray quote.
func splitRow(text string, separator byte) (cells []string, isOpen bool) {
	masked := strings.ReplaceAll(text, ";base64,", " base64 ") // a data: URL is one cell, also without quotes
	for more := true; more; {
		if rest, isQuoted := strings.CutPrefix(strings.TrimLeft(text, " "), `"`); isQuoted {
			end := closingQuote(rest)
			if end < 0 {
				return nil, true
			}
			cells = append(cells, strings.ReplaceAll(rest[:end], `""`, `"`))
			text = rest[end+1:]
		} else {
			cell, _, _ := strings.Cut(masked[len(masked)-len(text):], string(separator))
			cells = append(cells, strings.TrimSpace(text[:len(cell)]))
			text = text[len(cell):]
		}

		text, more = strings.CutPrefix(text, string(separator))
		if !more && text != "" || len(cells) > maxColumns {
			return nil, false
		}
	}
	return cells, false
}

// closingQuote returns the index of the first quote that is not doubled, or -1.
func closingQuote(text string) int {
	for i := 0; i < len(text); i++ {
		if strings.HasPrefix(text[i:], `""`) {
			i++
		} else if text[i] == '"' {
			return i
		}
	}
	return -1
}

// takeTitles reports whether the first line has the titles of the columns, and notes them.
func (t *textReader) takeTitles(text string) bool {
	isData := func(title string) bool { return len(title) > maxTitle || strings.Contains(title, "://") }
	for _, separator := range []byte(separators) {
		if titles, _ := splitRow(text, separator); len(titles) > 1 && !slices.ContainsFunc(titles, isData) {
			t.separator = separator
			t.titles = titles
			return true
		}
	}

	if title := strings.Trim(text, `"`); addressTitle.MatchString(title) {
		t.separator = ','
		t.titles = []string{title}
	}
	return t.titles != nil
}

// fromRow returns the entry in a row. hasColumn reports whether a cell contains only addresses.
func (t *textReader) fromRow(line int, row, titles []string) (d draft, hasColumn bool) {
	d.cells = row
	for i, cell := range row {
		f := &field{name: strconv.Itoa(i + 1)}
		if i < len(titles) && titles[i] != "" {
			f.name = titles[i]
		}

		hits, rest := hitsIn(piece{text: cell, line: line}, f, scanField)
		d.hits = append(d.hits, hits...)
		hasColumn = hasColumn || len(hits) > 0 && rest == ""
		if l := t.choice.label(f, cell); len(hits) == 0 || l.rank >= rankName {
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
	if name = strings.Trim(name, " :=-*"); !addressTitle.MatchString(name) {
		d.name = t.choice.label(nil, name)
	}
	return d
}
