package httpapi

import (
	"cmp"
	"iter"
	"maps"
	"math"
	"net/http"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/pinner"
	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/pinset"
)

func (s *Server) pin(c *call) error {
	goal := c.params.waitGoal()
	if err := c.checkSeen(goal.Seen); err != nil {
		return err
	}
	r, err := c.pinRequest()
	if err != nil {
		return err
	}

	var done pinner.Result
	if c.params.flag("unpin") {
		goal.Quorum = cmp.Or(goal.Quorum, pinner.Sloppy)
		done, err = s.deps.Pinner.Replace(c.ctx(), r, goal)
	} else if done, err = s.deps.Pinner.Pin(c.ctx(), r); err == nil {
		err = s.deps.Pinner.Wait(c.ctx(), done, goal, nil)
	}
	if err != nil {
		return err
	}

	reply := api.Pin{Pin: c.shown(done.Pin), Allocations: c.daemon.Allocate(done.Pin), Change: api.NewChange(done.Change), Changed: done.Changed}
	var e api.Encoder // Encoder is faster than encoding/json
	c.w.Header().Set("Content-Type", "application/json")
	return c.raw(http.StatusOK, append(e.Pin(make([]byte, 0, 1024), reply), '\n'))
}

// checkSeen refuses a wait for more members than the cluster has. This peer counts as one.
func (c *call) checkSeen(members int) error {
	if members <= 1 {
		return nil
	}
	a, err := c.daemon.Agreement(c.ctx())
	if err != nil || members <= a.Members {
		return nil
	}
	return pinset.Errorf(pinset.KindConflict, "nothing was pinned: wait=seen:%d is impossible, because the cluster has %d members", members, a.Members).
		WithHint("wait for fewer members, such as wait=seen:%d", max(a.Members, 1))
}

// means returns which of the pins of a CID a request is about.
func (c *call) means() pinner.Means {
	switch {
	case c.params.flag("separate"):
		return pinner.Separate
	case c.params.flag("own"):
		return pinner.Own
	case c.params.Has("owner"), c.isPinfold(): // pinfold's commands and its page have looked the item up
		return pinner.Named
	}
	return pinner.Shared
}

// pinRequest reads a request to pin, and resolves its address.
func (c *call) pinRequest() (r pinner.Request, err error) {
	p := c.params
	r = pinner.Request{By: c.caller(), Owner: c.requestOwner(), Name: p.Get("name"), Means: c.means(), Adopt: p.flag("adopt"), Search: p.flag("search"), Options: c.setOptions}
	switch {
	case p.flag("merge"):
		r.Keep = pinner.KeepAll
	case c.isForeign:
		r.Keep = pinner.KeepUnknown
	default:
		r.Keep = pinner.KeepName
	}

	if text := p.Get("pin-update"); text != "" {
		if r.From, err = pinset.ParseRoot(text); err != nil {
			p.bad("pin-update", "the CID of an item")
		}
	}
	if p.flag("unpin") && !r.From.Defined() {
		p.bad("unpin", "pin-update as well")
	}

	r.CID, r.Address, err = c.resolvePinned(p.flag("lookup") && !r.Adopt && !r.From.Defined())
	return r, err
}

// resolvePinned returns the CID that a request pins, and its address if that has a path. With mayAlias, it does not
// wait for the folders on the path, but returns the CID of its alias.
func (c *call) resolvePinned(mayAlias bool) (id cid.Cid, address string, err error) {
	at, err := c.address()
	at.Path = path.Clean("/" + at.Path)[1:]
	switch {
	case err != nil || at.Path == "":
		return at.Root, "", err
	case mayAlias:
		id, err = c.daemon.ResolveKept(c.ctx(), at)
		if id == at.ForAlias().Alias() {
			at = at.ForAlias()
		}
	default:
		id, err = c.resolveAtOrigins(at)
	}
	return id, at.String(), err
}

// resolveAtOrigins dials the origins of a request, and then resolves an address.
func (c *call) resolveAtOrigins(at pinset.Address) (cid.Cid, error) {
	if c.params.Has("origins") {
		p, err := c.withOptions(pinset.Pin{}) // drops the addresses that the client may not name
		if err != nil {
			return cid.Undef, err
		}
		c.daemon.DialOrigins(c.ctx(), p.Origins)
	}
	return c.daemon.Resolve(c.ctx(), at.InRequest())
}

// setOptions applies the options in the request to a pin that replaces current, if that is not zero.
func (c *call) setOptions(p *pinset.Pin, current pinset.Pin) (err error) {
	if *p, err = c.withOptions(*p); err != nil {
		return err
	}
	p.Include, err = c.preferred(*p, current)
	return err
}

// withOptions applies the options in the request to a pin. An empty value clears an
// option only with merge=true.
func (c *call) withOptions(p pinset.Pin) (pinset.Pin, error) {
	if len(c.params.Values) == 0 {
		return p, nil
	}
	old := p
	q := maps.Clone(c.params.Values)
	if !c.params.flag("merge") {
		maps.DeleteFunc(q, func(name string, v []string) bool { return v[0] == "" && !strings.HasPrefix(name, "meta-") })
	}
	if err := api.SetOptions(&p, q); err != nil {
		return p, err
	}
	if q.Has("origins") && !c.grant.Has(pinset.ScopeAdmin) { // only a member may lead IPFS nodes into private networks
		if i := slices.IndexFunc(p.Origins, isInvalidOrigin); i >= 0 {
			return p, pinset.Invalid("query parameter origins: %q: want a multiaddress that ends in /p2p/ and a peer ID", p.Origins[i])
		}
		p.Origins = httpserver.PublicAddrs(p.Origins)
	}
	if len(p.Origins) > pinset.MaxOrigins { // they are only hints
		p.Origins = httpserver.BestAddrs(p.Origins, pinset.MaxOrigins)
	}
	if text := q.Get("expire-in"); text != "" {
		d, err := pinset.ParseDuration(text)
		if err != nil || d != 0 && d < time.Second {
			return p, pinset.Invalid("query parameter expire-in: %q: want a duration of at least 1s, as in 48h, or 0 for never", text)
		}
		p.ExpireAt = time.Time{}
		if d > 0 {
			p.ExpireAt = c.s.now().Add(d)
		}
	}
	if !p.ExpireAt.Equal(old.ExpireAt) && p.Expired(c.s.now()) {
		return p, pinset.Invalid("query parameter expire-at: %q: want a time in the future", q.Get("expire-at"))
	}
	if r := p.Replication; (r.Min == 0) != (r.Max == 0) {
		p.Replication = r.Complete(old.Replication.Or(c.daemon.Replication()))
	}

	p.Normalise()
	return p, nil
}

func isInvalidOrigin(text string) bool {
	_, err := peer.AddrInfoFromString(text)
	return err != nil
}

func (s *Server) unpin(c *call) error {
	removal := pinset.Removal{Batch: uint64(c.params.integer("batch", 0, 0, math.MaxInt32)), Force: c.params.flag("force")}
	removal.AllVersions = c.params.flag("all-versions")
	var err error
	removal.Owner = c.requestOwner()
	if removal.CID, err = c.resolve(); err != nil {
		return err
	}

	p, change, err := s.deps.Pinner.Remove(c.ctx(), c.caller(), c.means(), removal)
	return c.json(api.Pin{Pin: c.shown(p), Change: api.NewChange(change)}, err)
}

// resolve returns the CID that the address in the request's path leads to.
func (c *call) resolve() (cid.Cid, error) {
	at, err := c.address()
	if err != nil || at.Path == "" {
		return at.Root, err
	}
	return c.daemon.Resolve(c.ctx(), at.InRequest())
}

func (s *Server) allocations(c *call) error {
	kinds := c.params.words("filter")
	for _, k := range kinds {
		if !slices.Contains([]string{"all", "pin", "meta-pin", "clusterdag-pin", "shard-pin"}, k) {
			c.params.bad("filter", "all, pin, meta-pin, clusterdag-pin or shard-pin")
		}
	}

	with := c.params.flagOr("allocations", true)
	f := c.filter("status")
	q := c.pinFilter()
	q.Sized = c.params.flag("sizes")
	if len(kinds) > 0 && !slices.Contains(kinds, "all") && !slices.Contains(kinds, "pin") {
		return c.done(nil) // return an empty list, because pinfold has no sharded pins
	}

	newest, err := c.newestVersions(q)
	if err != nil {
		return err
	}
	f.newest = newest

	pins := c.daemon.Pins(c.ctx())
	if f.any {
		pins = pinsOf(api.Filter(c.pinStatuses(q, false), f.matches))
	} else if q.given || q.Owned || q.Sized {
		pins = c.daemon.QueryPins(c.ctx(), q.PinQuery)
	}
	if len(newest) > 0 && !f.any {
		pins = api.Filter(pins, func(p *pinset.Pin) bool { return !newest.Replaces(*p) })
	}
	return c.pinLines(withLimit(c, q, pins, func(p *pinset.Pin) *pinset.Pin { return p }), with)
}

// newestVersions returns the newest versions among the pins that a filter selects, on all pages of
// the list. It returns nil unless the request has newest=true.
func (c *call) newestVersions(q pinFilter) (pinset.Newest, error) {
	if !c.params.flag("newest") {
		return nil, nil
	}
	q.Order = pinset.ByCID
	q.After = pinset.Cursor{}
	q.Sized = false
	return pinset.FindNewest(c.daemon.QueryPins(c.ctx(), q.PinQuery))
}

func (c *call) pinLines(pins iter.Seq2[pinset.Pin, error], allocations bool) error {
	var e api.Encoder
	return lines(c, pins, func(b []byte, p pinset.Pin) []byte {
		reply := api.Pin{Pin: c.shown(p)}
		if allocations {
			reply.Allocations = c.daemon.Allocate(p)
		}
		return e.Pin(b, reply)
	})
}

func (s *Server) allocation(c *call) error {
	id := c.cid()
	owner := c.requestOwner()
	withSize := c.params.flag("sizes")
	p, err := s.deps.Pinner.Find(c.ctx(), c.means(), id, owner)
	if err != nil {
		return err
	}

	if withSize {
		size, err := c.daemon.MeasuredSize(c.ctx(), id)
		if err != nil {
			return err
		}
		p.Size = cmp.Or(size, p.Size)
	}
	return c.json(api.Pin{Pin: c.shown(p), Allocations: c.daemon.Allocate(p)}, nil)
}
