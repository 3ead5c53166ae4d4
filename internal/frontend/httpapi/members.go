package httpapi

import (
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/pinset"
)

// offlineAfter is the age of a member's last report at which its metrics become invalid. It must
// exceed the time between two heartbeats (network.heartbeat), or an idle member's metrics expire.
const offlineAfter = time.Minute

func (s *Server) version(c *call) error {
	return c.json(api.Version{Version: s.cfg.Version, Software: "pinfold"}, nil)
}

func (s *Server) metrics(c *call) error {
	c.code = http.StatusOK
	s.deps.Metrics.ServeHTTP(c.w, c.r)
	return nil
}

// healthOf gives the verdict, and lists the problems. Clients without a token see only their codes.
// With ready=true, the HTTP status is 503 if this peer cannot work, or has not got the pinset. With
// strict=true, it is 503 whenever `pinfold health` fails.
func (s *Server) healthOf(c *call) error {
	ready, strict := c.params.flag("ready"), c.params.flag("strict")
	if ready {
		if faults := c.daemon.Faults(); len(faults) > 0 {
			return unhealthy("this computer has problems", faults)
		}
		if err := c.daemon.CheckPinset(); err != nil {
			return err
		}
	}

	wantsJSON := c.r.Header.Get("Accept") != "" && !c.onlyStatus
	if !wantsJSON && !strict { // a probe must not wait for the count
		return c.passProbe()
	}

	h, err := c.daemon.Health(c.ctx())
	switch {
	case err != nil:
		return err
	case strict && !h.OK:
		return unhealthy("the verdict is "+h.Verdict.String(), h.Entries)
	case !wantsJSON:
		return c.passProbe()
	}

	h.Entries = c.visibleFindings(h.Entries)
	return c.json(h, nil)
}

// passProbe responds without a body. Some load balancers accept only status 200, so only the bare
// /health has the 204 of ipfs-cluster.
func (c *call) passProbe() error {
	if c.r.URL.RawQuery == "" {
		return c.done(nil)
	}
	return c.raw(http.StatusOK, nil)
}

// unhealthy returns an error that names only the codes of problems, because anybody may read it.
func unhealthy(text string, findings []health.Finding) error {
	var codes []string
	for _, f := range findings {
		if f.Severity.AtLeast(health.Unknown) {
			codes = append(codes, f.Code)
		}
	}
	return &httpserver.StatusError{Status: http.StatusServiceUnavailable, Err: pinset.Errorf(pinset.KindUnavailable, "%s: %s", text, strings.Join(codes, ", "))}
}

// members returns all members. This peer comes first.
func (c *call) members() ([]pinset.Peer, error) {
	self := c.daemon.Self(c.ctx())
	all := []pinset.Peer{self}
	for p, err := range c.daemon.Peers(c.ctx()) {
		if err != nil {
			return nil, err
		}
		if p.ID != self.ID {
			all = append(all, p)
		}
	}
	return all, nil
}

func (s *Server) id(c *call) error {
	self := c.daemon.Self(c.ctx())
	out := api.NewPeer(self, c.connectedMembers(self.ID)...)
	out.ClusterID = c.s.cfg.ClusterID
	out.ClusterName = c.s.cfg.ClusterName
	return c.json(out, nil)
}

// connectedMembers returns the other members that this peer is connected to.
func (c *call) connectedMembers(self peer.ID) (connected []pinset.Peer) {
	for _, p := range c.daemon.KnownPeers(c.ctx()) {
		if p.Connected && p.ID != self {
			connected = append(connected, p)
		}
	}
	return connected
}

// peers shows the connections of this peer, but not those between other members.
func (s *Server) peers(c *call) error {
	self := c.daemon.Self(c.ctx())
	members := c.daemon.Peers(c.ctx())
	if c.params.flag("local") {
		members = func(yield func(pinset.Peer, error) bool) {
			for _, p := range c.daemon.KnownPeers(c.ctx()) {
				if !yield(p, nil) {
					return
				}
			}
		}
	}

	return jsonLines(c, members, func(p pinset.Peer) api.Peer {
		switch {
		case p.ID == self.ID:
			return api.NewPeer(p, c.connectedMembers(self.ID)...)
		case p.Connected:
			return api.NewPeer(p, self)
		}
		return api.NewPeer(p)
	})
}

func (s *Server) removePeer(c *call) error {
	return c.done(c.daemon.Remove(c.ctx(), c.peerID(), c.params.flag("force")))
}

func (s *Server) graph(c *call) error {
	all, err := c.members()
	if err != nil {
		return err
	}

	me := all[0].ID.String()
	g := api.Graph{Self: me, Names: map[string]string{}, IPFSLinks: map[string][]string{}, Links: map[string][]string{me: {}},
		TrustLinks: map[string]bool{}, ToIPFS: map[string]string{}}
	for i, p := range all {
		id := p.ID.String()
		g.Names[id] = p.Name
		if p.IPFS.Peer != "" {
			g.ToIPFS[id] = p.IPFS.Peer.String()
		}
		if i == 0 {
			continue
		}

		g.TrustLinks[id] = true
		g.Links[id] = []string{}
		if p.Connected {
			g.Links[me] = append(g.Links[me], id)
			g.Links[id] = []string{me}
		}
	}
	return c.json(g, nil)
}

func (s *Server) bandwidth(c *call) error { return c.json(c.daemon.Bandwidth(), nil) }

// visibleFindings leaves out the texts, which can name items, unless the client may see all of these.
func (c *call) visibleFindings(all []health.Finding) []health.Finding {
	_, isBound := c.caller().Bound()
	all = slices.Clone(all)
	for i, f := range all {
		switch {
		case !c.known:
			all[i] = health.Finding{Code: f.Code, Severity: f.Severity, State: f.State}
		case isBound:
			all[i] = f.WithoutNames()
			all[i].Subject = ""
		}
	}
	return all
}

// alerts leaves out mere notes, because scripts for ipfs-cluster take every entry for a fault.
func (s *Server) alerts(c *call) error {
	self := c.daemon.Self(c.ctx())
	h, err := c.daemon.Health(c.ctx())
	var out []api.Alert
	for _, e := range c.visibleFindings(h.Entries) {
		if !e.IsAlarm() {
			continue
		}
		out = append(out, api.Alert{Metric: api.Metric{Name: e.Code, Peer: self.ID.String(), Value: e.Detail, ReceivedAt: unixNano(e.Since)},
			Triggered: e.Since.UTC(), Severity: string(e.Severity), Title: e.Title, Todo: e.Todo})
	}
	return c.json(out, err)
}

func metricFuncs() map[string]func(pinset.Peer) string {
	return map[string]func(pinset.Peer) string{
		"ping":      func(p pinset.Peer) string { return p.Name },
		"freespace": func(p pinset.Peer) string { return strconv.FormatUint(p.Lent-min(p.Used, p.Lent), 10) },
		"used":      func(p pinset.Peer) string { return strconv.FormatUint(p.Used, 10) },
		"numpin":    func(p pinset.Peer) string { return strconv.FormatUint(p.Pins, 10) },
		"pinqueue":  func(p pinset.Peer) string { return strconv.FormatUint(p.Queued, 10) },
	}
}

func (s *Server) metricNames(c *call) error {
	return c.json(slices.Sorted(maps.Keys(metricFuncs())), nil)
}

func (s *Server) metricValues(c *call) error {
	figure, ok := metricFuncs()[c.arg]
	if !ok && c.isForeign {
		return c.json([]api.Metric{}, nil)
	}
	if !ok {
		names := slices.Sorted(maps.Keys(metricFuncs()))
		return pinset.NotFound("metric %q does not exist, but these do: %s", c.arg, strings.Join(names, ", ")).Suggest(c.arg, names)
	}

	all, err := c.members()
	var out []api.Metric
	for _, p := range all {
		isGone := !p.Self && !p.Connected // scripts count the entries to learn how many peers run
		if p.LastSeen.IsZero() || isGone && c.isForeign {
			continue
		}
		value := figure(p)
		weight, _ := strconv.ParseInt(value, 10, 64) // the metric as a number, or 0 if its value is not a number
		out = append(out, api.Metric{Name: c.arg, Peer: p.ID.String(), Value: value, Weight: weight,
			Valid: s.now().Sub(p.LastSeen) < offlineAfter, Expire: unixNano(p.LastSeen.Add(offlineAfter)), ReceivedAt: unixNano(p.LastSeen)})
	}
	return c.json(out, err)
}

func unixNano(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixNano()
}
