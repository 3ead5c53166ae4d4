package lists

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

const (
	maxDepth   = 100
	maxPending = 1000 // hits that wait for the object around them to end
	maxJoined  = 32   // an object with more addresses is a collection, and not one entry
)

// addressTitle matches the titles and keys that only say that an address follows, and so are no names.
var addressTitle = regexp.MustCompile(`(?i)^(ipfs|(ipfs|root|content)?[_ ]?(pin_?)?(cid|hash|address|ur[il]|link|root|pin|key)(e?s)?)$`)

// jsonReader finds the entries in a sequence of JSON values. It accepts any text. Each string with an
// address begins as an entry of its own. An object joins those inside it when it ends, because its name can come last.
type jsonReader struct {
	input  *source
	choice Choice
	yield  func(draft) bool

	pending []jsonDraft
	weight  int  // number of pending drafts and their hits
	sent    int  // number of drafts that have left pending
	stopped bool // whether yield has returned false
	isCut   bool // whether the input has ended inside a value
}

type jsonDraft struct {
	draft
	isObject bool
}

// place says where a value is.
type place struct {
	field     *field
	depth     int
	arrays    int  // number of arrays around it
	isElement bool // whether it is directly in an array
}

// keyLabel returns the key of a value as its name, as in {"1.png": CID}.
func (at place) keyLabel() label {
	if at.field == nil || at.isElement || addressTitle.MatchString(at.field.name) {
		return label{}
	}
	return label{text: at.field.name, rank: rankKey}
}

func (j *jsonReader) read(yield func(draft) bool) {
	j.yield = yield
	for j.next() != 0 {
		if !j.input.take('}') && !j.input.take(']') {
			j.value(place{}, j.count())
			j.flush(0)
		}
	}

	if j.isCut {
		j.add(draft{line: j.input.breaks + 1, hits: []hit{leftOut(Unreadable, "", "the JSON ends too early")}})
		j.flush(0)
	}
}

// next returns the first byte of the next token, or 0 at the end.
func (j *jsonReader) next() byte {
	for !j.stopped {
		c := j.input.peek()
		if strings.IndexByte(" \t\r\n,:", c) < 0 {
			return c
		}
		j.input.take(c)
	}
	return 0
}

// more reports whether an array or object goes on, and otherwise reads its end.
func (j *jsonReader) more() bool {
	if j.next() == 0 {
		j.isCut = true
		return false
	}
	return !j.input.take('}') && !j.input.take(']')
}

func (j *jsonReader) count() int { return j.sent + len(j.pending) }

func (j *jsonReader) add(d draft) {
	j.flush(maxPending)
	j.pending = append(j.pending, jsonDraft{draft: d})
	j.weight += 1 + len(d.hits)
}

// flush yields the oldest drafts, until the others have at most the given weight.
func (j *jsonReader) flush(weight int) {
	for j.weight > weight {
		d := j.pending[0].draft
		j.pending[0] = jsonDraft{}
		j.pending = j.pending[1:]
		j.sent++
		j.weight -= 1 + len(d.hits)
		j.stopped = j.stopped || !j.yield(d)
	}
}

// value reads a value, and returns the name that it offers to the object around it.
// The drafts from the number first on belong to it.
func (j *jsonReader) value(at place, first int) label {
	switch c := j.next(); {
	case c == 0 || c == '}' || c == ']':
	case c != '{' && c != '[':
		return j.scalar(at)
	case at.depth > maxDepth:
		j.input.take(c)
	case c == '{':
		return j.object(at, first)
	default:
		j.input.take(c)
		for j.more() {
			j.value(place{field: at.field, depth: at.depth + 1, arrays: at.arrays + 1, isElement: true}, j.count())
		}
	}
	return label{}
}

// scalar reads a string, a number, or text that is no JSON.
func (j *jsonReader) scalar(at place) label {
	isString := j.next() == '"'
	text, hasHits := j.text(at, false)
	if !hasHits && (at.depth == 0 || at.depth == 1 && at.arrays == 1 && isString) { // it is meant as an address
		j.add(draft{line: j.input.breaks + 1, excerpt: text})
	}

	l := j.choice.label(at.field, text)
	if (hasHits || !isString) && l.rank < rankName || !isString && text == "null" {
		return label{}
	}
	return l
}

// text scans a key or scalar, and returns its beginning.
func (j *jsonReader) text(at place, isKey bool) (text string, hasHits bool) {
	stops := `"{}[],`
	scanner := scan
	if j.input.take('"') {
		stops = `"`
		scanner = scanField
		defer j.input.take('"')
	}

	for more := true; more && !j.stopped; {
		p := j.input.until(stops)
		j.input.check(p)
		p.text = unquote(strings.TrimSpace(p.text))
		text = cmp.Or(text, shorten(p.text, maxWord))
		more = p.continues

		hits, _ := hitsIn(p, at.field, scanner)
		if len(hits) > 0 && (!isKey || hits[0].kind != NoAddress) {
			hasHits = true
			j.add(draft{line: p.line, hits: hits, name: at.keyLabel()})
		}
		if more {
			j.flush(0)
		}
	}
	return text, hasHits
}

func (j *jsonReader) object(at place, first int) label {
	own := draft{line: j.input.breaks + 1}
	isLink := false // whether it is {"/": CID}, which counts as a string
	j.input.take('{')

	for j.more() {
		start := j.count()
		key, isAddress := j.text(place{field: at.field, isElement: true}, true)
		isLink = key == "/"
		inner := place{field: at.field, depth: at.depth + 1, arrays: at.arrays, isElement: isAddress}
		if !isAddress && !isLink {
			inner.field = &field{name: shorten(key, maxQuoted), parent: at.field}
		}

		switch l := j.value(inner, start); {
		case isAddress && l.text != "":
			j.join(start, draft{line: j.input.breaks + 1, name: l})
		case l.rank < rankChosen && (inner.field.is("type") || inner.field.is("mode")):
			own.mode = cmp.Or(l.text, own.mode)
		default:
			own.name.consider(l)
		}
	}

	offer := own.name
	own.name.consider(at.keyLabel())
	switch isRow := at.depth == 0 || at.isElement && at.arrays == 1; {
	case j.count() == first && isRow:
		own.excerpt = cmp.Or(own.name.text, "{…}")
		j.add(own)
	case !isLink && (at.isElement || own.name.text != "" || own.mode != ""):
		j.join(first, own)
	}

	// Services put the name of a pin into an object of its own.
	isMetadata := at.field.is("metadata") || at.field.is("meta")
	isChosen := offer.rank == rankChosen && strings.Contains(j.choice.NameField, at.field.String()+".")
	if isChosen || isMetadata && offer.rank >= rankTitle {
		return offer
	}
	return label{}
}

// join makes one entry of the drafts from the number first on. Inner objects stay apart if they have
// another name, or if the outer one has none.
func (j *jsonReader) join(first int, own draft) {
	if first < j.sent {
		return
	}

	var apart []jsonDraft
	inside := j.pending[first-j.sent:]
	for _, d := range inside {
		isNamed := d.name.rank >= min(own.name.rank, rankTitle) && d.name != own.name
		hasMode := d.mode == "direct" || strings.HasPrefix(d.mode, "indirect")
		if (d.isObject || len(d.hits) == 0) && (isNamed || hasMode || own.name.rank < rankTitle) {
			apart = append(apart, d)
		} else {
			own.hits = append(own.hits, d.hits...)
		}
	}
	if len(own.hits) == 0 || len(own.hits) > maxJoined {
		return
	}

	j.weight += 1 + len(apart) - len(inside)
	j.pending = append(j.pending[:first-j.sent], slices.Insert(apart, 0, jsonDraft{own, true})...)
}
