package holders

import (
	"slices"
	"strings"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// The thief of an admin's key can confirm keys of its own, and let them attract all pins. So for
// the time in tracker.keep, this peer does not give up an older copy on the word of newcomers and
// their admins alone. One holder that has nothing to do with them is enough. So is the word of
// the person at this computer, after which a member is no longer a newcomer.

// newcomersSince returns the members that were confirmed within tracker.keep, and after a time in
// Unix milliseconds.
func (h *Holders) newcomersSince(since int64) (out []pinset.Newcomer) {
	for _, n := range h.cfg.Members.Newcomers() {
		if n.At.UnixMilli() > since && time.Since(n.At) < h.cfg.Keep {
			out = append(out, n)
		}
	}
	return out
}

// firstPinned returns since when the cluster has had a CID, in Unix milliseconds. This peer may
// have got its copy only because the thief has moved it here first.
func firstPinned(firstSeen int64, pins []pinset.Pin) int64 {
	first := firstSeen
	for _, p := range pins {
		if !p.Created.IsZero() {
			first = min(first, p.Created.Add(time.Second).UnixMilli()) // Created is rounded down
		}
	}
	return first
}

// witnessFor returns an additional requirement if a newcomer is among the holders in r: one copy must
// be on a holder that is neither a newcomer nor an admin who has confirmed one.
func (h *Holders) witnessFor(r Requirement, newcomers []pinset.Newcomer) []Requirement {
	isHolder := func(n pinset.Newcomer) bool { return slices.Contains(r.Among, n.ID) }
	if !slices.ContainsFunc(newcomers, isHolder) {
		return nil
	}

	witnesses := slices.DeleteFunc(slices.Clone(r.Among), func(id peer.ID) bool {
		return slices.ContainsFunc(newcomers, func(n pinset.Newcomer) bool { return n.ID == id || n.By == id })
	})
	for _, n := range newcomers {
		if len(witnesses) == 0 && isHolder(n) {
			h.newcomers.Store(n.ID, true)
		}
	}
	return []Requirement{{Pin: r.Pin, Among: witnesses, Need: 1, isWitness: true}}
}

// checkNewcomers explains why copies stay that have moved to new members.
func (h *Holders) checkNewcomers(lacksSpace bool) []health.Finding {
	var names []string
	var latest time.Time
	for _, n := range h.newcomersSince(0) {
		if _, awaited := h.newcomers.Load(n.ID); !awaited || !h.cfg.Views.View().Has(n.ID) {
			continue
		}
		names = append(names, n.Name)
		if n.At.After(latest) {
			latest = n.At
		}
	}

	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)

	kind := kindRoomForNewcomers
	if lacksSpace {
		kind = kindKeptForNewcomers
	}
	f := kind.Found(health.Args{
		"members": strings.Join(names, ", "),
		"date":    latest.Add(h.cfg.Keep).Local().Format("2006-01-02 15:04"),
	})
	return []health.Finding{f}
}
