package httpapi

import (
	"fmt"
	"iter"
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/pinner"
	"github.com/pinfold/pinfold/pinset"
)

// params contains the query parameters of a request.
type params struct{ url.Values }

// invalidRequest is the panic value for an invalid request. call.serve sends the error to
// the client.
type invalidRequest struct{ error }

func catchInvalidRequest(err *error) {
	switch e := recover().(type) {
	case nil:
	case invalidRequest:
		*err = e.error
	default:
		panic(e)
	}
}

// check returns an error if a parameter is unknown or repeated.
func (p params) check(known []string) error {
	for name, given := range p.Values {
		if !isKnown(name, known) {
			return unknownParam(name, known)
		}
		if len(given) > 1 {
			return pinset.Invalid("query parameter %s is given %d times, with the values %q: use it only once", name, len(given), given)
		}
	}
	return nil
}

func isKnown(name string, known []string) bool {
	return slices.ContainsFunc(known, func(k string) bool {
		prefix, open := strings.CutSuffix(k, "*")
		return name == k || open && strings.HasPrefix(name, prefix) && name != prefix
	})
}

func unknownParam(name string, known []string) error {
	if len(known) == 0 {
		return pinset.Invalid("query parameter %q: this path has no parameters", name)
	}
	return pinset.Invalid("query parameter %q does not exist here, but these do: %s", name, strings.Join(known, ", ")).Suggest(name, known)
}

func (p params) bad(name, want string) {
	p.fail(pinset.Invalid("query parameter %s: %q: want %s", name, p.Get(name), want))
}

func (p params) fail(err error) { panic(invalidRequest{err}) }

func (p params) flag(name string) bool { return p.flagOr(name, false) }

func (p params) flagOr(name string, defaultValue bool) bool {
	v := p.Get(name)
	if v == "" {
		return defaultValue
	}
	on, err := strconv.ParseBool(v)
	if err != nil {
		p.bad(name, "true or false")
	}
	return on
}

// integer reads a whole number. It cuts a limit that is too large, because a list may always be shorter.
func (p params) integer(name string, defaultValue, lowest, highest int) int {
	v := p.Get(name)
	if v == "" {
		return defaultValue
	}

	n, err := strconv.Atoi(v)
	switch {
	case err == nil && lowest <= n && n <= highest:
	case name == "limit" && n >= highest: // after an overflow, n is the largest int
		return highest
	case highest == math.MaxInt32:
		p.bad(name, fmt.Sprintf("a whole number of at least %d", lowest))
	default:
		p.bad(name, fmt.Sprintf("a whole number from %d to %d", lowest, highest))
	}
	return n
}

func (p params) duration(name string, defaultValue time.Duration) time.Duration {
	v := p.Get(name)
	if v == "" {
		return defaultValue
	}
	d, err := pinset.ParseDuration(v)
	if err != nil || d <= 0 {
		p.bad(name, "a duration, as in 2h")
	}
	return d
}

// pastTime reads a time in the format of RFC 3339, or how long ago it was, such as 48h.
func (p params) pastTime(name string, now time.Time) time.Time {
	v := p.Get(name)
	if v == "" {
		return time.Time{}
	}
	at, err := api.ParsePast(v, now)
	if err != nil {
		p.fail(pinset.Wrap(pinset.KindInvalid, err, "query parameter %s", name))
	}
	return at
}

func (p params) oneOf(name string, possible ...string) string {
	v := p.Get(name)
	if v != "" && !slices.Contains(possible, v) {
		p.bad(name, english.WordSeries(possible, "or"))
	}
	return v
}

// optional returns nil if the parameter is missing, and otherwise its value, which can be "".
func (p params) optional(name string) *string {
	if !p.Has(name) {
		return nil
	}
	return new(p.Get(name))
}

// words reads a comma-separated list.
func (p params) words(name string) []string {
	v := p.Get(name)
	if v == "" {
		return nil
	}
	return strings.Split(v, ",")
}

func (p params) cids(name string) (out []cid.Cid) {
	for _, s := range p.words(name) {
		c, err := pinset.ParseRoot(s)
		if err != nil {
			p.bad(name, "CIDs separated by commas; "+strconv.Quote(s)+" is not a CID")
		}
		out = append(out, c)
	}
	return out
}

// parseAddress reads the variable in the path of a request. Its errors name that variable.
func parseAddress(s string) (pinset.Address, error) {
	a, err := pinset.ParseExactAddress(s)
	return a, pinset.Wrap(pinset.KindInvalid, err, "cid")
}

const waitLimit = 2 * time.Minute

// waitGoal parses the query parameter "wait", which docs/openapi.json describes.
func (p params) waitGoal() pinner.Goal {
	w := pinner.Goal{Limit: p.duration("wait-timeout", waitLimit)}
	for _, s := range p.words("wait") {
		what, count, counted := strings.Cut(s, ":")
		n, err := strconv.Atoi(count)
		switch {
		case what == "accepted" && !counted:
		case what == "sloppy" && !counted:
			w.Quorum = pinner.Sloppy
		case what == "pinned" && !counted:
			w.Quorum = pinner.Safe
		case what == "pinned" && err == nil && n > 0 && n <= pinset.MaxCopies:
			w.Quorum = pinner.Count
			w.Copies = n
		case what == "seen" && err == nil && n > 0 && n <= pinset.MaxCopies:
			w.Seen = n
		default:
			p.bad("wait", "accepted, seen:N, sloppy, pinned:N or pinned, where N is at least 1")
		}
	}
	return w
}

// copiesGoal is like waitGoal, for a request that can wait only for copies.
func (p params) copiesGoal() pinner.Goal {
	goal := p.waitGoal()
	if goal.Seen > 0 {
		p.bad("wait", "sloppy, pinned or pinned:N, because this request can wait only for copies")
	}
	return goal
}

var filterParams = []string{"name", "prefix", "address", "owner", "tags", "since", "before", "sort", "limit", "cursor"}

// pinFilter filters, sorts and limits a list of pins.
type pinFilter struct {
	pinset.PinQuery
	limit int  // maximum number of elements in the response, 0 for no limit
	given bool // whether the request has any of the filterParams except "owner"
}

// pinFilter reads the parameters listed in filterParams. If the token is bound to an
// owner, the filter selects only the pins of that owner.
func (c *call) pinFilter() (q pinFilter) {
	var err error
	p := c.params
	q.Name = p.Get("name")
	q.Prefix = p.Get("prefix")
	q.Tags = p.words("tags")
	q.Since = p.pastTime("since", c.s.now())
	q.Before = p.pastTime("before", c.s.now())
	switch {
	case q.Name != "" || q.Prefix != "":
		q.Order = pinset.ByName
	case !q.Since.IsZero() || !q.Before.IsZero():
		q.Order = pinset.ByDate
	}

	if text := p.Get("address"); text != "" {
		at, err := pinset.ParseExactAddress(text)
		if err != nil || at.Path == "" {
			p.bad("address", "an address with a path, such as CID/1.png")
		}
		q.Address = at.String()
		q.Kind = pinset.AddressPins
	}
	if text := p.Get("sort"); text != "" {
		if q.Order, err = pinset.ParseOrder(text); err != nil {
			p.bad("sort", "cid, name or date")
		}
	}

	q.limit = p.integer("limit", 0, 1, math.MaxInt32)
	if q.After, err = pinset.ParseCursor(p.Get("cursor")); err != nil {
		p.bad("cursor", "the cursor from the end of an earlier list")
	}
	if !q.After.IsZero() && q.After.Order != q.Order {
		p.bad("cursor", "the cursor from the end of a list sorted by "+q.Order.String())
	}

	q.given = slices.ContainsFunc(filterParams, func(name string) bool { return name != "owner" && p.Has(name) })
	q.Owner, q.Owned = c.listedOwner()
	return q
}

// withLimit shortens a list, and puts a cursor for the rest into the trailer.
func withLimit[T any](c *call, q pinFilter, seq iter.Seq2[T, error], lastPin func(*T) *pinset.Pin) iter.Seq2[T, error] {
	if q.limit == 0 {
		return seq
	}
	return func(yield func(T, error) bool) {
		var at pinset.Cursor
		n := 0
		for v, err := range seq {
			if err == nil && n == q.limit {
				c.w.Header().Set(api.TrailerCursor, at.String())
				return
			}
			if err == nil {
				n++
				at = pinset.CursorAt(q.Order, lastPin(&v))
			}
			if !yield(v, err) {
				return
			}
		}
	}
}

// pinStatuses yields the status of each CID that has a matching pin. The field Pins
// contains only matching pins. Unless the order is ByCID, a CID with several matching
// pins appears once for each of them.
func (c *call) pinStatuses(q pinFilter, local bool) iter.Seq2[pinset.Summary, error] {
	if q.Order == pinset.ByCID {
		return api.Filter(c.daemon.StatusAll(c.ctx(), local), func(s *pinset.Summary) bool {
			s.Pins = slices.DeleteFunc(slices.Clone(s.Pins), func(p pinset.Pin) bool {
				return !q.Match(&p) || !q.After.IsZero() && strings.Compare(p.Key(), q.After.Key) <= 0
			})
			return len(s.Pins) > 0
		})
	}

	return func(yield func(pinset.Summary, error) bool) {
		var s pinset.Summary
		at := cid.Undef
		for p, err := range c.daemon.QueryPins(c.ctx(), q.PinQuery) {
			if err == nil && !p.CID.Equals(at) {
				at = p.CID
				s, err = c.daemon.Status(c.ctx(), at, local)
			}
			s.Pins = []pinset.Pin{p}
			if !yield(s, err) || err != nil {
				return
			}
		}
	}
}

func pinsOf(seq iter.Seq2[pinset.Summary, error]) iter.Seq2[pinset.Pin, error] {
	return func(yield func(pinset.Pin, error) bool) {
		for s, err := range seq {
			if err != nil {
				yield(pinset.Pin{}, err)
				return
			}
			for _, p := range s.Pins {
				if !yield(p, nil) {
					return
				}
			}
		}
	}
}
