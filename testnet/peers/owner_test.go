//go:build secondtier

package peers_test

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/url"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

var (
	ownerSeed      = flag.Uint64("owner.seed", 1, "seed of TestOwnerAndClusterNeverLoseData")
	ownerRounds    = flag.Int("owner.rounds", 30, "number of rounds of TestOwnerAndClusterNeverLoseData")
	ownerDedicated = flag.Bool("owner.dedicated", false, "let the cluster make plain pins, which must fail TestOwnerAndClusterNeverLoseData")
)

// ownedKubo is a Kubo whose owner and a cluster of one member want the same items.
type ownedKubo struct {
	sharedKubo
	kubo *kubotest.Daemon
	rig  *daemontest.Rig
}

func newOwnedKubo(t *testing.T, isDedicated bool) *ownedKubo {
	k := &ownedKubo{kubo: kubotest.Start(t, kubotest.Unix(t)), rig: &daemontest.Rig{T: t}} // a port would change at each restart
	k.t = t
	k.node = daemontest.Must(ipfsclient.New(ipfsclient.Config{API: k.kubo.API}))
	k.rig.Join(map[string]string{
		"tracker.keep": "0s", "ipfs.node": "kubo", "ipfs.api": k.kubo.API, "give": "1GB", "tracker.reserve": "1MB",
		"ipfs.dedicated": strconv.FormatBool(isDedicated),
	})
	k.rig.SetPolicy("replication", "1")
	k.rig.SetPolicy("trash", "0s")
	return k
}

// ownerActs pins or unpins an item. Whoever has got an error relies on nothing.
func (k *ownedKubo) ownerActs(ctx context.Context, it *sharedItem) {
	if it.owner {
		it.owner = false
		_ = k.node.Unpin(ctx, it.cid, pinset.Recursive)
		return
	}

	for _, err := range k.node.Add(ctx, it.file(), pinset.AddOptions{CIDVersion: 1, RawLeaves: new(true)}, "") {
		if err != nil {
			return
		}
	}
	it.owner = k.node.Pin(ctx, it.cid, pinset.PinOptions{Name: "the owner's"}) == nil
}

// clusterActs is like ownerActs for the cluster.
func (k *ownedKubo) clusterActs(ctx context.Context, it *sharedItem, uploads bool) {
	p := k.rig.Peers[0]
	switch {
	case it.clusters[0]:
		it.clusters[0] = false
		_, _ = p.Unpin(ctx, pinset.Removal{CID: it.cid, Force: true})
	case uploads:
		for _, err := range p.Add(ctx, it.file(), url.Values{"cid-version": {"1"}, "raw-leaves": {"true"}}) {
			it.clusters[0] = err == nil
		}
	default:
		_, err := p.PinWith(ctx, it.cid.String(), url.Values{"wait": {"pinned"}})
		it.clusters[0] = err == nil
	}
}

// round lets both sides act on some items at nearly the same moment, and disturbs them.
func (k *ownedKubo) round(rnd *rand.Rand) {
	ctx, cancel := context.WithTimeout(k.t.Context(), time.Second)
	defer cancel()
	var acting sync.WaitGroup
	soon := func(act func()) {
		delay := time.Duration(rnd.IntN(30)) * time.Millisecond
		acting.Go(func() {
			time.Sleep(delay)
			act()
		})
	}

	for _, it := range k.items {
		if rnd.IntN(2) == 0 {
			soon(func() { k.ownerActs(ctx, it) })
		}
		uploads := rnd.IntN(2) == 0
		if rnd.IntN(2) == 0 {
			soon(func() { k.clusterActs(ctx, it, uploads) })
		}
	}
	soon(func() {
		for _, err := range k.node.GC(ctx) {
			if err != nil { // Kubo has died
				return
			}
		}
	})

	disturbance := rnd.IntN(10)
	time.Sleep(time.Duration(rnd.IntN(60)) * time.Millisecond)
	switch p := k.rig.Peers[0]; disturbance {
	case 0:
		k.kubo.Kill()
		acting.Wait()
		k.kubo.Start()
	case 1:
		k.rig.End(p)
		acting.Wait()
		k.rig.Run(p)
	}
	acting.Wait()
}

// The owner can pin a CID at any moment, also during a fetch. That pin must never become pinfold's.
func TestOwnerAndClusterNeverLoseData(t *testing.T) {
	t.Parallel()
	k := newOwnedKubo(t, *ownerDedicated)
	for i := range 8 {
		k.items = append(k.items, &sharedItem{content: daemontest.Noise(byte(i), 1000+i%2*300_000)})
		k.store(k.items[i])
	}

	rnd := rand.New(rand.NewPCG(*ownerSeed, 0))
	var byBoth int
	for range *ownerRounds {
		k.round(rnd)
		_ = k.check() // a request that has failed can leave a pin
		for _, it := range k.items {
			if it.owner && it.clusters[0] {
				byBoth++
			}
		}
	}
	if byBoth == 0 {
		t.Error("no item was ever pinned by both, so the test has shown nothing")
	}
}

// Kubo refuses an inline CID of more than 128 bytes.
func TestItemWithALongCIDGetsAStoredWrapper(t *testing.T) {
	t.Parallel()
	k := newOwnedKubo(t, false)
	p := k.rig.Peers[0]
	long := daemontest.Must(cid.V1Builder{Codec: cid.Raw, MhType: multihash.IDENTITY}.Sum(daemontest.Noise(1, 120)))
	wantPins := func(want int) {
		t.Helper()
		kubotest.Eventually(t, tiertest.Hang, "the pins on Kubo", func() error {
			var pins []pinset.NodePin
			for pin, err := range k.node.Pins(t.Context()) {
				k.must(err)
				if pin.Name != "" && pin.CID != long {
					pins = append(pins, pin)
				}
			}
			if len(pins) != want {
				return fmt.Errorf("wrappers = %+v, want %d", pins, want)
			}
			return nil
		})
	}

	daemontest.Must(p.PinWith(t.Context(), long.String(), url.Values{}))
	wantPins(1)
	k.kubo.Run("repo", "gc")
	wantPins(1)
	if unlisted, err := p.Daemon.Tracker().UnlistedPins(t.Context()); len(unlisted) > 0 || err != nil {
		t.Errorf("unlisted pins = %v, %v", unlisted, err)
	}

	daemontest.Must(p.Unpin(t.Context(), pinset.Removal{CID: long, Force: true}))
	wantPins(0)
}
