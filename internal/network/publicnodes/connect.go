package publicnodes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p-kad-dht/amino"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"
)

const (
	// Entries is the number of nodes through which a search should enter the network.
	Entries = 3

	dialInterval     = 100 * time.Millisecond // time between the starts of two dials
	moreNodesTimeout = time.Second            // how long Connect waits for more nodes after the first
	missedAfter      = 5 * time.Second        // time after which a dial without an answer counts as missed
	oldest           = 16                     // one of so many oldest proven nodes is always dialed
)

var errNoDHT = errors.New("the node does not serve the DHT")

// Connect connects h to the public network. It returns when enough nodes have answered, a second
// after the first has answered, or when all have failed. Slow dials go on until the caller calls
// stop, which it must do even after an error, and before it closes h.
func (l *List) Connect(ctx context.Context, h host.Host, enough int) (stop func(), err error) {
	return l.connect(ctx, enough, func(ctx context.Context, p peer.AddrInfo) error {
		if err := h.Connect(ctx, p); err != nil {
			return err
		}
		if served, _ := h.Peerstore().SupportsProtocols(p.ID, amino.ProtocolID); len(served) == 0 && !l.isConfigured(p.ID) {
			return errNoDHT
		}
		return nil
	})
}

// attempt collects the results of the dials in one call of Connect.
type attempt struct {
	results  chan result
	running  int
	answered []peer.ID
	missed   []peer.ID
	lastErr  error
}

type result struct {
	id     peer.ID
	err    error
	missed bool // false if the dial was ended before the node had time to answer
}

func (a *attempt) start(ctx context.Context, p peer.AddrInfo, dial func(context.Context, peer.AddrInfo) error) {
	a.running++
	go func() {
		began := time.Now()
		err := dial(ctx, p)
		a.results <- result{p.ID, err, ctx.Err() == nil || time.Since(began) >= missedAfter}
	}()
}

func (a *attempt) count(r result) {
	a.running--
	if r.err == nil {
		a.answered = append(a.answered, r.id)
		return
	}
	a.lastErr = r.err
	if r.missed {
		a.missed = append(a.missed, r.id)
	}
}

func (l *List) connect(ctx context.Context, enough int, dial func(context.Context, peer.AddrInfo) error) (stop func(), err error) {
	known, hints := l.dialOrder()
	a := &attempt{results: make(chan result, len(known)+len(hints))}
	ctx, cancel := context.WithCancel(ctx)
	stop = func() {
		cancel()
		for a.running > 0 {
			a.count(<-a.results)
		}
		l.record(a)
	}

	waiting, endWait := context.WithCancel(ctx)
	defer endWait()
	next := time.After(0)
	for len(a.answered) < enough && waiting.Err() == nil && len(known)+len(hints)+a.running > 0 {
		select {
		case <-next:
			if len(known) == 0 {
				known, hints = hints, nil
			}
			if len(known) > 0 {
				a.start(ctx, known[0], dial)
				known = known[1:]
				next = time.After(dialInterval)
			}
		case r := <-a.results:
			a.count(r)
			if r.err == nil {
				hints = nil // they are only the last resort
				time.AfterFunc(moreNodesTimeout, endWait)
			}
		case <-waiting.Done():
		}
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.answered = len(a.answered) > 0
	if !l.answered {
		return stop, fmt.Errorf("connect to the public IPFS network: %w", errors.Join(a.lastErr, ctx.Err()))
	}
	return stop, nil
}

// dialOrder returns the configured and proven nodes, and the other nodes that hints name. The
// node that has answered last comes first. Then comes an old one, because strangers may have
// taken all places that were free later.
func (l *List) dialOrder() (known, hints []peer.AddrInfo) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var proven []peer.AddrInfo
	for _, n := range l.memory.Proven {
		proven = append(proven, infoOf(n.Addr))
	}

	all := slices.Concat(l.configured, proven)
	latest := slices.DeleteFunc(slices.Clone(all), func(p peer.AddrInfo) bool { return p.ID != l.memory.Latest })
	old := shuffled(proven[:min(len(proven), oldest)])
	old = slices.DeleteFunc(old, func(p peer.AddrInfo) bool { return p.ID == l.memory.Latest })
	known = merge(slices.Concat(latest, old[:min(len(old), 1)], shuffled(all)))

	for _, from := range sources {
		for _, a := range l.memory.Hints[from] {
			hints = append(hints, infoOf(a))
		}
	}

	all = merge(slices.Concat(known, shuffled(hints))) // a hint may have the new address of a known node
	return all[:len(known)], all[len(known):]
}

func infoOf(a ma.Multiaddr) peer.AddrInfo {
	at, id := peer.SplitAddr(a)
	return peer.AddrInfo{ID: id, Addrs: []ma.Multiaddr{at}}
}

// merge keeps the first entry of each node, with the addresses of all its entries.
func merge(nodes []peer.AddrInfo) (out []peer.AddrInfo) {
	for _, p := range nodes {
		if i := slices.IndexFunc(out, func(o peer.AddrInfo) bool { return o.ID == p.ID }); i >= 0 {
			out[i].Addrs = ma.Unique(slices.Concat(out[i].Addrs, p.Addrs))
		} else {
			out = append(out, p)
		}
	}
	return out
}

// record counts the missed dials of an attempt. If nobody has answered, this computer may be
// offline, and nothing counts.
func (l *List) record(a *attempt) {
	if len(a.answered) == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.memory.Latest = a.answered[0]

	for i := range l.memory.Proven {
		n := &l.memory.Proven[i]
		if slices.Contains(a.answered, idOf(n.Addr)) {
			n.Missed = 0
		} else if slices.Contains(a.missed, idOf(n.Addr)) {
			n.Missed++
		}
	}

	l.memory.Proven = slices.DeleteFunc(l.memory.Proven, func(n provenNode) bool { return n.Missed >= maxMissed })
	l.save()
}
