package httpproxy

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/pinset"
)

// linkConnect answers swarm/connect for a peer of another cluster, which must not reach
// this computer's private network.
func (c *call) linkConnect() error {
	public := httpserver.PublicAddrs(c.args)
	if len(public) == 0 {
		return pinset.Forbidden("swarm/connect: members of other clusters may only use public IP addresses")
	}
	if err := c.s.deps.Node.Connect(c.ctx, public...); err != nil {
		return plain(err)
	}

	var out []string
	for _, a := range public {
		_, id, _ := strings.Cut(a, "/p2p/")
		out = append(out, "connect "+id+" success")
	}
	return c.writeJSON(struct{ Strings []string }{out})
}

// watchQuota checks the size of a pin whose request has ended before the data was complete.
// It removes the pin if the data exceeds the owner's quota.
func (s *Server) watchQuota(r *quotaRequest, wasDirect bool) {
	if !s.quotas.setWatched(r, true) {
		return
	}
	s.tasks.Go(context.Background(), func(ctx context.Context) {
		defer s.quotas.setWatched(r, false)
		for status, err := range s.deps.Cluster.Watch(ctx, r.cid) {
			switch {
			case err != nil:
				return
			case !slices.ContainsFunc(status.Pins, func(p pinset.Pin) bool { return p.Owner == r.owner }):
				s.quotas.end(r, false, true)
				return
			case !s.quotas.fits(r, status.DataSize()):
				if err := s.deps.Pinner.Revoke(ctx, r.cid, r.owner, wasDirect); err != nil {
					s.log.Warn("cannot remove a pin that exceeds the quota of a link", "cid", r.cid, "link", r.owner, "err", err)
					continue
				}
				s.quotas.end(r, false, true)
				return
			case status.Copies > 0:
				s.quotas.end(r, true, false)
				return
			}
		}
	})
}

// resumeQuotas watches the pins of links that have no copy yet. Their requests ended when this
// peer stopped.
func (s *Server) resumeQuotas(ctx context.Context) {
	for owner, quota := range s.deps.Quotas() {
		own, _, err := s.deps.Cluster.Owned(ctx, owner)
		if err != nil {
			s.log.Warn("cannot check the quota of a link", "link", owner, "err", err)
			continue
		}

		for p, err := range s.deps.Cluster.QueryPins(ctx, pinset.PinQuery{Owner: owner, Owned: true}) {
			if err != nil {
				s.log.Warn("cannot check the quota of a link", "link", owner, "err", err)
				break
			}
			if p.Size > 0 {
				continue
			}
			if status, err := s.deps.Cluster.Status(ctx, p.CID, false); err == nil && status.Copies == 0 && status.DataSize() == 0 {
				// Pass at least 1, because start takes 0 to mean that the quota does not matter.
				s.watchQuota(s.quotas.start(owner, p.CID, max(1, quota-min(quota, own.Bytes))), false)
			}
		}
	}
}

// setWatched records whether watchQuota watches a request, and reports whether this is a change.
func (q *linkQuotas) setWatched(r *quotaRequest, watched bool) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	was := r.watched
	r.watched = watched
	return was != watched
}

// looseTime is how long uploaded data counts if its owner does not pin it.
const looseTime = 24 * time.Hour

// looseData is data that a peer of another cluster has uploaded, but not pinned.
type looseData struct {
	bytes uint64
	since time.Time
}

// addLoose counts uploaded bytes that have no pin. It counts nothing and returns false if
// the owner's unpinned data would then exceed limit.
func (q *linkQuotas) addLoose(owner string, bytes, limit uint64) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	l := q.loose[owner]
	if l.bytes == 0 || time.Since(l.since) > looseTime {
		l = looseData{since: time.Now()}
	}

	l.bytes += bytes
	if l.bytes > limit {
		return false
	}
	if q.loose == nil {
		q.loose = map[string]looseData{}
	}

	q.loose[owner] = l
	return true
}

// notePinned stops counting uploaded data that has now got a pin. q.mu must be held.
func (q *linkQuotas) notePinned(r *quotaRequest) {
	if l, ok := q.loose[r.owner]; ok && r.cid != cid.Undef {
		l.bytes -= min(l.bytes, r.size+r.size/8+4096) // the upload also contained the framing of the form and the CAR file
		q.loose[r.owner] = l
	}
}
