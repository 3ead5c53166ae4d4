package cluster

import (
	"maps"
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/pinset"
)

// Capacity returns how much disk space the members lend and use, and how much data fits
// with one copy, two copies, and so on.
func (c *Cluster) Capacity() pinset.Capacity {
	a := c.state.Authority()
	view := c.reports.View()
	t := c.members.Totals()
	out := pinset.Capacity{Members: len(a.Members()), Lent: t.Lent, Used: c.usedTogether(c.members.IDs())}
	for _, g := range t.Shared.Groups {
		out.Shared = append(out.Shared, g.Members)
	}
	offline, _ := c.members.OfflineSince()
	out.Offline = len(offline)
	out.Free = c.free(slices.Collect(maps.Keys(offline)))
	out.Unbacked = c.tracker.Usage().Unbacked
	out.Coded = view.UsableCoded(allocation.Item{Raid: pinset.UsualRaid}) << 20 // the view counts in MiB
	for n := 1; n <= min(max(view.Replication().Max, 5), out.Members); n++ {
		out.Usable = append(out.Usable, pinset.Fit{Replication: n, Bytes: view.Usable(n) << 20})
	}
	return out
}

// free returns how much new data fits on the members that are online, if each pin gets
// its minimum number of copies.
func (c *Cluster) free(offline []peer.ID) uint64 {
	view := c.reports.View().Without(offline...)
	copies := c.reports.View().Replication().Min
	online := slices.DeleteFunc(c.members.IDs(), func(id peer.ID) bool { return !view.Has(id) })
	if copies == pinset.Everywhere {
		copies = len(online)
	}
	if len(offline) > 0 && len(online) < copies { // otherwise the room would grow when a member goes
		return 0
	}

	total := view.Usable(copies) << 20
	used := c.usedTogether(online) / uint64(max(copies, 1))
	return total - min(total, used)
}

// usedTogether returns how many bytes of disk space the given members use for pins. If
// several of them share an IPFS node, its data counts only once.
func (c *Cluster) usedTogether(ids []peer.ID) (sum uint64) {
	usedByNode := map[peer.ID]uint64{}
	for _, r := range c.state.Authority().Members() {
		if !slices.Contains(ids, r.Peer) {
			continue
		}
		used := c.usedBy(r.Peer)
		if r.IPFSPeer == "" {
			sum += used
		} else {
			usedByNode[r.IPFSPeer] = max(usedByNode[r.IPFSPeer], used)
		}
	}

	for _, used := range usedByNode {
		sum += used
	}
	return sum
}

func (c *Cluster) usedBy(id peer.ID) uint64 {
	if id == c.self {
		return c.tracker.Usage().Used
	}
	if s := c.reports.Latest(id); s != nil {
		return s.Used()
	}
	return 0
}

// Space returns how many bytes all members use and lend together.
func (c *Cluster) Space() (used, lent uint64) {
	return c.usedTogether(c.members.IDs()), c.members.Totals().Lent
}

// Disks returns each member's name, lent and used disk space. It sends no requests.
func (c *Cluster) Disks() (out []pinset.Peer) {
	for _, r := range c.state.Authority().Members() {
		out = append(out, pinset.Peer{ID: r.Peer, Name: r.Name, Lent: r.Lent, Used: c.usedBy(r.Peer)})
	}
	return out
}
