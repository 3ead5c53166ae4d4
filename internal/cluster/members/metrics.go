package members

import (
	"github.com/pinfold/pinfold/metrics"
	"github.com/pinfold/pinfold/pinset"
)

// Metrics returns the metrics about the members.
func (ms *Members) Metrics() []metrics.Metric {
	return []metrics.Metric{
		{Name: "members", Help: "Members of the cluster.",
			Read: func(add metrics.Add) { add(uint64(ms.Count().Members)) }},
		{Name: "members_online", Help: "Members that are online, including this computer.",
			Read: func(add metrics.Add) { add(uint64(ms.Count().Online)) }},
		{Name: "members_in_sync", Help: "Members that have the same pinset as this computer.",
			Read: func(add metrics.Add) { add(uint64(ms.Count().Agree)) }},
		{Name: "sync_lag_seconds", Help: "Longest time for which this computer and a member that is online have differed, without coming closer.",
			Read: func(add metrics.Add) { add(uint64(ms.SyncLag().Seconds())) }},
		{Name: "connections", Help: "Connections to other members: in the local network, direct, or through a relay.", Labels: []string{"type"},
			Read: func(add metrics.Add) {
				count := map[pinset.Connection]uint64{}
				for _, s := range ms.network.Peers() {
					if s.Connected {
						count[s.Connection]++
					}
				}
				for _, c := range []pinset.Connection{pinset.ConnectionLocal, pinset.ConnectionDirect, pinset.ConnectionRelayed} {
					add(count[c], string(c))
				}
			}},
	}
}
