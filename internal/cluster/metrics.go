package cluster

import (
	"slices"

	"github.com/pinfold/pinfold/metrics"
	"github.com/pinfold/pinfold/pinset"
)

// Metrics returns the metrics about each member.
func (c *Cluster) Metrics() []metrics.Metric {
	perMember := func(value func(m pinset.Peer) uint64) func(metrics.Add) {
		return func(add metrics.Add) {
			for _, m := range c.Disks() {
				add(value(m), m.ID.String(), m.Name)
			}
		}
	}

	return []metrics.Metric{
		{Name: "member_online", Help: "Whether a member is online (1) or offline (0).", Labels: []string{"peer", "name"},
			Read: perMember(func(m pinset.Peer) uint64 {
				if slices.Contains(c.members.Offline(), m.ID) {
					return 0
				}
				return 1
			})},
		{Name: "member_lent_bytes", Help: "Disk space that a member lends.", Labels: []string{"peer", "name"},
			Read: perMember(func(m pinset.Peer) uint64 { return m.Lent })},
		{Name: "member_used_bytes", Help: "Disk space that a member uses for items of the cluster, according to its latest status report.", Labels: []string{"peer", "name"},
			Read: perMember(func(m pinset.Peer) uint64 { return m.Used })},
		{Name: "member_report_age_seconds", Labels: []string{"peer", "name"},
			Help: "Age of a member's latest status report, whose time comes from that member's clock. Members report only changes, so it also grows in an idle cluster. Missing before the first report.",
			Read: func(add metrics.Add) {
				for _, m := range c.state.Authority().Members() {
					if r := c.reports.Latest(m.Peer); r != nil {
						age := max(0, c.cfg.Clock.Now().Sub(r.At))
						add(uint64(age.Seconds()), m.Peer.String(), m.Name)
					}
				}
			}},
	}
}
