package restclient

import (
	"context"
	"iter"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/pinset"
)

// PinWith pins a path of the form CID/name/name, or the URL ipfs:CID/name. The options are the query parameters of POST
// /pins/{path} in docs/openapi.json.
//
// If the CID is pinned already, these options replace all but the name, unless you pass merge=true. To
// only wait for its copies, use StatusWith.
func (c *Client) PinWith(ctx context.Context, path string, options url.Values) (api.Pin, error) {
	path = escapePath(path)
	if strings.Contains(path, "/") && !strings.HasPrefix(path, "ipfs:") {
		path = "ipfs/" + path
	}
	return post[api.Pin](ctx, c, "/pins/"+path, options)
}

func ownerQuery(owner string) url.Values {
	q := url.Values{}
	if owner != "" {
		q.Set("owner", owner)
	}
	return q
}

// Unpin removes one owner's pin and returns it.
func (c *Client) Unpin(ctx context.Context, r pinset.Removal) (removed api.Pin, err error) {
	q := ownerQuery(r.Owner)
	q.Set("batch", strconv.FormatUint(r.Batch, 10))
	q.Set("force", strconv.FormatBool(r.Force))
	if r.AllVersions {
		q.Set("all-versions", "true")
	}
	err = c.doJSON(ctx, request{method: http.MethodDelete, path: "/pins/" + r.CID.String(), query: q}, &removed)
	return removed, err
}

// UnpinOwn removes this member's item with a CID.
func (c *Client) UnpinOwn(ctx context.Context, id cid.Cid) error {
	return c.doJSON(ctx, request{method: http.MethodDelete, path: "/pins/" + id.String(), query: url.Values{"own": {"true"}}}, new(api.Pin))
}

// PinOf returns one owner's pin and the members that are assigned to it.
func (c *Client) PinOf(ctx context.Context, id cid.Cid, owner string) (pinset.Pin, []peer.ID, error) {
	p, err := get[api.Pin](ctx, c, "/allocations/"+id.String(), ownerQuery(owner))
	return p.Pin, p.Allocations, err
}

// Pins lists all pins in the order of their keys.
func (c *Client) Pins(ctx context.Context) iter.Seq2[pinset.Pin, error] {
	return c.QueryPins(ctx, url.Values{}, nil)
}

// QueryPins lists the pins that match the query parameters of GET /allocations in
// docs/openapi.json. If the list ends at its limit, onCursor gets a cursor for the rest.
func (c *Client) QueryPins(ctx context.Context, filter url.Values, onCursor func(cursor string)) iter.Seq2[pinset.Pin, error] {
	q := url.Values{}
	maps.Copy(q, filter)
	q.Set("allocations", "false")
	return eachLine(ctx, c, request{method: http.MethodGet, path: "/allocations", query: q, ended: cursorOf(onCursor)}, decodeJSON[pinset.Pin])
}

// Allocations is like QueryPins, but each pin comes with its measured size and the members that are assigned to it.
func (c *Client) Allocations(ctx context.Context, filter url.Values, onCursor func(cursor string)) iter.Seq2[api.Pin, error] {
	q := url.Values{"sizes": {"true"}}
	maps.Copy(q, filter)
	return eachLine(ctx, c, request{method: http.MethodGet, path: "/allocations", query: q, ended: cursorOf(onCursor)}, decodeJSON[api.Pin])
}

// Allocation returns one owner's pin as Allocations lists it.
func (c *Client) Allocation(ctx context.Context, id cid.Cid, owner string) (api.Pin, error) {
	q := url.Values{"sizes": {"true"}}
	maps.Copy(q, ownerQuery(owner))
	return get[api.Pin](ctx, c, "/allocations/"+id.String(), q)
}

// OwnAllocation is like Allocation, for this member's item with a CID, or else any other.
func (c *Client) OwnAllocation(ctx context.Context, id cid.Cid) (api.Pin, error) {
	return get[api.Pin](ctx, c, "/allocations/"+id.String(), url.Values{"sizes": {"true"}, "own": {"true"}})
}

func cursorOf(onCursor func(cursor string)) func(http.Header) {
	return func(trailer http.Header) {
		if at := trailer.Get(api.TrailerCursor); at != "" && onCursor != nil {
			onCursor(at)
		}
	}
}

// Status shows which members hold a CID. If local is true, it asks only the daemon's own peer.
func (c *Client) Status(ctx context.Context, id cid.Cid, local bool) (pinset.Summary, error) {
	return c.StatusWith(ctx, id, url.Values{"local": {strconv.FormatBool(local)}})
}

// StatusWith is Status with the query parameters of GET /pins/{path} in docs/openapi.json. With
// wait=pinned, it returns once the CID has its copies.
func (c *Client) StatusWith(ctx context.Context, id cid.Cid, options url.Values) (pinset.Summary, error) {
	s, err := get[api.Status](ctx, c, "/pins/"+id.String(), options)
	if err != nil {
		return pinset.Summary{}, err
	}
	return s.Value()
}

// Recover retries a failed pin at once.
func (c *Client) Recover(ctx context.Context, id cid.Cid) (pinset.Summary, error) {
	s, err := post[api.Status](ctx, c, "/pins/"+id.String()+"/recover", nil)
	if err != nil {
		return pinset.Summary{}, err
	}
	return s.Value()
}

// StatusAll lists the status of the CIDs that match the query parameters of GET /pins in
// docs/openapi.json. If the list ends at its limit, onCursor gets a cursor for the rest.
func (c *Client) StatusAll(ctx context.Context, filter url.Values, onCursor func(cursor string)) iter.Seq2[pinset.Summary, error] {
	return eachLine(ctx, c, request{method: http.MethodGet, path: "/pins", query: filter, ended: cursorOf(onCursor)}, decodeStatus)
}

// RecoverAll retries all failed pins, and lists the CIDs that some members still have to
// pin.
func (c *Client) RecoverAll(ctx context.Context) iter.Seq2[pinset.Summary, error] {
	return eachLine(ctx, c, request{method: http.MethodPost, path: "/pins/recover"}, decodeStatus)
}

// Summaries converts the lines of a stream of statuses.
func Summaries(lines iter.Seq2[api.Status, error]) iter.Seq2[pinset.Summary, error] {
	return func(yield func(pinset.Summary, error) bool) {
		for line, err := range lines {
			var s pinset.Summary
			if err == nil {
				s, err = line.Value()
			}
			if !yield(s, err) || err != nil {
				return
			}
		}
	}
}
