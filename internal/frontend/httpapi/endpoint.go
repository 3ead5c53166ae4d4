package httpapi

import (
	"cmp"
	"fmt"
	"iter"
	"math"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/pinset"
)

// declared returns the route of an endpoint that is declared as an api.Endpoint or an
// api.Stream.
func declared(r api.Route) route {
	parameters := api.Parameters(r.In)
	out := route{method: r.Method, path: r.Path, scope: r.Scope, beforePinset: r.BeforePinset}
	for _, p := range parameters {
		if p.In == "query" {
			out.query = append(out.query, p.Name)
		}
	}

	out.handle = func(c *call) error {
		if owner, bound := c.caller().Bound(); bound && !r.ForOwners {
			return pinset.Forbidden("%s may not %s %s: it may see only the items of owner %q", c.grant.Name(), r.Method, r.Path, owner).
				WithHint("use a token without an owner")
		}

		in := reflect.New(r.In).Elem()
		for _, p := range parameters {
			c.read(p, in.FieldByIndex(p.Field.Index))
		}

		if r.Path == api.Watch.Path || r.Stream != nil && c.params.flag("follow") {
			if !c.s.watchers.TryAcquire(1) {
				return pinset.Errorf(pinset.KindUnavailable, "%d programs and pages already watch this computer, which is the limit", maxWatchers).
					WithHint("close some of them")
			}
			defer c.s.watchers.Release(1)
		}

		ctx := api.WithCaller(c.ctx(), c.caller())
		if r.Stream != nil {
			return lines(c, c.whileAuthorised(r.Stream(ctx, in.Interface())), appendJSON)
		}

		answer, err := r.Call(ctx, in.Interface())
		if _, empty := answer.(api.None); empty {
			return c.done(err)
		}
		return c.json(answer, err)
	}
	return out
}

// whileAuthorised ends a stream with an error once its token is revoked or has expired. Some streams never end by
// themselves, so each line needs a valid token.
func (c *call) whileAuthorised(stream iter.Seq2[any, error]) iter.Seq2[any, error] {
	if c.token == "" {
		return stream
	}
	return func(yield func(any, error) bool) {
		for line, err := range stream {
			if err == nil {
				_, err = c.s.deps.Authorise(c.ctx(), c.token)
			}
			if !yield(line, err) {
				return
			}
		}
	}
}

// read stores the value of a parameter in its field. An invalid value fails the request.
func (c *call) read(p api.Parameter, field reflect.Value) {
	switch p.In {
	case "body":
		c.body(field.Addr().Interface())
	case "query":
		c.readQuery(p, field)
	default:
		switch v := field.Addr().Interface().(type) {
		case *cid.Cid:
			*v = c.cid()
		case *peer.ID:
			*v = c.peerID()
		default:
			field.SetString(c.arg)
		}
	}
}

var selectors = []string{"name", "cids", "keys", "since", "by", "subject"}

func (c *call) readQuery(p api.Parameter, field reflect.Value) {
	q := c.params
	name := p.Name
	tag := p.Field.Tag
	if q.Get(name) == "" && tag.Get("default") != "" {
		q = params{url.Values{name: {tag.Get("default")}}}
	}

	// Without its selector, a change would apply to more than it names.
	isEmpty := q.Has(name) && q.Get(name) == ""
	if isEmpty && slices.Contains(selectors, name) && c.r.Method != http.MethodGet {
		q.bad(name, "a value that is not empty")
	}

	isMissing := q.Get(name) == "" && tag.Get("required") != ""
	switch v := field.Addr().Interface().(type) {
	case *bool:
		*v = q.flag(name)
	case *int:
		highest, _ := strconv.Atoi(tag.Get("max")) // 0 if there is no such tag
		*v = q.integer(name, 0, 0, cmp.Or(highest, math.MaxInt32))
	case *time.Duration:
		if d, err := pinset.ParseDuration(q.Get(name)); err != nil || d != 0 || tag.Get("zero") == "" {
			*v = q.duration(name, 0)
		}
	case *time.Time:
		*v = q.pastTime(name, c.s.now())
	case *[]cid.Cid:
		*v = q.cids(name)
	case **string:
		*v = q.optional(name)
	case *peer.ID:
		var err error
		if *v, err = peer.Decode(q.Get(name)); isMissing || err != nil && q.Get(name) != "" {
			q.bad(name, "the peer ID of a member")
		}
	case *[]peer.ID:
		for _, word := range q.words(name) {
			id, err := peer.Decode(word)
			if err != nil {
				q.bad(name, "peer IDs, separated by commas")
			}
			*v = append(*v, id)
		}
	case *[]pinset.State:
		for _, word := range q.words(name) {
			state, err := pinset.ParseState(word)
			if err != nil {
				q.bad(name, fmt.Sprint("some of ", pinset.States(), ", separated by commas"))
			}
			*v = append(*v, state)
		}
	default:
		readText(q, p, field)
	}

	if isMissing {
		q.bad(name, cmp.Or(english.WordSeries(strings.Split(tag.Get("oneof"), ","), "or"), "a value"))
	}
}

// readText reads a parameter whose field is a string or a slice of strings.
func readText(q params, p api.Parameter, field reflect.Value) {
	switch possible := p.Field.Tag.Get("oneof"); {
	case field.Kind() == reflect.Slice:
		for _, word := range q.words(p.Name) {
			field.Set(reflect.Append(field, reflect.ValueOf(word).Convert(field.Type().Elem())))
		}
	case possible != "":
		field.SetString(q.oneOf(p.Name, strings.Split(possible, ",")...))
	default:
		field.SetString(q.Get(p.Name))
	}
}
