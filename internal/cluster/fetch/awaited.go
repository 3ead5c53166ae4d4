package fetch

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/fetch/swarm"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/pinset"
)

// A holder that has just been lost is not missing data. So a progress.Download waits for the members that have
// the data, and that have sent this peer anything since it began.

// keepers returns the members that report a copy of a pin, or of one of its parts.
func (ft *Fetcher) keepers(ctx context.Context, root cid.Cid) []peer.ID {
	pins, _ := ft.state.PinsOf(ctx, root) // after an error, the read waits as for any other data
	for _, p := range pins {
		if !p.Split || ft.splitPins == nil {
			continue
		}
		parts, _ := ft.splitPins.PartsOf(ctx, p)
		for _, k := range parts {
			more, _ := ft.state.PinsOf(ctx, k)
			pins = append(pins, more...)
		}
	}

	return slices.DeleteFunc(slices.Clone(ft.members.IDs()), func(id peer.ID) bool {
		return !slices.ContainsFunc(pins, func(p pinset.Pin) bool { return ft.reports.Covered(ctx, p, id) })
	})
}

// isReceiving reports whether any member sends blocks.
func (ft *Fetcher) isReceiving() bool {
	return slices.ContainsFunc(ft.down.Network.Connected(), func(id peer.ID) bool {
		heard, _ := ft.down.Heard(id)
		return time.Since(heard) < swarm.SilentTime
	})
}

// awaited returns the members for which the read of a block waits now, each with the time at which it has last
// sent bytes. isMissed says whether the connected members have failed to send the block.
func (r *reading) awaited(isMissed bool) map[peer.ID]time.Time {
	if r.download == nil || !isMissed && r.ft.isReceiving() {
		return nil
	}
	awaited := map[peer.ID]time.Time{}
	for _, s := range r.ft.down.Network.Peers() {
		heard, isSilent := r.ft.down.Heard(s.ID)
		wasOnline := heard.After(r.download.Began) || s.LastSeen.After(r.download.Began) && !s.Forwarded
		isLost := !s.Connected || isSilent || r.download.HasGivenUp(s.ID, heard)
		if wasOnline && isLost && (r.ft.down.HasSent(r.root, s.ID) || slices.Contains(r.keepers(), s.ID)) {
			awaited[s.ID] = heard
		}
	}
	return awaited
}

// mayWaitFor reports whether the download of the read still waits for a result of awaited.
func (r *reading) mayWaitFor(awaited map[peer.ID]time.Time) bool {
	return r.download.Wait(awaited, membership.Names(r.ft.members.Authority(), slices.Sorted(maps.Keys(awaited))))
}
