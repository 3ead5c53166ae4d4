package pinningapi

import (
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/pinset"
)

// Limits from the specification.
const (
	maxName      = 255 // in characters
	maxCIDs      = 10
	maxMeta      = 1000
	maxLimit     = 1000
	defaultLimit = 10
)

const maxOrigin = 512 // maximum length of an origin in a pin, in bytes

// pinObject is what a client asks for.
type pinObject struct {
	CID     string            `json:"cid"`
	Name    string            `json:"name,omitempty"`
	Origins []string          `json:"origins,omitempty"`
	Meta    map[string]string `json:"meta,omitempty"`
}

// parseRequest reads the body of a POST. Its errors have KindInvalid, and name the field.
func parseRequest(body io.Reader) (r request, err error) {
	var p pinObject
	d := json.NewDecoder(body)
	d.DisallowUnknownFields()
	err = d.Decode(&p)
	switch wrongType, isWrongType := errors.AsType[*json.UnmarshalTypeError](err); {
	case isWrongType && wrongType.Field != "":
		return r, pinset.Invalid("%s: a JSON %s is not allowed here", wrongType.Field, wrongType.Value)
	case err != nil:
		return r, pinset.Invalid("body: %w", err).WithHint("send a JSON object with cid, and optionally name, origins and meta")
	case d.More():
		return r, pinset.Invalid("body: want one JSON object, and nothing after it")
	case p.CID == "":
		return r, pinset.Invalid("cid: missing")
	case len(p.Meta) > maxMeta:
		return r, pinset.Invalid("meta: %d entries, but the limit is %d", len(p.Meta), maxMeta)
	}

	if r.cid, err = parseCID(p.CID); err != nil {
		return r, err
	}
	if r.cid.Type() == cid.Libp2pKey {
		return r, pinset.Invalid("cid %q: this is an IPNS name, and only data can be pinned", p.CID)
	}

	// Origins are only hints, and a newer Kubo can have transports that pinfold does not know.
	origins := slices.DeleteFunc(slices.Clone(p.Origins), func(o string) bool {
		_, err := peer.AddrInfoFromString(o)
		return err != nil || len(o) > maxOrigin
	})
	if len(origins) == 0 && len(p.Origins) > 0 {
		return r, pinset.Invalid("origins: %.100q is not a multiaddress of up to %d bytes that ends in /p2p/ and a peer ID", p.Origins[0], maxOrigin)
	}

	r.CID = p.CID
	if _, err := cid.Decode(r.CID); err != nil { // members read only a plain CID in the record
		r.CID = r.cid.String()
	}
	r.Name = p.Name
	r.Origins = httpserver.BestAddrs(origins, maxAddresses)
	r.Meta = p.Meta
	return r, checkName(p.Name)
}

func parseCID(text string) (cid.Cid, error) {
	k, err := pinset.ParseRoot(text)
	if err != nil {
		return k, pinset.Invalid("cid %.100q: want a CID without a path", text)
	}
	return k, nil
}

func checkName(name string) error {
	if n := utf8.RuneCountInString(name); n > maxName {
		return pinset.Invalid("name: %d characters, but the limit is %d", n, maxName)
	}
	return nil
}

// query contains the filters of a list.
type query struct {
	cids          []cid.Cid
	name          *string
	match         string
	statuses      []string
	before, after *time.Time
	meta          map[string]string
	limit         int
}

var filters = []string{"cid", "name", "match", "status", "before", "after", "limit", "meta"}

// parseQuery reads the filters of a list. Its errors have KindInvalid, and name the filter.
func parseQuery(raw string) (query, error) {
	q := query{match: "exact", statuses: []string{pinned}, limit: defaultLimit, meta: map[string]string{}}
	values, err := url.ParseQuery(raw)
	if err != nil {
		return q, pinset.Invalid("query: %w", err)
	}

	for _, key := range slices.Sorted(maps.Keys(values)) {
		if len(values[key]) > 1 && key != "cid" && key != "status" {
			return q, pinset.Invalid("%s: given %d times, but only one is allowed", key, len(values[key]))
		}
		if err := q.set(key, strings.Join(values[key], ",")); err != nil {
			return q, err
		}
	}
	return q, nil
}

func (q *query) set(key, value string) (err error) {
	switch key {
	case "cid":
		return q.setCIDs(strings.Split(value, ","))
	case "name":
		q.name = &value
		return checkName(value)
	case "match":
		q.match = value
		return oneOf(key, []string{value}, "exact", "iexact", "partial", "ipartial")
	case "status":
		q.statuses = strings.Split(value, ",")
		return oneOf(key, q.statuses, queued, pinning, pinned, failed)
	case "before":
		q.before, err = parseTime(key, value)
	case "after":
		q.after, err = parseTime(key, value)
	case "limit":
		n, _ := strconv.Atoi(value) // 0 for a word, and the largest int after an overflow
		if n < 1 {
			return pinset.Invalid("limit %q: want a number from 1 to %d", value, maxLimit)
		}
		q.limit = min(n, maxLimit)
	case "meta":
		if err := json.Unmarshal([]byte(value), &q.meta); err != nil || q.meta == nil {
			return pinset.Invalid(`meta %.100q: want a JSON object of strings, such as {"app":"photos"}`, value)
		}
	default:
		name, isMeta := strings.CutPrefix(key, "meta[") // as the JavaScript client writes it
		if !isMeta || !strings.HasSuffix(name, "]") {
			return pinset.Invalid("unknown filter %q: want one of %s", key, strings.Join(filters, ", ")).Suggest(key, filters)
		}
		q.meta[strings.TrimSuffix(name, "]")] = value
	}
	return err
}

func (q *query) setCIDs(texts []string) error {
	if len(texts) > maxCIDs {
		return pinset.Invalid("cid: %d CIDs, but the limit is %d", len(texts), maxCIDs)
	}
	for _, text := range texts {
		k, err := parseCID(text)
		if err != nil {
			return err
		}
		if k = pinset.V1(k); !slices.Contains(q.cids, k) {
			q.cids = append(q.cids, k)
		}
	}
	return nil
}

func oneOf(key string, values []string, allowed ...string) error {
	for _, v := range values {
		if !slices.Contains(allowed, v) {
			return pinset.Invalid("%s %q: want one of %s", key, v, strings.Join(allowed, ", "))
		}
	}
	return nil
}

func parseTime(key, value string) (*time.Time, error) {
	t, err := time.Parse(time.RFC3339, value)
	if err != nil {
		return nil, pinset.Invalid("%s %q: want a time such as 2030-07-27T17:32:28Z", key, value)
	}
	return &t, nil
}

// selects reports whether a request passes the filters for name, time and meta.
func (q *query) selects(r request) bool {
	if q.before != nil && !r.created().Before(*q.before) || q.after != nil && !r.created().After(*q.after) {
		return false
	}
	for key, want := range q.meta {
		if got, ok := r.Meta[key]; !ok || got != want {
			return false
		}
	}

	if q.name == nil {
		return true
	}
	name := r.Name
	want := *q.name
	if strings.HasPrefix(q.match, "i") {
		name = foldCase(name)
		want = foldCase(want)
	}
	return name == want || strings.HasSuffix(q.match, "partial") && strings.Contains(name, want)
}

func foldCase(s string) string { return strings.ToLower(strings.ToUpper(s)) }
