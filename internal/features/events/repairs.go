package events

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/health"
)

// Repairs is what a member's latest status report says about the copies that it has repaired.
type Repairs struct {
	Member peer.ID
	Count  uint64 // number of all its repairs
	Latest health.EventItem
	At     time.Time // time of the latest repair
}

// repairsOfMembers returns the repairs of all members that have reported, including this peer.
func (ev *Log) repairsOfMembers(ctx context.Context) (out []Repairs) {
	for _, m := range ev.members.Authority().Members() {
		s := ev.members.Reports().Latest(m.Peer)
		if s == nil {
			continue
		}
		r := Repairs{Member: m.Peer, Count: s.Repairs, At: time.Unix(s.RepairedAt, 0)}
		if k, err := cid.Cast(s.Repaired); err == nil {
			r.Latest = ev.itemOf(ctx, k)
		}
		out = append(out, r)
	}
	return out
}

// itemOf names a CID. A part has the name of its split pin.
func (ev *Log) itemOf(ctx context.Context, k cid.Cid) health.EventItem {
	pins, _ := ev.cfg.PinsOf(ctx, k) // after an error, the event shows the CID instead of the name
	for _, p := range pins {
		if p.Name != "" {
			return health.EventItem{CID: p.CID.String(), Name: p.Name}
		}
	}
	return health.EventItem{CID: k.String()}
}

// updateRepairs returns the repairs since the last call, and whether l has changed. Those in the
// first report that this peer sees of a member were before its time, unless the latest is
// dated after this peer started.
func (l *lastState) updateRepairs(all []Repairs, started time.Time) (found []Change, changed bool) {
	if l.Repairs == nil {
		l.Repairs = map[string]uint64{}
	}
	for _, r := range all {
		id := r.Member.String()
		before, known := l.Repairs[id]
		changed = changed || !known || r.Count != before
		l.Repairs[id] = r.Count
		if !known && r.Count > 0 && !r.At.Before(started.Truncate(time.Second)) {
			before = r.Count - 1
			known = true
		}
		if known && r.Count > before {
			count := int(min(r.Count-before, math.MaxInt32))
			found = append(found, Change{Code: health.EventRepaired, By: r.Member, Items: []health.EventItem{r.Latest}, Count: count})
		}
	}
	return found, changed
}

func repairText(author string, c Change) string {
	item := listItems(c.Items[:1], 1)
	if c.Count == 1 {
		return fmt.Sprintf("%s repaired damaged data of %s", author, item)
	}
	return fmt.Sprintf("%s repaired damaged data in %d copies, among them one of %s", author, c.Count, item)
}
