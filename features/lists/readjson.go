package lists

import (
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"strings"

	"github.com/pinfold/pinfold/pinset"
)

const (
	maxToken = 4 << 20 // in bytes; metadata can contain a picture as a string
	maxDepth = 100
)

var errStopped = errors.New("the caller has stopped reading")

// jsonReader finds the records in a sequence of JSON values.
type jsonReader struct {
	decoder *json.Decoder
	limit   *io.LimitedReader // what the decoder may still read for one token
	emit    func(Record) bool
}

// fields is what the strings in one JSON object say about a record.
type fields struct {
	cid, address string // the field "cid", and the first other one that is an address
	name, text   string // the field "name", and the first other one that is no address
	mode         string
}

func readJSON(input io.Reader, emit func(Record) bool) error {
	j := &jsonReader{limit: &io.LimitedReader{R: input}, emit: emit}
	j.decoder = json.NewDecoder(j.limit)
	j.decoder.UseNumber()
	for {
		first, err := j.token()
		if err == io.EOF {
			return nil
		}
		if err == nil {
			err = j.element(first, 0, false)
		}

		switch err {
		case nil:
			continue
		case errStopped:
			return nil
		case io.EOF:
			err = io.ErrUnexpectedEOF
		}
		return pinset.Invalid("cannot read the JSON after byte %d: %w", j.decoder.InputOffset(), err)
	}
}

func (j *jsonReader) token() (json.Token, error) {
	j.limit.N = maxToken
	t, err := j.decoder.Token()
	if err != nil && j.limit.N == 0 {
		err = errors.New("a value is too long")
	}
	return t, err
}

// element reads a value that is no field of a record. If quiet is set, it yields nothing.
func (j *jsonReader) element(first json.Token, depth int, quiet bool) error {
	f, err := j.value(first, depth, quiet)
	if err != nil || quiet {
		return err
	}
	if depth <= 1 && first != json.Delim('{') { // a string in the outer array is meant as an address
		f.cid = f.text
	}
	return j.yield(f)
}

func (j *jsonReader) yield(f fields) error {
	address := cmp.Or(f.cid, f.address)
	if address == "" || strings.HasPrefix(f.mode, "indirect") {
		return nil
	}
	if !j.emit(newRecord(0, address, cmp.Or(f.name, f.text), f.mode == "direct")) {
		return errStopped
	}
	return nil
}

// value reads the value that begins with a token. It yields the records inside it, and returns
// the value's own fields.
func (j *jsonReader) value(first json.Token, depth int, quiet bool) (f fields, err error) {
	if text, ok := first.(string); ok {
		f.set("", text)
		return f, nil
	}
	if _, ok := first.(json.Delim); !ok {
		return f, nil
	}
	if depth > maxDepth {
		return f, errors.New("it is nested too deeply")
	}

	for {
		next, err := j.token()
		switch {
		case err != nil:
		case next == json.Delim('}') || next == json.Delim(']'):
			return f, nil
		case first == json.Delim('['):
			err = j.element(next, depth+1, quiet)
		default:
			key, _ := next.(string)
			err = j.field(&f, key, depth+1, quiet)
		}
		if err != nil {
			return f, err
		}
	}
}

// field reads the value of one key of an object.
func (j *jsonReader) field(f *fields, key string, depth int, quiet bool) error {
	first, err := j.token()
	if err != nil {
		return err
	}
	if text, ok := first.(string); ok && !isAddress(key) {
		f.set(strings.ToLower(key), text)
		return nil
	}

	// The rest of a pin can name peers, whose IDs look like CIDs.
	quiet = quiet || f.cid != ""
	inner, err := j.value(first, depth+1, quiet)
	switch {
	case err != nil || quiet:
		return err
	case strings.EqualFold(key, "cid") && inner.address != "": // {"cid": {"/": "bafy…"}}
		f.cid = inner.address
		return nil
	case isAddress(key):
		inner.cid = key
	}
	return j.yield(inner)
}

func (f *fields) set(key, text string) {
	switch {
	case key == "cid":
		f.cid = text
	case key == "type" || key == "mode":
		f.mode = text
	case isAddress(text):
		f.address = cmp.Or(f.address, text)
	case key == "name":
		f.name = text
	default:
		f.text = cmp.Or(f.text, text)
	}
}
