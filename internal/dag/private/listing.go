package private

import (
	"encoding/base64"
	"fmt"
	"io/fs"
	"strconv"
	"strings"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// The kinds of entries.
const (
	kindFile = "f"
	kindDir  = "d"
	kindLink = "l"
)

// topFolder is the name of a folder in the index. Its real name stays out, so that renaming it changes nothing.
const topFolder = "."

// unnamedFile is the name of a single file that has come from the standard input.
const unnamedFile = "file"

const (
	maxListingPiece = 1 << 20
	maxListing      = 512 << 20 // of one folder, which is about a million entries
	maxTotal        = 1 << 60   // so that sums cannot overflow
	maxTarget       = 64 << 10  // of a symbolic link
)

// line is one piece of an entry.
type line struct {
	Piece
	kind    string
	mode    fs.FileMode // 0 if none is stored
	modTime time.Time   // zero if none is stored
	total   uint64      // bytes of the files that the piece has or lists, at any depth
	name    string
}

// A listing's errors quote nothing of it, because they can reach a log.
var errListing = pinset.Invalid("this private item has a listing that is not valid")

// String returns the fields SIZE OBJECT KEY SUM HEAD.
func (p Piece) String() string {
	b64 := base64.RawStdEncoding.EncodeToString
	return strconv.Itoa(p.Size) + " " + p.Object.String() + " " + p.Key + " " + b64(p.Sum[:]) + " " + b64(p.Head)
}

// ParsePiece is the inverse of Piece.String.
func ParsePiece(text string) (Piece, error) { return parsePiece(strings.Split(text, " ")) }

func parsePiece(fields []string) (p Piece, err error) {
	if len(fields) != 5 {
		return p, errListing
	}
	size, sizeErr := strconv.ParseUint(fields[0], 10, 32)
	object, objectErr := cid.Decode(fields[1])
	sum, sumErr := base64.RawStdEncoding.DecodeString(fields[3])
	head, headErr := base64.RawStdEncoding.DecodeString(fields[4])
	if sizeErr != nil || objectErr != nil || sumErr != nil || headErr != nil {
		return p, errListing
	}
	if size > MaxPiece || len(sum) != len(p.Sum) || IsMadeUp(object) {
		return p, errListing
	}
	return Piece{Size: int(size), Object: object, Key: strings.Clone(fields[2]), Sum: Sum(sum), Head: head}, nil
}

// dateBits is the size of the signed number of seconds in a date.
const dateBits = 48

// isStorable reports whether a reader takes a date. Some programs write microseconds in place of seconds.
func isStorable(date time.Time) bool {
	const limit = 1 << (dateBits - 1)
	return !date.IsZero() && date.Unix() >= -limit && date.Unix() < limit
}

func (l line) appendTo(text []byte) []byte {
	date := "-"
	if isStorable(l.modTime) {
		date = fmt.Sprintf("%d.%09d", l.modTime.Unix(), l.modTime.Nanosecond())
	}
	text = fmt.Appendf(text, "%s %s %o %s %d ", l.kind, l.Piece, l.mode.Perm(), date, l.total)

	for _, b := range []byte(l.name) {
		if b <= ' ' || b > '~' || b == '\\' {
			text = fmt.Appendf(text, `\0%03o`, b)
		} else {
			text = append(text, b)
		}
	}
	return append(text, '\n')
}

func parseLine(text string) (l line, err error) {
	fields := strings.SplitN(text, " ", 11)
	if len(fields) != 10 {
		return l, errListing
	}
	if l.Piece, err = parsePiece(fields[1:6]); err != nil {
		return l, err
	}

	l.kind = strings.Clone(fields[0])
	mode, modeErr := strconv.ParseUint(fields[6], 8, 9)
	l.mode = fs.FileMode(mode)
	if l.total, err = strconv.ParseUint(fields[8], 10, 60); err != nil || modeErr != nil {
		return l, errListing
	}
	if fields[7] != "-" {
		before, after, _ := strings.Cut(fields[7], ".")
		seconds, secondsErr := strconv.ParseInt(before, 10, dateBits)
		nanos, nanosErr := strconv.ParseUint(after, 10, 30)
		if secondsErr != nil || nanosErr != nil {
			return l, errListing
		}
		l.modTime = time.Unix(seconds, int64(nanos))
	}

	l.name, err = unescape(fields[9])
	return l, err
}

func unescape(text string) (string, error) {
	var name []byte
	for {
		before, after, isEscape := strings.Cut(text, `\`)
		name = append(name, before...)
		if !isEscape {
			return string(name), nil
		}
		b, err := strconv.ParseUint(after[:min(len(after), 4)], 8, 8)
		if err != nil || len(after) < 4 {
			return "", errListing
		}
		name, text = append(name, byte(b)), after[4:]
	}
}

func isValidName(name string) bool {
	return name != "" && name != "." && name != ".." && !strings.ContainsAny(name, "/\x00")
}

// entry has the lines of one file, folder or link.
type entry []line

func (e entry) total() (bytes uint64) {
	for _, l := range e {
		bytes = min(bytes+l.total, maxTotal)
	}
	return bytes
}

// parseListing returns the entries of a folder, or with isIndex the one at the top. The text is hostile.
func parseListing(text string, isIndex bool) (entries []entry, err error) {
	for row := range strings.Lines(text) {
		row, isWhole := strings.CutSuffix(row, "\n")
		l, err := parseLine(row)
		if err != nil || !isWhole {
			return nil, errListing
		}
		isKnown := l.kind == kindFile || l.kind == kindDir || l.kind == kindLink && l.Size <= maxTarget
		if !isKnown || !isIndex && !isValidName(l.name) {
			return nil, errListing
		}

		// The names are sorted, so none can come twice.
		switch last := len(entries) - 1; {
		case last < 0 || entries[last][0].name < l.name:
			entries = append(entries, entry{l})
		case entries[last][0].name == l.name && entries[last][0].kind == l.kind && l.kind != kindLink:
			entries[last] = append(entries[last], l)
		default:
			return nil, errListing
		}
	}

	if isIndex && len(entries) != 1 {
		return nil, errListing
	}
	return entries, nil
}

func (e entry) pieces() []Piece {
	all := make([]Piece, len(e))
	for i, l := range e {
		all[i] = l.Piece
	}
	return all
}
