package httpapi

import (
	"cmp"
	"context"
	"fmt"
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
	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/pinset"
)

func (s *Server) pin(c *call) error {
	goal := c.params.waitGoal()
	ch := c.params.change()
	if ch.unpin && goal.pinned == 0 {
		goal.pinned = sloppyQuorum // the old pin stays until the new one has the strict one
	}
	if ch.adopt && !c.grant.Has(pinset.ScopeAdmin) {
		return pinset.Forbidden("%s may not use adopt=true: this needs scope %s", c.grant.Name(), pinset.ScopeAdmin)
	}
	if goal.seen > 1 { // this peer itself counts as one member
		if a, err := c.daemon.Agreement(c.ctx()); err == nil && goal.seen > max(a.Members, 1) {
			return pinset.Errorf(pinset.KindConflict, "nothing was pinned: wait=seen:%d is impossible, because the cluster has %d members", goal.seen, a.Members).
				WithHint("wait for fewer members, such as wait=seen:%d", max(a.Members, 1))
		}
	}

	owner := c.requestOwner()
	id, address, err := ch.resolve(c)
	if err != nil {
		return err
	}

	to, err := ch.target(c, id, owner)
	if err != nil {
		return err
	}

	var old pinset.Pin // existing pin whose options the new pin takes over, unless the request sets them
	var found bool     // true if the new pin takes over the options of the current pin of the same CID
	done, change, err := c.daemon.ChangePin(c.ctx(), id, to.owner, func(current pinset.Pin, exists bool) (p pinset.Pin, err error) {
		if found = ch.merge && !ch.from.Defined() && exists && !current.Expired(c.s.now()); found {
			old = current
		} else if ch.from.Defined() {
			if old, err = ch.template(c, id, owner); err != nil {
				return p, err
			}
		} else if c.isForeign && exists { // the client does not know these options, so it does not mean to clear them
			old = pinset.Pin{Tags: current.Tags, Priority: current.Priority, Gateway: current.Gateway}
			old.Include = current.Include // ipfs-cluster leaves a pin where it is
		}
		if p, err = c.withOptions(old); err != nil {
			return p, err
		}
		if p.Include, err = c.preferred(p, current); err != nil {
			return p, err
		}

		p.CID = id
		p.Owner = to.owner
		p.PlacementKey = cmp.Or(p.PlacementKey, to.place)
		p.Address = cmp.Or(address, p.Address)
		p.Rescued = c.grant.Rescues()
		if !exists || found {
			p.Item = cmp.Or(p.Item, to.item)
		}
		if to.isAmbiguous && len(api.ChangedOptions(current, p)) > 0 {
			return p, pinset.Errorf(pinset.KindConflict, "nothing was changed: several items have the CID %s", id).
				WithHint("use the name of the one you mean. To see the names: %s", pinset.DoPinLs.With(id))
		}
		if exists {
			if err := c.grant.CheckName(current.Name); err != nil {
				return p, err
			}
			if !ch.merge && !current.Expired(c.s.now()) {
				p.Name = cmp.Or(p.Name, current.Name) // without merge=true, a pin keeps its name if the request contains none
			}
		}
		return p, cmp.Or(p.Validate(), c.grant.CheckName(p.Name))
	})
	if err == nil && ch.adopt {
		err = c.daemon.AdoptPin(c.ctx(), done.CID)
	}
	if err != nil {
		return err
	}

	await := func() error { return c.waitFor(c.ctx(), done, change, goal) }
	switch {
	case goal.pinned == sloppyQuorum:
		err = c.daemon.WithFallback(c.ctx(), done.CID, await)
	case goal.seen > 0 || goal.pinned != 0:
		err = await()
	}
	if err != nil {
		return err
	}

	if ch.unpin { // this does not count towards the limit on mass removal, because the new pin replaces the old one
		removal := pinset.Removal{CID: ch.from, Owner: owner, Force: true, ReplacedBy: done.CID, Replaced: change}
		if _, _, err := c.daemon.Unpin(c.ctx(), removal); err != nil && pinset.KindOf(err) != pinset.KindNotFound {
			return err
		}
	}

	reply := api.Pin{Pin: c.shown(done), Allocations: c.daemon.Allocate(done), Change: api.NewChange(change)}
	if found {
		reply.Changed = api.ChangedOptions(old, done)
	}

	var e api.Encoder // Encoder is faster than encoding/json
	c.w.Header().Set("Content-Type", "application/json")
	return c.raw(http.StatusOK, append(e.Pin(make([]byte, 0, 1024), reply), '\n'))
}

// change contains the parameters of a pin request that control how it changes existing
// pins.
type change struct {
	merge bool    // if the CID is already pinned, keep the options that the request does not contain
	from  cid.Cid // CID in the parameter pin-update, or undefined; the new pin takes over the options of this CID's pin
	unpin bool    // when enough members hold the new pin, remove the pin of the CID in the parameter pin-update
	adopt bool    // let the cluster take over a pin that the owner of the IPFS node has made

	separate bool // leave other items with the same CID as they are
	lookup   bool // do not wait for the folders on a path, but pin its alias
}

// resolve returns the CID that a request pins, and its address if that has a path.
func (ch change) resolve(c *call) (id cid.Cid, address string, err error) {
	at, err := c.address()
	at.Path = path.Clean("/" + at.Path)[1:]
	switch {
	case err != nil || at.Path == "":
		return at.Root, "", err
	case ch.lookup && !ch.adopt && !ch.from.Defined():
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

// target says which pin of a CID a request writes.
type target struct {
	owner       string
	place       pinset.PlacementKey // for a new pin; 0 if it needs none
	item        pinset.ItemID       // likewise
	isAmbiguous bool                // whether the request could also mean another item
}

func (ch change) target(c *call, id cid.Cid, owner string) (to target, err error) {
	switch {
	case !ch.separate:
		return target{owner: owner}, nil
	case ch.from.Defined():
		next, err := ch.template(c, id, owner)
		if err == nil {
			next.Name = cmp.Or(c.params.Get("name"), next.Name)
			to.owner, err = c.daemon.VersionOwner(c.ctx(), next)
		}
		return to, err
	}

	item, isOnly, err := c.daemon.ItemFor(c.ctx(), pinset.Pin{CID: id, Owner: owner, Name: c.params.Get("name")})
	return target{item.Owner, item.PlacementKey, item.Item, !isOnly}, err
}

func (p params) change() (ch change) {
	ch.merge = p.flag("merge")
	ch.unpin = p.flag("unpin")
	ch.adopt = p.flag("adopt")
	ch.separate, ch.lookup = p.flag("separate"), p.flag("lookup")
	if v := p.Get("pin-update"); v != "" {
		var err error
		if ch.from, err = pinset.ParseRoot(v); err != nil {
			p.bad("pin-update", "the CID of an item")
		}
	}
	if ch.unpin && !ch.from.Defined() {
		p.bad("unpin", "pin-update as well")
	}
	return ch
}

// template returns a pin of the given CID. It copies the options from the pin of the CID
// in the parameter pin-update.
func (ch change) template(c *call, id cid.Cid, owner string) (pinset.Pin, error) {
	if pinset.V1(ch.from).Equals(pinset.V1(id)) {
		return pinset.Pin{}, pinset.Invalid("query parameter pin-update: %s is the CID that this request pins, so use the CID of another item", ch.from)
	}
	old, err := c.daemon.PinOf(c.ctx(), ch.from, owner)
	if err != nil {
		return old, err
	}
	if err := c.grant.CheckName(old.Name); err != nil {
		return old, err
	}
	return c.daemon.NextVersion(c.ctx(), old, id)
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

// waitFor waits until as many members as the request demands have seen the change and
// pinned the CID. If the time limit passes before that, it returns an error, but the CID
// stays pinned.
func (c *call) waitFor(ctx context.Context, p pinset.Pin, r pinset.ChangeID, w waitGoal) error {
	limited, cancel := context.WithTimeout(ctx, w.limit)
	defer cancel()
	state, err := c.waitSeen(limited, r, w.seen)

	id := p.CID
	if err == nil && w.pinned != 0 {
		state, err = c.waitPinned(limited, id, w.pinned)
	}
	if err != nil && limited.Err() != nil && ctx.Err() == nil {
		return pinset.Errorf(pinset.KindTimeout, "pin %s: the item is saved, but after %s it is only %s. The members continue in the background", id, pinset.FormatDuration(w.limit), cmp.Or(state, "queued")).
			WithHint("%s", pinset.DoStatus.With(id))
	}
	return err
}

// waitSeen waits until the given number of members have received a change, and then
// returns "". If ctx ends before that, it returns a text such as "seen by 1 of 3 members"
// with the error.
func (c *call) waitSeen(ctx context.Context, r pinset.ChangeID, want int) (state string, err error) {
	backoff := wait.Backoff{First: 10 * time.Millisecond, Max: 500 * time.Millisecond}
	for want > 0 {
		n, err := c.daemon.Seen(ctx, r)
		if err != nil || n >= want {
			return "", err
		}
		select {
		case <-time.After(backoff.Next()):
		case <-ctx.Done():
			return fmt.Sprintf("seen by %d of %d members", n, want) + waitingFor(c.offlineMembers()), ctx.Err()
		}
	}
	return "", nil
}

// waitPinned waits until the given number of members hold a CID, or until it has the
// given quorum. It then returns "". If ctx ends before that, it returns a
// text such as "pinned at 1 of 3 members" with the error.
func (c *call) waitPinned(ctx context.Context, id cid.Cid, copies int) (state string, err error) {
	began := time.Now()
	for st, err := range c.daemon.Watch(ctx, id) {
		if err != nil {
			return state, err
		}
		if st.Path != nil && st.Path.Wrong != "" {
			return state, pinset.NotFound("%s", st.Reason).WithHint("to remove it: %s", pinset.DoPinRm.With(id))
		}

		want := copies
		if want < 0 {
			want = api.EnoughCopies(st)
		}
		if st.Copies >= want || copies == sloppyQuorum && st.HasSloppyQuorum(c.daemon.Self(ctx).ID) {
			return "", nil
		}
		if copies == sloppyQuorum && st.NeedsOfflineMember() && time.Since(began) > pinset.ConnectTime {
			return state, st.ErrNeedsOfflineMember()
		}

		state = fmt.Sprintf("pinned at %d of %d members", st.Copies, want)
		if a := st.Split; a != nil {
			state = fmt.Sprintf("partly stored (%s; %s)", a.Layout(st.SplitSize()), a.Coverage())
		}
		state += waitingFor(st.WaitsFor())
	}
	return state, ctx.Err()
}

// waitingFor returns the end of a sentence that names members, or "" if there are none.
func waitingFor(names []string) string {
	if len(names) == 0 {
		return ""
	}
	return ", and waits for " + strings.Join(names, ", ")
}

func (c *call) offlineMembers() (names []string) {
	for _, p := range c.daemon.KnownPeers(c.ctx()) {
		if !p.Self && !p.Connected {
			names = append(names, p.Name+" (offline)")
		}
	}
	return names
}

func (s *Server) unpin(c *call) error {
	removal := pinset.Removal{Batch: uint64(c.params.integer("batch", 0, 0, math.MaxInt32)), Force: c.params.flag("force")}
	removal.AllVersions = c.params.flag("all-versions")
	var err error
	removal.Owner = c.requestOwner()
	if removal.CID, err = c.resolve(); err != nil {
		return err
	}
	if c.grant.NamePrefix != "" {
		old, err := c.daemon.PinOf(c.ctx(), removal.CID, removal.Owner)
		if err := cmp.Or(err, c.grant.CheckName(old.Name)); err != nil {
			return err
		}
	}

	p, change, err := c.daemon.Unpin(api.WithCaller(c.ctx(), c.caller()), removal)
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

	pins := c.daemon.Pins(c.ctx())
	if f.any {
		pins = pinsOf(api.Filter(c.pinStatuses(q, false), f.matches))
	} else if q.given || q.Owned || q.Sized {
		pins = c.daemon.QueryPins(c.ctx(), q.PinQuery)
	}

	newest, err := c.newestVersions(q)
	if err != nil {
		return err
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
	p, err := c.daemon.PinOf(c.ctx(), id, owner)
	if err != nil {
		return err
	}
	return c.json(api.Pin{Pin: c.shown(p), Allocations: c.daemon.Allocate(p)}, nil)
}
