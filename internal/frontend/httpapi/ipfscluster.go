package httpapi

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/pinset"
)

// On the paths of ipfs-cluster, a script that works there gets the same result here. So what
// ipfs-cluster ignores has no effect, unless the request comes from pinfold's own client.

// ownPrefix begins the name under which other clients can send any option of pinfold.
const ownPrefix = "pinfold-"

// The parameters that ipfs-cluster 1.1.6 reads; see PinOptions.FromQuery and AddParamsFromQuery in its package api.
var (
	clusterPinOptions = []string{"name", "mode", "replication", "replication-min", "replication-max", "shard-size", "user-allocations", "expire-at", "expire-in", "meta-*", "origins"}
	clusterAddOptions = []string{"layout", "chunker", "hash", "format", "local", "recursive", "hidden", "wrap-with-directory", "shard", "progress",
		"cid-version", "raw-leaves", "stream-channels", "nocopy", "no-pin"}
)

// clusterPaths has the paths of ipfs-cluster, each with the parameters that need no ownPrefix. The first list
// has those of ipfs-cluster, and the second those of pinfold that it would be dangerous to ignore.
var clusterPaths = map[string][2][]string{
	"GET /health":                 {nil, {"ready", "strict"}},
	"GET /version":                {},
	"GET /id":                     {},
	"GET /health/graph":           {},
	"GET /health/bandwidth":       {},
	"GET /health/alerts":          {},
	"GET /monitor/metrics":        {},
	"GET /monitor/metrics/{name}": {},
	"GET /peers":                  {},
	"DELETE /peers/{id}":          {nil, {"force"}},
	"GET /pins":                   {{"filter", "local", "cids"}, append([]string{"newest"}, filterParams...)},
	"GET /pins/{path...}":         {{"local"}, {"owner", "wait", "wait-timeout"}},
	"POST /pins/{path...}":        {append([]string{"pin-update"}, clusterPinOptions...), {"owner", "wait", "wait-timeout"}},
	"DELETE /pins/{path...}":      {nil, {"owner", "force", "all-versions"}},
	"POST /pins/{cid}/recover":    {{"local"}},
	"POST /pins/recover":          {{"local"}},
	"GET /allocations":            {{"filter"}, append([]string{"newest", "status"}, filterParams...)},
	"GET /allocations/{cid}":      {nil, {"owner"}},
	"POST /add":                   {slices.Concat(clusterPinOptions, clusterAddOptions), {"owner", "only-hash", "pin", "wait"}},
	"POST /ipfs/gc":               {{"local"}},
}

func (r route) String() string { return r.method + " " + r.path }

// isClusterPath reports whether ipfs-cluster has the route, too.
func (r route) isClusterPath() bool {
	_, ok := clusterPaths[r.String()]
	return ok
}

// needsPrefix reports whether a parameter has no effect if a client of ipfs-cluster sends it under this name.
func (r route) needsPrefix(name string) bool {
	plain, ok := clusterPaths[r.String()]
	return ok && !isKnown(name, plain[0]) && !isKnown(name, plain[1])
}

// isOwnClient reports whether a request comes from pinfold's client or page, or through the socket.
func (c *call) isOwnClient() bool { return c.guard.Socket || c.isPinfold() }

func (c *call) isPinfold() bool {
	web := c.s.deps.Web
	return httpserver.IsPinfold(c.r) || web != nil && web.Session(c.r) != ""
}

// isClusterCtlAdd reports whether an upload comes straight from ipfs-cluster's own client. That reads
// trailers, and would print a line with an error as an added file. It always sends shard-size.
func (c *call) isClusterCtlAdd() bool {
	isGo := strings.HasPrefix(c.r.UserAgent(), "Go-http-client")
	return isGo && c.params.Has("shard-size") && !httpserver.IsForwarded(c.r)
}

// errNotInPinset has the words of ipfs-cluster. Scripts search its output for the CID.
var errNotInPinset = pinset.NotFound("pin is not part of the pinset")

// readParams sets c.isForeign and c.params.
func (c *call) readParams() error {
	c.isForeign = c.route.isClusterPath() && !c.isOwnClient()
	values, err := url.ParseQuery(c.r.URL.RawQuery)
	if err != nil {
		return pinset.Invalid("invalid query %q: %v", c.r.URL.RawQuery, err)
	}

	if c.isForeign {
		ignored := dropIgnored(c.route, c.arg, values)
		if len(c.grant.Scopes) > 0 { // strangers must not write into the health report
			c.s.ignored.add(c.s.now(), c.route, ignored)
		}
	}
	if c.route.isClusterPath() {
		values = withoutPrefix(values)
	}

	c.params = params{values}
	return c.params.check(c.route.query)
}

func withoutPrefix(values url.Values) url.Values {
	out := url.Values{}
	for name, given := range values {
		name = strings.TrimPrefix(name, ownPrefix)
		out[name] = append(out[name], given...)
	}
	return out
}

// ownWait matches pinfold's values of the parameter wait. Other clients send wait=true, which ipfs-cluster ignores.
var ownWait = regexp.MustCompile(`^(accepted|seen|pinned)\b`)

// dropIgnored removes the parameters that have no effect in ipfs-cluster, and returns the names of those that never have one.
// arg is the variable in the path.
func dropIgnored(r route, arg string, q url.Values) (ignored []string) {
	isUpdate := q.Get("pin-update") != "" && q.Get("pin-update") != arg && !r.needsPrefix("pin-update")
	waits := ownWait.MatchString(q.Get("wait")) || q.Has(ownPrefix+"wait")
	isOverridden := func(name string) bool {
		switch name {
		case "name", "expire-at":
			return false
		case "expire-in":
			return q.Get("expire-at") != ""
		case "replication-min", "replication-max":
			return isUpdate || q.Get("replication") != ""
		case "pin-update":
			return !isUpdate
		}
		return isUpdate && isKnown(name, clusterPinOptions) // the new pin takes these from the old one
	}

	for name, given := range q {
		switch {
		case name == "dry-run" || strings.HasPrefix(name, ownPrefix): // these stay strict
		case r.needsPrefix(name) || strings.HasPrefix(name, "wait") && !waits:
			delete(q, name)
			ignored = append(ignored, name)
		case isOverridden(name):
			delete(q, name)
		default:
			q[name] = given[:1]
		}
	}
	return ignored
}

// ignoredParams remembers which parameters have recently had no effect. It is safe for concurrent use.
type ignoredParams struct {
	mu   sync.Mutex
	last map[string]time.Time
}

const (
	maxIgnored  = 20
	ignoredTime = 7 * 24 * time.Hour
)

func (p *ignoredParams) add(now time.Time, r route, names []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, name := range names {
		text := fmt.Sprintf("%.40q in %s", name, strings.Replace(r.String(), "...", "", 1))
		if _, isListed := p.last[text]; isListed || len(p.last) < maxIgnored {
			p.last[text] = now
		}
	}
}

func (p *ignoredParams) recent(now time.Time) []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.last, func(_ string, at time.Time) bool { return now.Sub(at) > ignoredTime })
	return slices.Sorted(maps.Keys(p.last))
}

// Health names the parameters that clients of ipfs-cluster have sent in vain.
func (s *Server) Health() []health.Finding {
	names := s.ignored.recent(s.now())
	if len(names) == 0 {
		return nil
	}
	return []health.Finding{kindIgnoredParameters.Found(nil).Because(strings.Join(names, ", "))}
}

// shown returns a pin for the response. In ipfs-cluster, a pin has numbers also if it has asked for the default.
func (c *call) shown(p pinset.Pin) pinset.Pin {
	if c.isForeign && p.Replication.IsDefault() && c.daemon.Replication().Min != pinset.PerRegion {
		p.Replication = c.daemon.Replication()
	}
	return p
}

// preferred returns the chosen members of p, which replaces the pin current, if that is not zero. A client of ipfs-cluster
// may name more members than copies. As there, online members win: first the present holders, then those with the most free space.
func (c *call) preferred(p, current pinset.Pin) ([]peer.ID, error) {
	copies := p.Replication.Max
	isNamed := c.params.Get("user-allocations") != ""
	if isNamed {
		copies = p.Replication.Or(c.daemon.Replication()).Max
	}
	if !c.isForeign || copies <= 0 || len(p.Include) <= copies {
		return p.Include, nil
	}

	rank := map[peer.ID]uint64{}
	for _, m := range c.daemon.KnownPeers(c.ctx()) {
		rank[m.ID] = 0
		if (m.Self || m.Connected) && m.State == string(identity.Active) {
			rank[m.ID] = m.Lent - min(m.Lent, m.Used)
		}
	}
	for _, id := range p.Include {
		if _, isMember := rank[id]; isNamed && !isMember {
			return nil, pinset.Invalid("query parameter user-allocations: %s is not a member", id).WithHint("%s", pinset.DoPeers)
		}
	}
	if current.CID.Defined() {
		status, err := c.daemon.Status(c.ctx(), current.CID, false)
		if err != nil {
			return nil, err
		}
		for _, h := range status.Holdings {
			switch {
			case !h.Assigned: // such as the copy of the member that has uploaded it
			case h.Answers() && h.Status == pinset.StatusPinned:
				rank[h.Peer] = math.MaxUint64
			case rank[h.Peer] > 0: // it is online and has room, so its copy is on the way
				rank[h.Peer] = math.MaxUint64 - 1
			}
		}
	}

	best := slices.Clone(p.Include)
	slices.SortStableFunc(best, func(a, b peer.ID) int { return cmp.Compare(rank[b], rank[a]) })
	return slices.Sorted(slices.Values(best[:copies])), nil
}

// address returns the address in the path of a request. Like ipfs-cluster, it resolves ipns/NAME.
func (c *call) address() (pinset.Address, error) {
	name := "/" + strings.TrimPrefix(pinset.ContentPath(c.arg), "/")
	if !strings.HasPrefix(name, "/ipns/") {
		return parseAddress(c.arg)
	}
	path, err := c.daemon.ResolveName(c.ctx(), name)
	if pinset.KindOf(err) == pinset.KindNotFound { // a script would take 404 for a pin that is gone
		return pinset.Address{}, pinset.Errorf(pinset.KindUnavailable, "%v", err)
	}
	if err != nil {
		return pinset.Address{}, err
	}
	return parseAddress(path)
}
