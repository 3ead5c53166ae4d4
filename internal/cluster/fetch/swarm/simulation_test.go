package swarm

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/cluster/fetch/lines"
)

const (
	step   = 20 * time.Millisecond // also the way from one home to another
	mb     = 1 << 20
	kb     = 1 << 10
	aBlock = 256 * kb
)

var epoch = time.Unix(1e9, 0)

func blockCID(n int) cid.Cid {
	hash, _ := multihash.Sum(fmt.Append(nil, n), multihash.IDENTITY, -1)
	return cid.NewCidV1(cid.Raw, hash)
}

type fault int

const (
	honest fault = iota
	dies
	freezes
	lies     // says that it lacks each block, as a member with wrong data does
	misleads // names members that do not have the block
	trickles
	faults
)

// home is a member with a line. It answers as package uplink does: one block after the other, first to the
// member that has waited longest.
type home struct {
	id       peer.ID
	rate     int // of the uplink, in bytes per second
	fault    fault
	faultsAt time.Duration

	has       map[cid.Cid]bool
	scheduler Scheduler
	job       Job
	namer     *Namer
	answers   []*answer
	served    map[peer.ID]time.Time
	sent      int
	holes     int
}

// answer is a request at the member that answers it.
type answer struct {
	*Request
	asker  *home
	next   int
	since  time.Time // when it came to the next block
	left   int       // bytes of a block that is being sent
	end    func(time.Time)
	isOver bool
}

type world struct {
	homes  []*home
	blocks int
	now    time.Time
	post   []func() // what arrives in the next step
}

func newWorld(blocks int, rates ...int) *world {
	w := &world{blocks: blocks, now: epoch}
	for i, rate := range rates {
		h := &home{id: peer.ID(fmt.Sprint("m", i)), rate: rate, has: map[cid.Cid]bool{}, namer: NewNamer(), served: map[peer.ID]time.Time{}}
		h.job = Job{Class: lines.Copy, Shares: true, Searches: true}
		w.homes = append(w.homes, h)
	}
	for n := range blocks {
		w.homes[0].has[blockCID(n)] = true
	}
	return w
}

func (w *world) home(id peer.ID) *home {
	return w.homes[slices.IndexFunc(w.homes, func(h *home) bool { return h.id == id })]
}

func (w *world) faultOf(h *home) fault {
	if w.now.Sub(epoch) < h.faultsAt {
		return honest
	}
	return h.fault
}

func (w *world) isStopped(h *home) bool { return w.faultOf(h) == dies || w.faultOf(h) == freezes }

func (w *world) others(h *home, counts func(*home) bool) (ids []peer.ID) {
	for _, other := range w.homes {
		if other != h && counts(other) {
			ids = append(ids, other.id)
		}
	}
	return ids
}

// run lets all copy the blocks of the first home, and returns the time of the slowest honest one.
func (w *world) run(limit time.Duration) (took time.Duration) {
	for _, h := range w.homes[1:] {
		h.scheduler.AddHolders(w.now, &h.job, []peer.ID{w.homes[0].id})
		for n := range w.blocks {
			h.scheduler.Add(&h.job, &Want{CID: blockCID(n), Size: aBlock, Order: uint64(n)})
		}
	}

	isWaiting := func(h *home) bool { return h.fault == honest && !h.scheduler.IsIdle() }
	for ; slices.ContainsFunc(w.homes, isWaiting) && w.now.Sub(epoch) < limit; w.now = w.now.Add(step) {
		post := w.post
		w.post = nil
		for _, arrive := range post {
			arrive()
		}
		for _, h := range w.homes {
			if !w.isStopped(h) {
				w.ask(h)
			}
			w.answer(h)
		}
	}
	return w.now.Sub(epoch)
}

func (w *world) ask(h *home) {
	if w.now.Sub(epoch)%TickInterval == 0 {
		h.scheduler.SetReach(w.others(h, func(other *home) bool { return w.faultOf(other) != dies }))
		h.scheduler.Tick(w.now)
	}

	ready := h.scheduler.Ready(w.now)
	h.holes += len(ready.Failed)
	for _, r := range ready.Send {
		to := w.home(r.To)
		to.answers = append(to.answers, &answer{Request: r, asker: h, since: w.now.Add(step)})
	}
	for _, r := range ready.Cancel {
		for _, a := range w.home(r.To).answers {
			if a.Request == r {
				w.finish(a)
			}
		}
	}
	for _, search := range ready.Search {
		found := w.others(h, func(other *home) bool {
			return !w.isStopped(other) && (len(other.has) == w.blocks || search.ForRoot && other.has[blockCID(0)])
		})
		w.post = append(w.post, func() { h.scheduler.Searched(w.now, search, found) })
	}
}

func (w *world) finish(a *answer) {
	if a.isOver {
		return
	}
	a.isOver = true
	if a.left > 0 {
		a.end(w.now)
	}
	w.post = append(w.post, func() { a.asker.scheduler.End(w.now, a.Request) })
}

// reply ends the answer for one block.
func (w *world) reply(a *answer, tell func(*Scheduler)) {
	w.post = append(w.post, func() {
		a.asker.scheduler.Progress(w.now, a.Request, 1)
		tell(&a.asker.scheduler)
	})
	a.next++
	a.since = w.now
	if a.next == len(a.Wants) {
		w.finish(a)
	}
}

func (a *answer) ask() Ask { return Ask{a.Wants[a.next].CID, a.asker.id, a.Reach, a.IsNamed, a.since} }

func (w *world) answer(h *home) {
	budget := h.rate * int(step/time.Millisecond) / 1000
	switch w.faultOf(h) {
	case freezes:
		return
	case trickles:
		budget = 1
	}

	for budget > 0 {
		var first *answer
		for _, a := range h.answers {
			switch {
			case !w.needsLine(h, a):
			case first == nil, a.left > 0, first.left == 0 && h.served[a.asker.id].Before(h.served[first.asker.id]):
				first = a
			}
		}
		if first == nil {
			break
		}
		budget -= w.transmit(h, first, budget)
	}
	h.answers = slices.DeleteFunc(h.answers, func(a *answer) bool { return a.isOver })
}

// needsLine gives the answers that need no data, and reports whether a block is next.
func (w *world) needsLine(h *home, a *answer) bool {
	for !a.isOver && a.left == 0 && !w.now.Before(a.since) {
		ask := a.ask()
		named := peer.ID("")
		switch fault := w.faultOf(h); {
		case fault == dies:
			w.finish(a)
			return false
		case fault == misleads && len(a.Reach) > 1:
			named = a.Reach[1+a.next%(len(a.Reach)-1)]
		case !h.has[ask.Block] && a.IsNamed && !h.scheduler.IsIdle():
			return false
		case fault == lies || !h.has[ask.Block]:
			w.reply(a, func(s *Scheduler) { s.Lacks(w.now, a.Request) })
			continue
		default:
			named = h.namer.Name(w.now, ask)
		}
		if named == "" {
			return true
		}
		w.reply(a, func(s *Scheduler) { s.Named(w.now, a.Request, named) })
	}

	if w.faultOf(h) == dies {
		w.finish(a)
	}
	return !a.isOver && a.left > 0 && !w.isStopped(a.asker)
}

func (w *world) transmit(h *home, a *answer, most int) (bytes int) {
	if a.left == 0 {
		a.left = aBlock
		a.end = h.namer.Send(w.now, a.ask())
		h.served[a.asker.id] = w.now
	}
	bytes = min(most, a.left)
	a.left -= bytes
	h.sent += bytes
	w.post = append(w.post, func() { a.asker.scheduler.Progress(w.now, a.Request, bytes) })

	if a.left == 0 {
		k := a.Wants[a.next].CID
		a.end(w.now)
		w.reply(a, func(s *Scheduler) {
			if s.Received(w.now, a.Request) {
				a.asker.has[k] = true
			}
		})
	}
	return bytes
}

func (w *world) copiesSent() float64 { return float64(w.homes[0].sent) / float64(w.blocks*aBlock) }

// floor is the time that the lines allow.
func (w *world) floor() time.Duration {
	var sum int
	for _, h := range w.homes {
		sum += h.rate
	}
	size := float64(w.blocks * aBlock)
	seconds := max(size/float64(w.homes[0].rate), size*float64(len(w.homes)-1)/float64(sum))
	return time.Duration(seconds * float64(time.Second))
}

func TestEqualHomesTakeLittleMoreThanOneUpload(t *testing.T) {
	for _, row := range []struct {
		homes, rate, blocks int
		time, copies        float64 // at most
	}{
		{2, mb, 80, 1.05, 1},
		{4, 2 * mb, 200, 1.1, 1.05},
		{4, 32 * kb, 20, 1.3, 1.1},
		{8, mb, 80, 1.25, 1.1},
		{12, mb, 80, 1.35, 1.15},
		{50, mb, 100, 1.6, 1.6},
	} {
		w := newWorld(row.blocks, slices.Repeat([]int{row.rate}, row.homes)...)
		ratio := float64(w.run(time.Hour)) / float64(w.floor())
		t.Logf("%+v: %.2f times what the lines allow, and %.2f copies", row, ratio, w.copiesSent())
		if ratio > row.time || w.copiesSent() > row.copies {
			t.Error("that is too much")
		}
	}
}

func TestGeneratedSwarms(t *testing.T) {
	const seeds = 16
	var ratios, copies []float64
	for seed := range uint64(seeds) {
		dice := rand.New(rand.NewPCG(seed, 0))
		rates := make([]int, 2+dice.IntN(1+dice.IntN(49)))
		for i := range rates {
			rates[i] = 256 * kb << dice.IntN(5)
		}
		w := newWorld(60, rates...)
		for _, h := range w.homes[1:] {
			if seed%2 == 1 && dice.IntN(4) == 0 {
				h.fault, h.faultsAt = fault(dice.IntN(int(faults))), time.Duration(dice.Int64N(int64(w.floor())))
			}
		}

		took := w.run(30 * time.Minute)
		for _, h := range w.homes {
			if h.fault == honest && (len(h.has) < w.blocks || h.holes > 0) {
				t.Errorf("seed %d: after %s, %s has %d of %d blocks, and %d holes", seed, took, string(h.id), len(h.has), w.blocks, h.holes)
			}
		}
		ratios, copies = append(ratios, float64(took)/float64(w.floor())), append(copies, w.copiesSent())
	}

	slices.Sort(ratios)
	slices.Sort(copies)
	t.Logf("in the median, a swarm takes %.2f times what the lines allow, and %.2f copies", ratios[seeds/2], copies[seeds/2])
	if ratios[seeds/2] > 1.5 || copies[seeds/2] > 1.3 {
		t.Error("that is too much")
	}
}
