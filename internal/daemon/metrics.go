package daemon

import (
	"context"

	"github.com/pinfold/pinfold/metrics"
	"github.com/pinfold/pinfold/pinset"
)

func (l *coreLayer) metricList() []metrics.Metric {
	return []metrics.Metric{
		{Name: "build_info", Help: "Constant 1, labeled with the version of pinfold.", Labels: []string{"version"},
			Read: func(add metrics.Add) { add(1, l.opts.Version) }},
		{Name: "ipfs_up", Help: "Whether this computer's IPFS node works (1), or fails or does not answer within a second (0). Each scrape asks it.",
			Read: func(add metrics.Add) {
				if l.isNodeUp() {
					add(1)
				} else {
					add(0)
				}
			}},
		{Name: "pins", Help: "Items in the cluster, of all owners.",
			Read: func(add metrics.Add) { add(l.state.Summary().Count) }},
		{Name: "items", Help: "CIDs on this computer by status.", Labels: []string{"status"},
			Read: func(add metrics.Add) {
				items := l.tracker.Stats().Items
				for s := pinset.StatusPinned; s <= pinset.StatusClusterError; s++ {
					add(items[s], s.String())
				}
			}},
		{Name: "queue", Help: "CIDs to fetch, by state: ready, waiting for a retry, or being fetched.", Labels: []string{"queue"},
			Read: func(add metrics.Add) {
				s := l.tracker.Stats()
				add(uint64(s.Queued), "ready")
				add(uint64(s.Postponed), "retry")
				add(uint64(s.Fetching), "fetching")
			}},
		{Name: "fetches_total", Help: "Attempts of this computer to fetch a CID, by result.", Counter: true, Labels: []string{"result"},
			Read: func(add metrics.Add) {
				s := l.tracker.Stats()
				add(s.Fetched, metrics.FetchPinned)
				add(s.Failed, metrics.FetchFailed)
			}},
		{Name: "catch_ups_total", Help: "Times that a periodic check has found something which the usual way did not bring within ten seconds either.", Counter: true, Labels: []string{"kind"},
			Read: l.catchUps.Read},
		{Name: "upload_bytes_per_second", Help: "Rate at which pinfold sends data to members in other homes. It is 0 while traffic.yield is off.",
			Read: func(add metrics.Add) { add(l.fetcher.Upload().Rate) }},
		{Name: "upload_holding_back", Help: "Whether pinfold holds data back (1), so that other traffic is not delayed.",
			Read: func(add metrics.Add) {
				if l.fetcher.Upload().IsHoldingBack {
					add(1)
				} else {
					add(0)
				}
			}},
		{Name: "lent_bytes", Help: "Disk space that this computer lends.",
			Read: func(add metrics.Add) { add(l.tracker.Stats().Lent) }},
		{Name: "used_bytes", Help: "Disk space that this computer uses for items of the cluster.",
			Read: func(add metrics.Add) { add(l.tracker.Stats().Used) }},
		{Name: "reserved_bytes", Help: "Disk space reserved for fetches that are running.",
			Read: func(add metrics.Add) { add(l.tracker.Stats().Reserved) }},
		{Name: "network_bytes_total", Help: "Bytes sent to and received from other members. Pinned data does not count.", Counter: true, Labels: []string{"direction"},
			Read: func(add metrics.Add) {
				in, out := l.network.Traffic()
				add(in, "in")
				add(out, "out")
			}},
		{Name: "blocks_bytes_total", Help: "Bytes that the embedded IPFS node exchanged with members and others, without what pinfold copies itself. Missing with Kubo.", Counter: true, Labels: []string{"with", "direction"},
			Read: func(add metrics.Add) {
				if x := l.node.exchanged(); x != nil {
					add(x.FromMembers, "members", "in")
					add(x.FromOthers, "others", "in")
					add(x.ToMembers, "members", "out")
					add(x.ToOthers, "others", "out")
				}
			}},
	}
}

// isNodeUp asks the IPFS node, because the tracker notices an outage only after some seconds. The tracker
// in turn knows of a node that tells its ID, but fails the requests about pins.
func (l *coreLayer) isNodeUp() bool {
	return len(l.fetcher.CheckNode(context.Background())) == 0 && !l.tracker.NodeIsOffline()
}

func (d *Daemon) openMetrics(context.Context) error {
	list := d.metricList()
	for _, p := range d.components {
		list = append(list, p.metrics...)
	}
	d.metrics = metrics.New(list)
	d.late.metrics = d.metrics
	return nil
}
