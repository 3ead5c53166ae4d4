//go:build secondtier

package sim

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/metrics"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/gossip"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

var crowdSize = flag.Int("crowd", 0, "number of members of TestManyIdlePeersSendLittle; default 12, or 40 before a release")

// crowd is a cluster with many members. They use the real gossip network, but a simple
// list of deltas instead of a state.
type crowd struct {
	nodes  []*crowdMember
	words  statusReports
	cancel context.CancelFunc
}

// crowdMember is one member of a crowd.
type crowdMember struct {
	*gossip.Network
	deltaList
	byteCounter
	done chan error
}

// newCrowd starts n members. Each knows all members, and the addresses of three.
func newCrowd(t *testing.T, n int) *crowd {
	t.Helper()
	network := NewMemoryNetwork(20 * time.Millisecond)
	cluster, err := NewCluster(network, 1, quiet())
	if err != nil {
		t.Fatal(err)
	}

	var peers []*Peer
	var entries []identity.Entry
	for i := range n {
		p, err := cluster.NewPeer(i, "memory", "")
		if err != nil {
			t.Fatal(err)
		}

		raw, err := p.record(1)
		if err != nil {
			t.Fatal(err)
		}

		for k := 1; k <= 3 && i > 0; k++ {
			p.Bootstrap = append(p.Bootstrap, peers[(i*7*k+k)%i].AddrInfo())
		}
		peers = append(peers, p)
		entries = append(entries, identity.Entry{Author: p.Key.ID(), Priority: uint64(i + 1), Key: identity.MemberKey(p.Key.ID()), Value: raw})
		e := identity.Confirmation(p.Key.ID(), identity.RoleDefault)
		entries = append(entries, identity.Entry{Author: peers[0].Key.ID(), Priority: uint64(i + 1), Key: e.Key, Value: e.Value})
	}

	authority := identity.NewAuthority(cluster.Founding, entries...)
	c := &crowd{}
	ctx, cancel := context.WithCancel(t.Context())
	c.cancel = cancel
	for _, p := range peers {
		c.start(t, ctx, p, authority)
	}
	return c
}

func (c *crowd) start(t *testing.T, ctx context.Context, p *Peer, authority *identity.Authority) {
	t.Helper()
	s := &crowdMember{done: make(chan error, 1)}
	s.write([]byte("first"))
	cfg := p.config(nil)
	newHost := cfg.NewHost
	cfg.NewHost = func(opts ...libp2p.Option) (host.Host, error) {
		return newHost(append(opts, func(c *libp2p.Config) error {
			s.Reporter, c.Reporter = c.Reporter, &s.byteCounter
			return nil
		})...)
	}

	var err error
	if s.Network, err = gossip.New(cfg, gossip.Deps{
		Blocks: &s.deltaList, Summary: s.summary, Authority: func() *identity.Authority { return authority }, StatusReports: &c.words, Epochs: firstEpoch{},
		Refused: func(error) bool { return false },
	}); err != nil {
		t.Fatal(err)
	}

	c.nodes = append(c.nodes, s)
	go func() { s.done <- s.Run(ctx) }()
}

func (c *crowd) end(t *testing.T) {
	t.Helper()
	c.cancel()
	for _, s := range c.nodes {
		if err := <-s.done; err != nil {
			t.Error(err)
		}
	}
	time.Sleep(time.Second) // pubsub still sleeps in a goroutine after it was closed
}

// deaf returns the number of pairs where one peer has not received a heartbeat of the other
// for this long.
func (c *crowd) deaf(since time.Duration) (pairs int) {
	for _, s := range c.nodes {
		for _, p := range s.Peers() {
			if time.Since(p.LastSeen) > since {
				pairs++
			}
		}
	}
	return pairs
}

// links returns the lowest and the average number of connections.
func (c *crowd) links() (least int, average float64) {
	least = len(c.nodes)
	total := 0
	for _, s := range c.nodes {
		n := 0
		for _, p := range s.Peers() {
			if p.Connected {
				n++
			}
		}
		least = min(least, n)
		total += n
	}
	return least, float64(total) / float64(len(c.nodes))
}

// sent returns the bytes that all members have sent, by protocol.
func (c *crowd) sent() map[protocol.ID]int64 {
	all := make(map[protocol.ID]int64)
	for _, s := range c.nodes {
		s.byteCounter.mu.Lock()
		for p, n := range s.byteCounter.out {
			all[p] += n
		}
		s.byteCounter.mu.Unlock()
	}
	return all
}

// deltaList is a list of deltas without parents.
type deltaList struct {
	mu   sync.Mutex
	have map[cid.Cid]time.Time
	head cid.Cid
}

func (b *deltaList) write(raw []byte) cid.Cid {
	sum, err := multihash.Sum(raw, multihash.SHA2_256, -1)
	if err != nil {
		panic(err) // cannot happen with SHA-256
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	if b.have == nil {
		b.have = make(map[cid.Cid]time.Time)
	}

	b.head = cid.NewCidV1(cid.DagProtobuf, sum)
	if _, ok := b.have[b.head]; !ok {
		b.have[b.head] = time.Now()
	}
	return b.head
}

func (b *deltaList) at(c cid.Cid) (time.Time, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	at, ok := b.have[c]
	return at, ok
}

func (b *deltaList) Known(_ context.Context, c cid.Cid) (bool, error) {
	_, ok := b.at(c)
	return ok, nil
}

func (b *deltaList) Haves(context.Context) ([]cid.Cid, error) { return b.summary().Heads, nil }

// Send sends nothing, so that deltas only arrive through pubsub.
func (b *deltaList) Send(context.Context, []cid.Cid, []cid.Cid, func([]byte) error) error { return nil }

func (b *deltaList) Receive(_ context.Context, _ []cid.Cid, next func() ([]byte, error)) (n int, err error) {
	for {
		raw, err := next()
		if errors.Is(err, io.EOF) {
			return n, nil
		}
		if err != nil {
			return n, err
		}
		b.write(raw)
		n++
	}
}

func (b *deltaList) summary() pinset.StateSummary {
	b.mu.Lock()
	defer b.mu.Unlock()
	n := uint64(len(b.have))
	return pinset.StateSummary{Heads: []cid.Cid{b.head}, Count: n, Blocks: n, Height: n, Digest: [32]byte{byte(n)}}
}

// firstEpoch implements the methods of gossip.Epochs that are called before the first
// compaction.
type firstEpoch struct{ gossip.Epochs }

func (firstEpoch) Epoch() uint64             { return 0 }
func (firstEpoch) CompactionDigest() []byte  { return nil }
func (firstEpoch) NeedsSnapshot(uint64) bool { return false }

// publishStatusReports gives each member a status report.
func (c *crowd) publishStatusReports() {
	seqs := make(map[peer.ID]uint64)
	for _, s := range c.nodes {
		seqs[s.ID()] = 1_700_000_000
	}
	c.words.mu.Lock()
	c.words.seqs = seqs
	c.words.mu.Unlock()
}

// byteCounter counts the bytes sent on streams, by protocol.
type byteCounter struct {
	metrics.Reporter
	mu  sync.Mutex
	out map[protocol.ID]int64
}

func (t *byteCounter) LogSentMessageStream(n int64, p protocol.ID, _ peer.ID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.out == nil {
		t.out = make(map[protocol.ID]int64)
	}
	t.out[p] += n
}

// An idle member may send 100 bytes/s, and 9 more for each member of the cluster. Heartbeats
// reach all members within two minutes, and announced deltas reach them through pubsub.
func TestManyIdlePeersSendLittle(t *testing.T) {
	tiertest.Second(t, "many peers run for a long virtual time")
	n := tiertest.Pick(t, 12, 40)
	if *crowdSize > 0 {
		n = *crowdSize
	}

	most := 100 + 9*float64(n)
	const minutes = 3 // a virtual minute with 500 members takes a real one
	synctest.Test(t, func(t *testing.T) {
		c := newCrowd(t, n)
		defer c.end(t)
		time.Sleep(3 * time.Minute)
		c.publishStatusReports()
		time.Sleep(time.Minute)
		least, average := c.links()
		t.Logf("%d members with at least %d connections, %.0f on average", n, least, average)
		before := c.sent()
		span := minutes * time.Minute
		for range minutes {
			time.Sleep(time.Minute)
			if d := c.deaf(2 * time.Minute); d > 0 {
				t.Errorf("%d of %d pairs have not received a heartbeat for two minutes", d, n*(n-1))
			}
		}

		total := 0.0
		after := c.sent()
		for _, p := range slices.Sorted(maps.Keys(after)) {
			rate := float64(after[p]-before[p]) / span.Seconds() / float64(n)
			total += rate
			t.Logf("%-20s %6.0f bytes/s", p, rate)
		}

		t.Logf("%-20s %6.0f bytes/s, in %v", "total", total, span)
		if total > most {
			t.Errorf("a member sends %.0f bytes/s, want at most %.0f", total, most)
		}
		c.deliver(t)
	})
}

// deliver announces a few deltas, and checks that all members receive them.
func (c *crowd) deliver(t *testing.T) {
	t.Helper()
	var lags []time.Duration
	for k := range 5 {
		from := c.nodes[k*len(c.nodes)/5]
		raw := fmt.Appendf(nil, "delta %d %0200d", k, k)
		began := time.Now()
		id := from.deltaList.write(raw)
		from.Announce(id, raw)
		time.Sleep(5 * time.Second)
		for _, s := range c.nodes {
			at, ok := s.at(id)
			if !ok {
				t.Errorf("%s has not received delta %d", shortID(s.ID()), k)
				continue
			}
			lags = append(lags, at.Sub(began))
		}
	}

	if len(lags) > 0 {
		slices.Sort(lags)
		t.Logf("%d deliveries: half within %v, all within %v", len(lags), lags[len(lags)/2], lags[len(lags)-1])
	}
}
