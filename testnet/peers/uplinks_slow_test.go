//go:build secondtier

package peers_test

import (
	"sync"
	"testing"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/tiertest"
)

// troubleCost is how much longer a copy may take because of a friend in trouble.
const troubleCost = 10 * time.Second

func TestFriendWhoDropsOutOnlyDelaysTheOthers(t *testing.T) {
	tiertest.Second(t, "the cost depends on which blocks the friend happens to have")
	t.Parallel()
	for name, dropOut := range map[string]func(h thinHomes, friend *daemontest.Peer){
		"switches off": func(h thinHomes, friend *daemontest.Peer) { h.End(friend) },
		"falls silent": func(h thinHomes, friend *daemontest.Peer) { h.Net.Divide(*friend.Host) },
		"pauses": func(h thinHomes, friend *daemontest.Peer) {
			daemontest.NoError(h.t, friend.Pause(h.t.Context(), time.Hour))
		},
	} {
		t.Run(name, func(t *testing.T) {
			daemontest.Simulated(t, func(t *testing.T) {
				h := newThinHomes(t)
				defer h.Net.Divide()
				h.spreadFilm(h.Peers[:3], thinMargin, timeToSend(thinMargin*filmBytes)+troubleCost, func() { dropOut(h, h.Peers[3]) })
			})
		})
	}
}

// A slow friend goes on getting its share of the new blocks, and Alice must send those again. So this
// costs more than a friend who drops out, but less than the three copies that she would send without names.
func TestSlowFriendCostsLessThanACopyForEach(t *testing.T) {
	tiertest.Second(t, "the cost depends on which blocks the friend happens to get")
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		const mostCopies = 2.3

		// Fewer bytes do not always save time, because that depends on which blocks the slow friend gets.
		// Runs take from 40 to 80 s, so the limit is that of three copies, with room for the trouble.
		mostTime := timeToSend(3*filmBytes) + 2*troubleCost
		h := newThinHomes(t)
		h.spreadFilm(h.Peers, mostCopies, mostTime, func() { h.uplink(h.Peers[3]).Limit(uplinkRate / 10) })
	})
}

// Each member names the others, and is named by them, for more items than it has request slots.
func TestCrossedNamesDoNotBlockEachOther(t *testing.T) {
	tiertest.Second(t, "whole peers copy many megabytes")
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		const senders, itemsEach, itemBytes = 3, 5, 800_000
		h := newThinHomes(t)
		began := time.Now()
		items := make([]cid.Cid, senders*itemsEach)
		var adding sync.WaitGroup
		for i := range items {
			adding.Go(func() { items[i] = h.add(h.Peers[i%senders], byte(i), itemBytes) })
		}
		adding.Wait()
		h.awaitCopies(h.Peers, items...)

		// At best, all uplinks carry an equal share of the copies.
		share := float64(len(items)*itemBytes*(len(h.Peers)-1)) / float64(len(h.Peers))
		took := time.Since(began)
		t.Logf("the copies took %v, and the lines allow %v", took, timeToSend(share))

		// The idle member can be late with a block for which it waits itself, and is then left out for a while. So runs
		// take from 22 to 36 s, and the limit is that of senders who send all copies, with room for the trouble.
		if allowed := timeToSend(float64(itemsEach*itemBytes*(len(h.Peers)-1))) + 2*troubleCost; took > allowed {
			t.Errorf("the copies took %v, want at most %v", took, allowed)
		}
	})
}
