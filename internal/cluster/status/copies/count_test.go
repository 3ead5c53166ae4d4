package copies

import (
	"fmt"
	"math/bits"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

const trialMembers = 7

// trial is a random cluster. It counts copies by trying every set of nodes that can be lost.
type trial struct {
	*rand.Rand
	nodeOf  [trialMembers]int
	offline map[peer.ID]time.Time
}

func newTrial(seed uint64, shareNodes bool) *trial {
	tr := &trial{Rand: rand.New(rand.NewPCG(seed, 0)), offline: map[peer.ID]time.Time{}}
	for m := range tr.nodeOf {
		tr.nodeOf[m] = m
		if shareNodes && tr.IntN(4) == 0 {
			tr.nodeOf[m] = tr.nodeOf[tr.IntN(m+1)]
		}
		if tr.IntN(5) == 0 {
			tr.offline[memberID(m)] = time.Time{}
		}
	}
	return tr
}

func memberID(m int) peer.ID { return peer.ID(fmt.Sprint("member", m)) }

// holdings returns the status at all members. Those that lack the data are in some other state.
func (tr *trial) holdings(have []int) (out []pinset.Holding) {
	others := []pinset.Local{
		{}, {Status: pinset.StatusPinning}, {Status: pinset.StatusPinError}, {Status: pinset.StatusRefused}, {Status: pinset.StatusPinned, Mode: pinset.Direct},
	}
	for m, node := range tr.nodeOf {
		h := pinset.Holding{Peer: memberID(m), IPFS: peer.ID(fmt.Sprint("node", node)), Local: others[tr.IntN(len(others))]}
		if slices.Contains(have, m) {
			h.Local = pinset.Local{Status: pinset.StatusPinned}
		}
		out = append(out, h)
	}
	return out
}

// pieces lists the members that have each piece of some data. Any need pieces are enough.
type pieces struct {
	holders [][]int
	need    int
}

func (p pieces) isReadable(isLeft func(member int) bool) bool {
	left := 0
	for _, members := range p.holders {
		if slices.ContainsFunc(members, isLeft) {
			left++
		}
	}
	return left >= p.need
}

// bruteForce returns the size of the smallest set of nodes whose loss destroys some of the data.
func (tr *trial) bruteForce(all ...pieces) Count {
	n := Count{trialMembers, trialMembers}
	for lost := range uint(1 << trialMembers) {
		isLeft := func(m int) bool { return lost&(1<<tr.nodeOf[m]) == 0 }
		isOnline := func(m int) bool {
			_, isOffline := tr.offline[memberID(m)]
			return isLeft(m) && !isOffline
		}
		for _, p := range all {
			if !p.isReadable(isLeft) {
				n.Copies = min(n.Copies, bits.OnesCount(lost))
			}
			if !p.isReadable(isOnline) {
				n.Online = min(n.Online, bits.OnesCount(lost))
			}
		}
	}
	return n
}

// stripe gives each shard to up to most members. Usually, the shards are on different ones.
func (tr *trial) stripe(raid pinset.Raid, most int) pieces {
	p := pieces{need: raid.Data()}
	for _, m := range tr.Perm(trialMembers)[:raid.Shards()] {
		holders := []int{m}
		if tr.IntN(6) == 0 {
			holders = tr.Perm(trialMembers)[:tr.IntN(most+1)]
		}
		p.holders = append(p.holders, holders)
	}
	return p
}

func (tr *trial) raid() pinset.Raid { return pinset.Raid((2+tr.IntN(3))<<8 | (1 + tr.IntN(3))) }

// splitPin returns the parts of a split pin that wants two copies or has a code.
func (tr *trial) splitPin(raid pinset.Raid) (parent pinset.Pin, parts []Part, data []pieces) {
	view := allocation.NewView(nil, allocation.Policy{})
	want := pinset.Replication{Min: 2, Max: 2}
	if raid != 0 {
		want = pinset.Replication{Min: raid.Parity() + 1, Max: raid.Parity() + 1}
	}

	add := func(p pinset.Pin, have []int) {
		p.CID = pinset.PlaceholderCID(fmt.Sprint(len(parts)))
		p.Size = 1
		parts = append(parts, NewPart(view, p, tr.holdings(have), tr.offline))
	}
	for placementKey := range pinset.PlacementKey(1 + tr.IntN(3)) {
		if raid == 0 || placementKey == 2 {
			have := tr.Perm(trialMembers)[:tr.IntN(5)]
			add(pinset.Pin{Replication: want}, have)
			data = append(data, pieces{[][]int{have}, 1})
			continue
		}
		stripe := tr.stripe(raid, 1)
		for i, have := range stripe.holders {
			add(pinset.Pin{Raid: raid, Shard: uint8(i + 1), PlacementKey: placementKey}, have)
		}
		data = append(data, stripe)
	}

	tr.Shuffle(len(parts), func(i, j int) { parts[i], parts[j] = parts[j], parts[i] })
	return pinset.Pin{Split: true, Raid: raid, Parts: uint32(len(parts)), Replication: want}, parts, data
}

func TestWholeCopiesMatchBruteForce(t *testing.T) {
	for seed := range tiertest.Seeds(0, uint64(500)) {
		tr := newTrial(seed, true)
		have := tr.Perm(trialMembers)[:tr.IntN(trialMembers+1)]
		pins := []pinset.Pin{{Mode: pinset.Direct}, {}}
		holdings := tr.holdings(have)
		want := tr.bruteForce(pieces{[][]int{have}, 1})
		if got := CountWhole(HoldersOf(pins, holdings, tr.offline)); got != want {
			t.Fatalf("seed %d: got %+v, want %+v", seed, got, want)
		}
		s := Assignment{Pins: pins, Needed: 3}.Summary(cid.Undef, holdings)
		if s.Copies != want.Copies || s.Short != max(0, 3-want.Copies) {
			t.Fatalf("seed %d: %d copies and %d too few, want %d of 3", seed, s.Copies, s.Short, want.Copies)
		}
	}
}

func TestStripeNeverCountsMoreThanBruteForce(t *testing.T) {
	for seed := range tiertest.Seeds(0, uint64(1000)) {
		tr := newTrial(seed, true)
		raid := tr.raid()
		stripe := tr.stripe(raid, 4)
		var shards [][]Holder
		for _, have := range stripe.holders {
			shards = append(shards, HoldersOf([]pinset.Pin{{}}, tr.holdings(have), tr.offline))
		}

		got, want := CountStripe(shards, raid), tr.bruteForce(stripe)
		if got.Copies > want.Copies || got.Online > want.Online {
			t.Fatalf("seed %d: got %+v, but the truth is %+v", seed, got, want)
		}
		if (got.Copies == 0) != (want.Copies == 0) || (got.Online == 0) != (want.Online == 0) {
			t.Fatalf("seed %d: got %+v for a stripe that can be read: %+v", seed, got, want)
		}
	}
}

func TestSplitPinMatchesBruteForce(t *testing.T) {
	for seed := range tiertest.Seeds(0, uint64(1000)) {
		tr := newTrial(seed, true)
		parent, parts, data := tr.splitPin([]pinset.Raid{0, tr.raid()}[seed%2])
		a := CountSplit(parent, parts)
		want := tr.bruteForce(data...)
		if got := (Count{a.Copies, a.Online}); got != want || a.Short != max(0, parent.Replication.Min-want.Copies) {
			t.Fatalf("seed %d, code %s: got %+v and %d too few, want %+v", seed, parent.Raid, got, a.Short, want)
		}
		if (a.Unreachable == 0) != (want.Online > 0) {
			t.Fatalf("seed %d: %d bytes are unreachable, with %d copies online", seed, a.Unreachable, want.Online)
		}

		byCopies := make([]uint64, len(a.ByCopies))
		for _, p := range data {
			byCopies[tr.bruteForce(p).Copies] += uint64(len(p.holders))
		}

		if !slices.Equal(a.ByCopies, byCopies) {
			t.Fatalf("seed %d: the bytes by copies are %v, want %v", seed, a.ByCopies, byCopies)
		}
		if a := CountSplit(parent, parts[1:]); a.Copies > 0 || a.Online > 0 || a.Short == 0 {
			t.Fatalf("seed %d: a part is not in the pinset, but the split pin is %+v", seed, a)
		}
	}
}

func TestLostPartsMatchBruteForce(t *testing.T) {
	for seed := range tiertest.Seeds(0, uint64(500)) {
		tr := newTrial(seed, false)
		parent, parts, data := tr.splitPin([]pinset.Raid{0, tr.raid()}[seed%2])
		for i := range parts {
			parts[i].Pin.Name = fmt.Sprint(i)
		}

		for m := range trialMembers {
			stays := func(other int) bool { return other != m && other != (m+int(seed))%trialMembers }
			isKept := func(pin pinset.Pin) bool {
				p := parts[slices.IndexFunc(parts, func(p Part) bool { return p.Pin.Name == pin.Name })]
				return slices.ContainsFunc(p.Holders, func(h Holder) bool {
					return h.Member != memberID(m) && h.Member != memberID((m+int(seed))%trialMembers)
				})
			}
			want := slices.ContainsFunc(data, func(p pieces) bool { return !p.isReadable(stays) })
			if got := len(LostParts(parts, parent.Raid, isKept)) > 0; got != want {
				t.Fatalf("seed %d: data is lost without member %d and another: got %v, want %v", seed, m, got, want)
			}
		}
	}
}

// Either stripe can be the one that lacks the shards.
func TestTwoStripesWithOnePlacementKeyCountAsTheWorse(t *testing.T) {
	a := []Holder{{Member: "a"}}
	b := []Holder{{Member: "b"}}
	c := []Holder{{Member: "c"}}
	if got := CountStripe([][]Holder{a, b, c, a, nil, nil}, 2<<8|1); got != (Count{}) {
		t.Errorf("got %+v, want no copies", got)
	}
}

func TestFurtherCopiesOfTheIndexDoNotCount(t *testing.T) {
	tr := newTrial(0, false)
	view := allocation.NewView(nil, allocation.Policy{})
	index := pinset.Pin{Owner: pinset.PartOwner, Notes: &pinset.Notes{Index: true}, Size: 1, Replication: pinset.Replication{Min: 2, Max: 3}}
	a := CountSplit(pinset.Pin{Parts: 1}, []Part{NewPart(view, index, tr.holdings(tr.Perm(trialMembers)), nil)})
	if a.Copies != 3 || !slices.Equal(a.ByCopies, []uint64{0, 0, 0, 1}) {
		t.Errorf("got %d copies and the bytes by copies %v", a.Copies, a.ByCopies)
	}
}

func TestMirrorThatCountsMustHaveItsCopy(t *testing.T) {
	members := []allocation.Member{{ID: "a", Cap: 1000}, {ID: "b", Cap: 1000}, {ID: "mirror", Cap: 1000, Mirror: true}}
	view := allocation.NewView(members, allocation.Policy{})
	for _, want := range []int{1, 2} {
		pin := pinset.Pin{CID: pinset.PlaceholderCID("x"), Replication: pinset.Replication{Min: want, Max: want}}
		if s := Assign(view, []pinset.Pin{pin}, 0).Summary(pin.CID, nil); s.Short != want {
			t.Errorf("nobody has a pin that needs %d copies, but it lacks %d", want, s.Short)
		}
	}
}
