package tracker

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

// whereabouts says where the data of an address is.
type whereabouts int

const (
	inNetwork whereabouts = iota
	nowhere
	partlyThere
	onMember // the node cannot fetch it, but a member sends it
	onGateway
	nowhereButAwaited // the gateway searches for a minute, in vain
	onBusyMember      // like onMember, but the member does not answer in time until busyUntil
)

// mixedList is a node and a connector for a list of other people's addresses.
type mixedList struct {
	*ipfsclienttest.Fake
	where  map[cid.Cid]whereabouts
	turns  chan struct{} // the gateway answers two requests at a time, each after two seconds
	copied sync.Map
	waited atomic.Int32 // number of patient requests that have had their full time

	busyUntil time.Time
}

var partOfFolder = pinset.Progress{Blocks: 298, Bytes: 300_000}

func (m *mixedList) Pin(ctx context.Context, c cid.Cid, opts pinset.PinOptions) error {
	if _, copied := m.copied.Load(c); copied || m.where[c] == inNetwork {
		return m.Fake.Pin(ctx, c, opts)
	}
	if m.where[c] == partlyThere {
		opts.Progress(partOfFolder)
	}
	<-ctx.Done()
	return ctx.Err()
}

func (*mixedList) Confine(ctx context.Context, _ cid.Cid, _ []pinset.Pin) context.Context {
	return ctx
}

func (*mixedList) ConnectHolders(context.Context, cid.Cid, []peer.ID) {}

func (m *mixedList) CopySources(ctx context.Context, c cid.Cid, opts pinset.PinOptions, _ []peer.ID) (from []peer.ID, needed bool) {
	if wait.Sleep(ctx, 300*time.Millisecond) != nil {
		return nil, true
	}
	if m.where[c] == onBusyMember && time.Now().Before(m.busyUntil) {
		return nil, true
	}
	if m.where[c] == onMember || m.where[c] == onBusyMember || m.where[c] == partlyThere {
		return []peer.ID{other}, true
	}
	if !opts.SkipGateways {
		return []peer.ID{self}, true
	}
	return nil, true
}

func (m *mixedList) Copy(ctx context.Context, c cid.Cid, from []peer.ID, opts pinset.CopyOptions) error {
	beActive := func(ticks int) {
		for ; ticks > 0 && wait.Sleep(ctx, time.Second/2) == nil; ticks-- {
			opts.Active()
		}
	}

	switch m.where[c] {
	case nowhere:
		opts.Missing("the gateway does not have the data")
		return pinset.ErrMissing
	case nowhereButAwaited:
		opts.Missing("the gateway does not have the data at hand")
		beActive(120)
		if ctx.Err() == nil {
			m.waited.Add(1)
		}
		return pinset.ErrMissing
	case partlyThere:
		opts.Progress(partOfFolder)
		if len(from) == 0 {
			beActive(20)
			<-ctx.Done()
		}
		return pinset.ErrMissing
	case onGateway:
		for hasTurn := false; !hasTurn && ctx.Err() == nil; {
			select {
			case m.turns <- struct{}{}:
				hasTurn = true
				beActive(4)
				<-m.turns
			case <-time.After(time.Second / 2):
				opts.Active()
			}
		}
	}
	if ctx.Err() == nil {
		m.copied.Store(c, true)
	}
	return ctx.Err()
}

// The searches for the dead addresses take eight minutes, and the gateway needs two for its part.
func TestWhatExistsWaitsForNoSearch(t *testing.T) {
	tiertest.Second(t, "a long virtual time passes")
	bubble(t, func(t *testing.T) {
		r := newRig(t)
		r.world.SimulatedDAG = sized(1024, nil)
		r.node = r.world.Node()
		list := &mixedList{Fake: r.node, where: map[cid.Cid]whereabouts{}, turns: make(chan struct{}, 2)}
		r.deps = func(d *Deps) { d.Node, d.Connector = list, list }

		var pins []pinset.Pin
		mix := []whereabouts{inNetwork, onMember, onMember, onGateway, onGateway, partlyThere, nowhereButAwaited, nowhereButAwaited, nowhere, nowhere, nowhere, nowhere, nowhere, nowhere}
		for i := range 60 * len(mix) {
			p := pinAt(testCID(uint64(i)), "x")
			p.Gateway = "https://gateway.example"
			list.where[p.CID] = mix[i%len(mix)]
			pins = append(pins, p)
		}

		wantPinned := func(where whereabouts) {
			t.Helper()
			for _, p := range pins {
				if l := r.status(p.CID); list.where[p.CID] == where && l.Status != pinset.StatusPinned {
					t.Fatalf("an item of kind %d is %s: %s", where, l.Status, l.Error)
				}
			}
		}

		r.start()
		defer r.stop()
		settle(time.Second)
		r.sets.pin(pins...)
		settle(80 * time.Second)
		wantPinned(inNetwork)
		settle(80 * time.Second)
		wantPinned(onMember)
		wantPinned(onGateway)
	})
}

// The searches for the dead addresses take a quarter of an hour.
func TestCopyThatWasMissedWaitsForNoFirstSearch(t *testing.T) {
	tiertest.Second(t, "a long virtual time passes")
	bubble(t, func(t *testing.T) {
		r := newRig(t)
		r.world.SimulatedDAG = sized(1024, nil)
		r.node = r.world.Node()
		list := &mixedList{Fake: r.node, where: map[cid.Cid]whereabouts{}, busyUntil: time.Now().Add(4 * time.Minute)}
		r.deps = func(d *Deps) { d.Node, d.Connector = list, list }

		var dead []pinset.Pin
		for i := range 1000 {
			dead = append(dead, pinAt(testCID(uint64(i)), "x"))
			list.where[dead[i].CID] = nowhere
		}
		missed := pinAt(testCID(1000), "x")
		missed.Size = 1024
		list.where[missed.CID] = onBusyMember

		r.start()
		defer r.stop()
		settle(time.Second)
		r.sets.pin(dead...)
		settle(3 * time.Minute)
		r.sets.pin(missed)
		settle(5 * time.Minute)
		if l := r.status(missed.CID); l.Status != pinset.StatusPinned {
			t.Errorf("the item is %s: %s", l.Status, l.Error)
		}
	})
}

func TestItemWithHolesNeedsNoDownloadSlot(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t)
		c := testCID(1)
		r.node = r.world.Node()
		list := &mixedList{Fake: r.node, where: map[cid.Cid]whereabouts{c: partlyThere}}
		r.deps = func(d *Deps) { d.Node, d.Connector = list, list }
		r.start()
		defer r.stop()

		settle(time.Second)
		r.sets.pin(pinAt(c, "x"))
		settle(10 * time.Second)
		for range 200 { // includes further attempts
			settle(time.Second)
			r.wantStatus(c, pinset.StatusWaiting)
			if r.scheduler.Stats().Downloading > 0 {
				t.Fatal("the item takes a download slot without new data")
			}
		}
	})
}

func TestAttemptWaitsForAGatewayOnce(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t)
		r.node = r.world.Node()
		p := pinAt(testCID(1), "x")
		p.Gateway = "https://gateway.example"
		list := &mixedList{Fake: r.node, where: map[cid.Cid]whereabouts{p.CID: nowhereButAwaited}}
		r.deps = func(d *Deps) { d.Node, d.Connector = list, list }

		r.start()
		defer r.stop()
		r.sets.pin(p)
		settle(30 * time.Second)
		if l := r.status(p.CID); !strings.Contains(l.Error, "gateway") {
			t.Errorf("during the request, the item is %s: %q", l.Status, l.Error)
		}

		settle(100 * time.Second)
		if n := list.waited.Load(); n != 1 {
			t.Errorf("the attempt has waited for the gateway %d times", n)
		}
	})
}

func (*mixedList) Route(context.Context, cid.Cid, uint64, []peer.ID) ([]peer.ID, string) {
	return nil, ""
}
