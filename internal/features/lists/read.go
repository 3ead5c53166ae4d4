package lists

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"iter"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/pinfold/pinfold/internal/text/textfile"
	"github.com/pinfold/pinfold/pinset"
)

const (
	maxText   = 4 << 20 // bytes of a line or string that are scanned at once; metadata can contain a picture
	maxQuoted = 80      // bytes of the input that a message repeats
)

// Record is one entry of a file: a line, a row of CSV, or an object of JSON.
type Record struct {
	Line      int
	Name      string
	NameField string // the column or key that has given Name, or ""
	Entries   []Entry
	LeftOut   []BadEntry

	cells     []string // of a row of CSV
	separator byte     // only set for the row of titles
	layout    layout
}

// layout is what a report needs to look like its file.
type layout struct {
	comma     byte     // 0 in a file without columns
	blanks    int      // number of empty rows before this one
	asWritten []string // the cells, also of a title or a comment
}

// Choice says which columns or keys of a file count. The zero value takes all addresses, and guesses the names.
type Choice struct {
	Fields    []string
	NameField string
}

// Read yields the entries of any text. All of it goes through the same scanner. CSV and JSON only supply
// names and the ends of fields, so a fault in them hides no address. Its memory does not grow with
// the input. An error ends the sequence, and the records before it are valid.
func Read(input io.Reader, choice Choice) iter.Seq2[Record, error] {
	return func(yield func(Record, error) bool) {
		in := &source{Reader: bufio.NewReader(textfile.NewReader(input))}
		isJSON, err := sniff(in.Reader)
		if err != nil {
			yield(Record{}, err)
			return
		}

		drafts := (&textReader{input: in, choice: choice}).read
		if isJSON {
			drafts = (&jsonReader{input: in, choice: choice}).read
		}

		unused := slices.Clone(choice.Fields)
		isEmpty := true
		isNamed := choice.NameField == ""
		for d := range drafts {
			if in.notUTF8 != nil {
				break
			}
			isEmpty = false
			isNamed = isNamed || d.name.rank == rankChosen
			for _, h := range d.hits {
				unused = slices.DeleteFunc(unused, h.field.isIn)
			}
			if !yield(d.record(choice), nil) {
				return
			}
		}

		switch {
		case in.notUTF8 != nil || in.err != io.EOF:
			yield(Record{}, cmp.Or(in.notUTF8, in.err))
		case isEmpty:
		case len(unused) > 0:
			yield(Record{}, pinset.Invalid("no address is in a field called %q", unused[0]))
		case !isNamed:
			yield(Record{}, pinset.Invalid("no name is in a field called %q", choice.NameField))
		}
	}
}

// sniff refuses a CAR file, and reports whether the input is JSON.
func sniff(r *bufio.Reader) (isJSON bool, err error) {
	start, err := r.Peek(4096)
	if err != nil && err != io.EOF {
		return false, err
	}
	if header := start[:min(len(start), 16)]; bytes.Contains(header, []byte("\xa2\x65roots")) || bytes.Contains(header, []byte("\xa1\x67version")) {
		return false, pinset.Invalid("this is a CAR file, which contains data and no list of addresses").WithHint("to import it: %s", pinset.DoPinAdd.With("FILE.car"))
	}
	return beginsAsJSON(start), nil
}

// beginsAsJSON tells JSON from other text that begins with a bracket, such as a link in Markdown.
func beginsAsJSON(text []byte) bool {
	text = bytes.TrimSpace(text)
	inner := bytes.TrimLeft(text, "[ \t\r\n")
	if bytes.HasPrefix(text, []byte("[")) {
		return len(inner) == 0 || inner[0] == '{' || inner[0] == '"' || bytes.HasPrefix(text, []byte("[[")) || json.Valid(text)
	}
	return bytes.HasPrefix(text, []byte("{"))
}

// source reads text in pieces of a limited size.
type source struct {
	*bufio.Reader
	breaks int   // number of line breaks that were read
	err    error // why the input has ended

	notUTF8 error // set at the first text in another encoding
}

// check notes a piece that is not UTF-8.
func (s *source) check(p piece) {
	if s.notUTF8 == nil && !utf8.ValidString(p.text) {
		s.notUTF8 = textfile.NotUTF8(p.line)
	}
}

// peek returns the next byte, or 0 at the end.
func (s *source) peek() byte {
	if s.err != nil {
		return 0
	}
	next, err := s.Peek(1)
	if err == nil && next[0] == 0 {
		err = textfile.NotUTF8(s.breaks + 1)
		s.notUTF8 = err
	}
	if err != nil {
		s.err = err
		return 0
	}
	return next[0]
}

// take reads the next byte if it is c, and reports whether it was.
func (s *source) take(c byte) bool {
	if s.peek() != c {
		return false
	}
	if c == '\n' {
		s.breaks++
	}
	_, _ = s.Discard(1) // the byte is in the buffer
	return true
}

// piece is a line or a string, or a part of a long one.
type piece struct {
	text      string
	line      int
	continues bool // whether the next piece belongs to it
	isTorn    bool // whether it ends where an address could go on
}

// until reads up to one of some bytes, or to the end of the line. A backslash hides a quote.
// After maxText bytes, it stops at the next byte that ends an address.
func (s *source) until(stops string) piece {
	p := piece{line: s.breaks + 1}
	var text strings.Builder
	isEscaped := false
	for c := s.peek(); c != 0 && c != '\n'; c = s.peek() {
		if strings.IndexByte(stops, c) >= 0 && (!isEscaped || c != '"') {
			break
		}
		if excess := text.Len() - maxText; excess > 0 && (utf8.RuneStart(c) || excess > 3*pinset.MaxAddress) {
			p.isTorn = excess > 2*pinset.MaxAddress || excess > pinset.MaxAddress && !isAlphanumeric(c)
			p.continues = p.isTorn || endsAddress(rune(c)) && !isEscaped
		}
		if p.continues {
			break
		}

		isEscaped = c == '\\' && !isEscaped
		text.WriteByte(c)
		_, _ = s.Discard(1) // the byte is in the buffer
	}

	p.text = text.String()
	return p
}

// field is the title or number of a column, or the keys that lead to a value in JSON.
type field struct {
	name   string
	parent *field
}

// isIn reports whether a field has a name such as "image" or "metadata.image", or lies below such a field.
func (f *field) isIn(name string) bool { return f != nil && (f.is(name) || f.parent.isIn(name)) }

func (f *field) is(name string) bool {
	if f == nil || name == "" {
		return false
	}
	before, isBelow := strings.CutSuffix(strings.ToLower(name), "."+strings.ToLower(f.name))
	return strings.EqualFold(f.name, name) || isBelow && f.parent.is(before)
}

func (f *field) String() string {
	if f == nil {
		return ""
	}
	return f.name
}

// peerFields contain peer IDs, the older of which look like CIDs.
var peerFields = []string{"allocations", "user_allocations", "peer_map", "peer", "peers", "peerid", "peer_id", "ipfs_peer_id"}

// hitsIn scans a piece of a file.
func hitsIn(p piece, f *field, scanner func(string) ([]hit, string)) (hits []hit, rest string) {
	hits, rest = scanner(p.text)
	switch {
	case p.isTorn:
		hits = append(hits, leftOut(Unreadable, p.text, "is too long for one word"))
	case len(hits) == 0 && rest != "" && rest != "null" && f.is("cid"):
		hits = append(hits, leftOut(NoAddress, p.text, "is not an address on IPFS"))
	}

	for i := range hits {
		hits[i].line = p.line
		hits[i].field = f
		if slices.ContainsFunc(peerFields, f.isIn) {
			hits[i].leaveOut(NoData, "is the ID of a peer")
		}
	}
	return hits, rest
}

// label is a text that could name an entry. The first one of the highest rank does.
type label struct {
	text, field string
	rank        int
}

const (
	rankText  = iota + 1
	rankBlank // a field for the name is empty, so other text is no name
	rankKey
	rankTitle // from here on, the field is meant as a name
	rankName
	rankChosen
)

func (c Choice) label(f *field, text string) label {
	l := label{text: shorten(strings.TrimSpace(text), pinset.MaxName), field: f.String(), rank: rankText}
	switch {
	case f.is(c.NameField):
		l.rank = rankChosen
	case f.is("name"):
		l.rank = rankName
	case slices.ContainsFunc([]string{"title", "titel", "titre", "título", "titolo", "filename", "file_name", "file"}, f.is):
		l.rank = rankTitle
	case l.text == "", f != nil && (sizeWithUnit.MatchString(l.text) || sizeTitle.MatchString(f.name)):
		return label{}
	}

	if l.text == "" {
		return label{rank: rankBlank}
	}
	return l
}

var (
	sizeWithUnit = regexp.MustCompile(`(?i)^\d[\d\pZ.,']*([kmgtp]i?b?|b|bytes)$`)
	sizeTitle    = regexp.MustCompile(`(?i)size|bytes|length|grö(ß|ss)e|taille|tamaño|^[kmgt]i?b$`)
	noTitle      = regexp.MustCompile(`://|^sep=|^(Qm|baf)[[:alnum:]]{10}`) // also a CID that is cut too short for scan
	reportTitles = []string{"state", "copies", "note"}                      // of the columns that a report against a file appends
)

func (l *label) consider(other label) {
	if other.rank > l.rank {
		*l = other
	}
}

// draft is an entry as a reader has found it.
type draft struct {
	line    int
	hits    []hit
	name    label
	mode    string // as `ipfs pin ls` prints it
	excerpt string // for the message if there are no hits

	cells     []string
	separator byte
	layout    layout
}

func (d draft) record(choice Choice) Record {
	r := Record{Line: d.line, Name: d.name.text, NameField: d.name.field, cells: d.cells, separator: d.separator, layout: d.layout}
	if len(d.hits) == 0 && d.separator == 0 {
		d.hits = []hit{leftOut(NoAddress, d.excerpt, "has no address on IPFS")}
	}

	seen := map[pinset.Address]bool{} // an entry often has a CID, and also its address at a gateway
	for _, h := range d.hits {
		if strings.HasPrefix(d.mode, "indirect") {
			h.leaveOut(Indirect, "is pinned indirectly")
		}
		isOther := len(choice.Fields) > 0 && !slices.ContainsFunc(choice.Fields, h.field.isIn)
		if isOther && (h.kind == "" || h.field != nil) {
			h.leaveOut(OtherField, "is in another field")
		}

		line := cmp.Or(h.line, d.line)
		if h.kind != "" {
			r.LeftOut = append(r.LeftOut, BadEntry{Line: line, Address: h.text, Kind: h.kind, Reason: h.reason})
		} else if !seen[h.address.V1()] {
			seen[h.address.V1()] = true
			r.Entries = append(r.Entries, Entry{Line: line, Address: h.text, Name: h.address.Name, Field: h.field.String(), Direct: d.mode == "direct", Renames: d.name.rank == rankChosen})
		}
	}

	used := names{}
	for i, e := range r.Entries {
		if len(r.Entries) == 1 {
			r.Name = cmp.Or(r.Name, shorten(e.Name, pinset.MaxName))
			r.Entries[i].Name = r.Name
		} else if r.Name == "" {
			r.Entries[i].Name = shorten(cmp.Or(e.Name, e.Field), pinset.MaxName)
		} else {
			r.Entries[i].Name = used.below(r.Name, cmp.Or(e.Field, e.Name, fmt.Sprint(i+1)))
		}
	}
	return r
}

// names counts how often each field of one entry has named an address.
type names map[string]int

// below returns NAME/FIELD, with a number if the field has several addresses.
func (n names) below(name, field string) string {
	field = shorten(field, pinset.MaxName/2)
	n[field]++
	if n[field] > 1 {
		field += fmt.Sprint("-", n[field])
	}
	return shorten(name, pinset.MaxName-len(field)-1) + "/" + field
}

// shorten returns valid UTF-8 of at most limit bytes. The result does not keep text in memory.
func shorten(text string, limit int) string {
	return strings.Clone(strings.ToValidUTF8(text[:min(len(text), limit)], ""))
}
