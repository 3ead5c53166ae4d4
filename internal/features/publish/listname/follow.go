package listname

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
)

// StaleAfter is the age at which other admins stand in for the publisher of a list. It must be well
// above renewAfter in package publish, the age at which a running publisher renews its list.
const StaleAfter = 3 * 24 * time.Hour

// lookup returns the newest lists of the cluster under these names, as far as there are any.
type lookup func(names ...peer.ID) map[peer.ID]List

// IsStale reports whether the publisher seems to have stopped.
func (l List) IsStale(now time.Time) bool { return now.Sub(l.At) > StaleAfter }

func (l List) admins() []peer.ID { return append([]peer.ID{l.Steward}, l.Admins...) }

func (l List) names(id peer.ID) bool { return slices.Contains(l.admins(), id) }

// ofSteward returns the list of the steward, as far as signed lists lead from l. A steward who had
// stopped before l was written does not count, because its list may not know the present admins.
func ofSteward(l List, find lookup, now time.Time) List {
	seen := map[peer.ID]bool{}
	for !seen[l.Publisher] {
		seen[l.Publisher] = true
		next, publishes := find(l.Steward)[l.Steward]
		hasStopped := next.IsStale(now) && next.At.Before(l.At)
		if publishes && !hasStopped {
			l = next
		}
	}
	return l
}

// standIn returns l, or while that is stale, a newer list of its admins. If those exclude each
// other, it returns two of them as rivals.
func standIn(l List, find lookup, now time.Time) (_ List, rivals []peer.ID) {
	age := func(l List) time.Duration { return max(now.Sub(l.At), StaleAfter) } // fresh lists are equal

	for l.IsStale(now) {
		newer := slices.Collect(maps.Values(find(l.admins()...)))
		newer = slices.DeleteFunc(newer, func(other List) bool { return !other.At.After(l.At) })
		if len(newer) == 0 {
			break
		}

		slices.SortFunc(newer, func(a, b List) int {
			return cmp.Or(cmp.Compare(age(a), age(b)), cmp.Compare(a.Publisher, b.Publisher))
		})
		best := newer[0]
		for _, other := range newer[1:] {
			goesOnUnwanted := !other.IsStale(now) && !best.names(other.Publisher)
			if goesOnUnwanted || !other.names(best.Publisher) {
				return l, []peer.ID{best.Publisher, other.Publisher}
			}
		}
		l = best
	}
	return l, nil
}
