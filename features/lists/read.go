package lists

import (
	"bufio"
	"bytes"
	"io"
	"iter"
	"net/url"
	"slices"
	"strings"

	"github.com/pinfold/pinfold/pinset"
)

const (
	maxLine     = 64 << 10 // in bytes
	maxRowLines = 50       // lines that a row of CSV can span
	maxAddress  = 1024     // in bytes
	maxQuoted   = 80       // bytes of a bad line that its problem repeats
	maxTitle    = 40       // a longer text in the first row is more likely a damaged CID than a title
)

// Record is an address in a file, or a line that should have had one.
type Record struct {
	Entry
	Problem string // why the line was not understood; "" if Entry has an address
}

// Read yields the records in lines of text, CSV, JSON, or the output of `ipfs pin ls`. Its memory
// does not grow with the input. An error ends the sequence, and the records before it are valid.
func Read(input io.Reader) iter.Seq2[Record, error] {
	return func(yield func(Record, error) bool) {
		r := bufio.NewReaderSize(input, maxLine)
		isJSON, err := sniff(r)
		emit := func(rec Record) bool { return yield(rec, nil) }
		switch {
		case err != nil:
		case isJSON:
			err = readJSON(r, emit)
		default:
			err = (&textReader{input: r}).read(emit)
		}
		if err != nil {
			yield(Record{}, err)
		}
	}
}

// sniff skips a byte order mark, refuses what is no text, and reports whether the input is JSON.
func sniff(r *bufio.Reader) (isJSON bool, err error) {
	start, err := r.Peek(4096)
	if err != nil && err != io.EOF {
		return false, err
	}
	if header := start[:min(len(start), 16)]; bytes.Contains(header, []byte("\xa2\x65roots")) || bytes.Contains(header, []byte("\xa1\x67version")) {
		return false, pinset.Invalid("this is a CAR file, which contains data and no list of addresses").WithHint("to import it: %s", pinset.DoPinAdd.With("FILE.car"))
	}
	if bytes.IndexByte(start, 0) >= 0 {
		return false, errBinary()
	}

	text := bytes.TrimPrefix(start, []byte("\ufeff"))
	first := bytes.TrimSpace(text)
	isJSON = len(first) > 0 && (first[0] == '{' || first[0] == '[')
	_, err = r.Discard(len(start) - len(text))
	return isJSON, err
}

func errBinary() error {
	return pinset.Invalid("this is not a text file in UTF-8").WithHint("if it is a spreadsheet, save it as “CSV UTF-8”")
}

// newRecord returns the record for the text of an address.
func newRecord(line int, address, name string, direct bool) Record {
	a, ok := parse(address)
	if !ok {
		return badRecord(line, address, "is not an address on IPFS")
	}
	if name = strings.TrimSpace(name); name == "" {
		name = a.Name
	}
	return Record{Entry: Entry{Line: line, Address: addressText(a), Name: shorten(name, pinset.MaxName), Direct: direct}}
}

func badRecord(line int, text, problem string) Record {
	return Record{Entry: Entry{Line: line, Address: shorten(strings.TrimSpace(text), maxQuoted)}, Problem: problem}
}

func parse(text string) (a pinset.Address, ok bool) {
	if len(text) > maxAddress {
		return a, false
	}
	a, err := pinset.ParseAddress(text)
	return a, err == nil && len(addressText(a)) <= maxAddress
}

func isAddress(text string) bool {
	_, ok := parse(text)
	return ok
}

// addressText returns an address as one word, which Read understands.
func addressText(a pinset.Address) string {
	if a.Path == "" {
		return a.Root.String()
	}
	at := url.URL{Scheme: "ipfs", Host: a.Root.String(), Path: "/" + a.Path}
	return strings.NewReplacer(",", "%2C", ";", "%3B").Replace(at.String())
}

// shorten returns valid UTF-8 of at most limit bytes.
func shorten(text string, limit int) string {
	return strings.ToValidUTF8(text[:min(len(text), limit)], "")
}

// textReader reads lines and CSV.
type textReader struct {
	input *bufio.Reader
	err   error    // why the input has ended
	ahead []string // lines that were read, but not used yet
	line  int      // number of lines used

	started   bool     // whether a row was used
	separator byte     // of the row of titles, or 0
	titles    []string // in lower case
}

// peek returns the i-th line that is not used yet. It cuts a long line at maxLine bytes.
func (t *textReader) peek(i int) (line string, exists bool) {
	for len(t.ahead) <= i && t.err == nil {
		data, err := t.input.ReadSlice('\n')
		text := string(data)
		for err == bufio.ErrBufferFull {
			_, err = t.input.ReadSlice('\n')
		}

		t.err = err
		if strings.Contains(text, "\x00") {
			t.err = errBinary()
		}
		if text != "" && (t.err == nil || t.err == io.EOF) {
			t.ahead = append(t.ahead, text)
		}
	}

	if i >= len(t.ahead) {
		return "", false
	}
	return t.ahead[i], true
}

func (t *textReader) read(emit func(Record) bool) error {
	for text, exists := t.peek(0); exists; text, exists = t.peek(0) {
		rec, lines, found := t.record(text)
		t.line += lines
		t.ahead = slices.Delete(t.ahead, 0, lines)
		if found && !emit(rec) {
			return nil
		}
	}

	if t.err == io.EOF {
		return nil
	}
	return t.err
}

// record returns the record that begins with the next line, and how many lines it spans.
func (t *textReader) record(text string) (rec Record, lines int, found bool) {
	number := t.line + 1
	trimmed := strings.TrimSpace(text)
	if strings.Trim(trimmed, ",;") == "" || t.isComment(trimmed) {
		return rec, 1, false
	}
	if len(text) >= maxLine {
		return badRecord(number, text, "is too long for a line"), 1, true
	}

	isFirst := !t.started
	t.started = true
	for _, separator := range []byte{t.separator, '\t', ',', ';'} {
		if row, lines := t.row(separator); slices.ContainsFunc(row, isAddress) && len(row) > 1 {
			return t.fromRow(number, row, separator), lines, true
		}
	}
	if isFirst && t.takeTitles(trimmed) {
		return rec, 1, false
	}

	rec, found = fromWords(number, trimmed)
	return rec, 1, found
}

// isComment reports whether a line is a comment. Below a row of titles, a name such as #12 can
// begin a row.
func (t *textReader) isComment(text string) bool {
	return text[0] == '#' && (t.separator == 0 || strings.IndexByte(text, t.separator) < 0)
}

// row returns the fields of the next row of CSV, or nil if its quotes do not match.
func (t *textReader) row(separator byte) (fields []string, lines int) {
	var text string
	for separator != 0 && lines < maxRowLines && len(text) < maxLine {
		line, exists := t.peek(lines)
		if !exists {
			break
		}
		text += line
		lines++
		if fields, isOpen := splitRow(strings.TrimRight(text, "\r\n"), separator); !isOpen {
			return fields, lines
		}
	}
	return nil, 0
}

// splitRow splits a row of CSV. isOpen is true if the text ends within quotes. Unlike
// encoding/csv, it lets the caller go back to the next line after a stray quote.
func splitRow(text string, separator byte) (fields []string, isOpen bool) {
	for more := true; more; {
		var field string
		rest, isQuoted := strings.CutPrefix(strings.TrimLeft(text, " "), `"`)
		if !isQuoted {
			field, text, more = strings.Cut(text, string(separator))
			fields = append(fields, strings.TrimSpace(field))
			continue
		}

		end := strings.IndexByte(strings.ReplaceAll(rest, `""`, "  "), '"')
		if end < 0 {
			return nil, true
		}
		fields = append(fields, strings.ReplaceAll(rest[:end], `""`, `"`))
		text, more = strings.CutPrefix(rest[end+1:], string(separator))
		if !more && text != "" {
			return nil, false
		}
	}
	return fields, false
}

// takeTitles reports whether the first line has the titles of the columns, and notes them.
func (t *textReader) takeTitles(text string) bool {
	text = strings.ToLower(text)
	isLong := func(title string) bool { return len(title) > maxTitle }
	for _, separator := range []byte{'\t', ',', ';'} {
		if titles, _ := splitRow(text, separator); len(titles) > 1 && !slices.ContainsFunc(titles, isLong) {
			t.separator, t.titles = separator, titles
			return true
		}
	}
	return slices.Contains([]string{"cid", "address", "hash", "url"}, strings.Trim(text, `"`))
}

// fromRow returns the record of a row that contains an address.
func (t *textReader) fromRow(line int, row []string, separator byte) Record {
	column := func(title string, otherwise func(string) bool) string {
		i := slices.Index(t.titles, title)
		if i < 0 || separator != t.separator {
			i = slices.IndexFunc(row, otherwise)
		}
		if i < 0 || i >= len(row) {
			return ""
		}
		return row[i]
	}

	isText := func(field string) bool { return field != "" && !isAddress(field) }
	return newRecord(line, column("cid", isAddress), column("name", isText), false)
}

// fromWords returns the record of a line without columns. It leaves out indirect pins.
func fromWords(line int, text string) (rec Record, found bool) {
	words := strings.Fields(text)
	unquote := func(word string) string { return strings.Trim(word, `"`) }
	i := slices.IndexFunc(words, func(word string) bool { return isAddress(unquote(word)) })
	if i < 0 {
		return badRecord(line, text, "is not an address on IPFS"), true
	}

	address, mode := unquote(words[i]), ""
	words = slices.Delete(words, i, i+1)
	if i == 0 && len(words) > 0 && slices.Contains([]string{"recursive", "direct", "indirect"}, words[0]) {
		mode, words = words[0], words[1:]
	}
	return newRecord(line, address, strings.Join(words, " "), mode == "direct"), mode != "indirect"
}
