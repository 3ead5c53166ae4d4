package gossip

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"log/slog"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"
	ma "github.com/multiformats/go-multiaddr"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/text/cbor"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/testnet/sim"
)

// simulated runs a test in virtual time, in parallel with other tests.
func simulated(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // some goroutines of libp2p end later
		test(t)
	})
}

// fakeLog implements Blocks. It accepts a delta if it has the parents.
type fakeLog struct {
	mu       sync.Mutex
	raw      map[cid.Cid][]byte
	order    []cid.Cid
	heads    map[cid.Cid]bool
	received int // deltas, accepted or not
	onAdmit  func(n int)
	lie      func([]byte) []byte // replaces the deltas that Send yields
	key      identity.Key
}

type fakeDelta struct {
	Parents [][]byte `cbor:"p"`
	Data    []byte   `cbor:"d"`
}

func newFakeLog(k identity.Key) *fakeLog {
	return &fakeLog{raw: make(map[cid.Cid][]byte), heads: make(map[cid.Cid]bool), key: k}
}

func cidOf(raw []byte) cid.Cid {
	sum, _ := multihash.Sum(raw, multihash.SHA2_256, -1)
	return cid.NewCidV1(cid.DagProtobuf, sum)
}

func (l *fakeLog) write(data []byte) (cid.Cid, []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	d := fakeDelta{Data: data}
	for _, h := range l.sorted() {
		d.Parents = append(d.Parents, h.Bytes())
	}
	raw, _ := cbor.Marshal(d)
	c, err := l.admit(raw)
	if err != nil {
		panic(err)
	}
	return c, raw
}

func (l *fakeLog) sorted() []cid.Cid {
	var out []cid.Cid
	for h := range l.heads {
		out = append(out, h)
	}
	slices.SortFunc(out, func(a, b cid.Cid) int { return slices.Compare(a.Bytes(), b.Bytes()) })
	return out
}

func (l *fakeLog) admit(raw []byte) (cid.Cid, error) {
	l.received++
	c := cidOf(raw)
	if _, ok := l.raw[c]; ok {
		return c, nil
	}

	var d fakeDelta
	if err := cbor.Check(raw); err != nil {
		return c, err
	}
	if err := cbor.Unmarshal(raw, &d); err != nil {
		return c, err
	}

	var parents []cid.Cid
	for _, p := range d.Parents {
		pc, err := cid.Cast(p)
		if err != nil {
			return c, err
		}
		if _, ok := l.raw[pc]; !ok {
			return c, errors.New("parent unknown")
		}
		parents = append(parents, pc)
	}

	for _, p := range parents {
		delete(l.heads, p)
	}
	l.raw[c] = raw
	l.heads[c] = true
	l.order = append(l.order, c)
	return c, nil
}

func (l *fakeLog) Known(_ context.Context, c cid.Cid) (bool, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, ok := l.raw[c]
	return ok, nil
}

func (l *fakeLog) Haves(context.Context) ([]cid.Cid, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	out := l.sorted()
	for d := 1; d <= len(l.order); d *= 2 {
		out = append(out, l.order[len(l.order)-d])
	}
	return out, nil
}

func (l *fakeLog) Send(_ context.Context, want, have []cid.Cid, yield func([]byte) error) error {
	l.mu.Lock()
	skip := make(map[cid.Cid]bool)
	l.mark(have, skip)
	need := make(map[cid.Cid]bool)
	l.mark(want, need)
	var out [][]byte
	for _, c := range l.order {
		if need[c] && !skip[c] {
			out = append(out, l.raw[c])
		}
	}

	lie := l.lie
	l.mu.Unlock()
	for _, raw := range out {
		if lie != nil {
			raw = lie(raw)
		}
		if err := yield(raw); err != nil {
			return err
		}
	}
	return nil
}

func (l *fakeLog) mark(from []cid.Cid, seen map[cid.Cid]bool) {
	for _, c := range from {
		raw, ok := l.raw[c]
		if !ok || seen[c] {
			continue
		}
		seen[c] = true
		var d fakeDelta
		_ = cbor.Unmarshal(raw, &d)
		for _, p := range d.Parents {
			pc, _ := cid.Cast(p)
			l.mark([]cid.Cid{pc}, seen)
		}
	}
}

func (l *fakeLog) Receive(_ context.Context, heads []cid.Cid, next func() ([]byte, error)) (int, error) {
	n := 0
	for {
		raw, err := next()
		if err != nil {
			if err.Error() == "EOF" {
				return n, nil
			}
			return n, err
		}

		l.mu.Lock()
		before := len(l.order)
		_, err = l.admit(raw)
		n += len(l.order) - before
		hook := l.onAdmit
		l.mu.Unlock()
		if err != nil {
			return n, err
		}
		if hook != nil {
			hook(n)
		}
	}
}

func (l *fakeLog) summary() pinset.StateSummary {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := pinset.StateSummary{Heads: l.sorted(), Count: uint64(len(l.order)), Blocks: uint64(len(l.order))}
	for c := range l.raw {
		sum := sha256.Sum256(c.Bytes())
		for i := range sum {
			s.Digest[i] ^= sum[i]
		}
	}
	return s
}

func (l *fakeLog) size() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.order)
}

// fakeRecords implements StatusReports. Its status reports consist of a sequence number (8
// bytes), the author and padding.
type fakeRecords struct {
	mu sync.Mutex
	by map[peer.ID][]byte

	conflicts int // number of received reports that differ from a stored one with the same number
}

func statusReportOf(p peer.ID, seq uint64, size int) []byte {
	b := binary.BigEndian.AppendUint64(nil, seq)
	b = append(append(b, byte(len(p))), p...)
	return append(b, make([]byte, size)...)
}

func (r *fakeRecords) Seqs() map[peer.ID]uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := make(map[peer.ID]uint64)
	for p, raw := range r.by {
		out[p] = binary.BigEndian.Uint64(raw)
	}
	return out
}

func (r *fakeRecords) StatusReport(p peer.ID) []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.by[p]
}

func (r *fakeRecords) Accept(_ context.Context, raw []byte) (bool, error) {
	if len(raw) < 9 || len(raw) < 9+int(raw[8]) {
		return false, errors.New("short")
	}
	p := peer.ID(raw[9 : 9+raw[8]])
	r.mu.Lock()
	defer r.mu.Unlock()

	if old := r.by[p]; old != nil && binary.BigEndian.Uint64(old) >= binary.BigEndian.Uint64(raw) {
		if bytes.Equal(old[:8], raw[:8]) && !bytes.Equal(old, raw) {
			r.conflicts++
		}
		return false, nil
	}

	r.by[p] = raw
	return true, nil
}

// testCluster is a cluster for tests. All peers share one Authority.
type testCluster struct {
	t          testing.TB
	rendezvous identity.RendezvousKey
	founding   *identity.Founding
	keys       []identity.Key
	inviteKey  identity.Key // key of an invite without limits

	net   *sim.MemoryNetwork // nil if the peers use real sockets
	hosts atomic.Int64       // number of hosts in net

	mu        sync.Mutex
	authority *identity.Authority
	seq       uint64
}

// latency is the time that data needs from one peer to another in virtual time.
const latency = time.Millisecond

// newTestCluster returns a cluster whose peers connect in memory. Start them inside simulated.
func newTestCluster(t testing.TB, members int) *testCluster {
	t.Helper()
	c := newTestClusterOverTCP(t, members)
	c.net = sim.NewMemoryNetwork(latency)
	return c
}

// newTestClusterOverTCP returns a cluster whose peers use real sockets and real time. It is
// for tests of what a MemoryNetwork leaves out: transports, relays and the limits of libp2p.
func newTestClusterOverTCP(t testing.TB, members int) *testCluster {
	t.Helper()
	c := &testCluster{t: t}
	for range members {
		c.keys = append(c.keys, c.key())
	}

	var err error
	if c.rendezvous, err = identity.NewRendezvousKey(); err != nil {
		t.Fatal(err)
	}
	if c.founding, err = identity.FoundCluster(c.keys[0], "test", c.rendezvous, identity.DefaultPolicy(), time.Now()); err != nil {
		t.Fatal(err)
	}

	c.authority = identity.NewAuthority(c.founding)
	for _, k := range c.keys {
		c.addMember(k)
	}

	c.inviteKey = c.newInvite(identity.Terms{})
	return c
}

// newInvite returns the key of a new invite by the founder.
func (c *testCluster) newInvite(terms identity.Terms) identity.Key {
	k := c.key()
	e, err := terms.Element(k.ID())
	if err != nil {
		c.t.Fatal(err)
	}
	c.write(c.keys[0].ID(), e.Key, e.Value)
	return k
}

func (c *testCluster) write(author peer.ID, key string, value []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.authority.Check(author, []identity.Element{{Key: key, Value: value}}); err != nil {
		c.t.Error(err)
	}
	c.seq++
	c.authority = c.authority.With(identity.Entry{Author: author, Priority: c.seq, Key: key, Value: value})
}

func (c *testCluster) key() identity.Key {
	k, err := identity.NewKey()
	if err != nil {
		c.t.Fatal(err)
	}
	return k
}

func (c *testCluster) record(k identity.Key) []byte { return c.recordAt(k, 1) }

// joinRecord returns a record for Config.Record, with the highest possible seq.
func (c *testCluster) joinRecord(k identity.Key) []byte {
	return c.recordAt(k, identity.LastIncarnation-1)
}

func (c *testCluster) recordAt(k identity.Key, seq uint64) []byte {
	raw, err := identity.Record{Peer: k.ID(), Name: "m", Seq: seq, Level: identity.OwnLevel, State: identity.Active}.Seal(k, c.founding.ID())
	if err != nil {
		c.t.Fatal(err)
	}
	return raw
}

func (c *testCluster) addMember(k identity.Key) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.seq += 2
	c.authority = c.authority.With(identity.Entry{Author: k.ID(), Priority: c.seq, Key: identity.MemberKey(k.ID()), Value: c.record(k)})
	c.authority = c.authority.After(c.keys[0].ID(), identity.Confirmation(k.ID(), identity.RoleDefault))
}

// addLink lets a key use the IPFS proxies of the members.
func (c *testCluster) addLink(k identity.Key) {
	value, err := identity.Link{Name: "south", Scope: identity.LinkPin}.Encode()
	if err != nil {
		c.t.Fatal(err)
	}
	c.write(c.keys[0].ID(), identity.LinkKey(k.ID()), value)
}

func (c *testCluster) remove(gone peer.ID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	founder := c.keys[0].ID()
	e := identity.Eviction(gone, founder)
	c.seq++
	c.authority = c.authority.With(identity.Entry{Author: founder, Priority: c.seq, Key: e.Key, Value: e.Value})
}

func (c *testCluster) Authority() *identity.Authority {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.authority
}

// bareHost returns a host with a new key, on which no Network runs.
func (c *testCluster) bareHost() host.Host {
	c.t.Helper()
	cfg := c.config(c.key()).withDefaults()
	h, err := cfg.NewHost(libp2p.ListenAddrs(cfg.Listen...), libp2p.DisableMetrics(), libp2p.DisableRelay())
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { _ = h.Close() })
	return h
}

// testPeer is a running network.
type testPeer struct {
	*Network
	log     *fakeLog
	records *fakeRecords
	stop    func()
}

func (c *testCluster) config(k identity.Key) Config {
	cfg := Config{
		Key: k, RendezvousKeys: identity.NewRendezvousKeys(c.rendezvous), Founding: c.founding, Heartbeat: 2 * time.Second,
		Listen: []ma.Multiaddr{ma.StringCast("/ip4/127.0.0.1/tcp/0")},
	}
	cfg.Ticket, _ = c.invite().Ticket(k.ID())
	if c.net != nil {
		h := c.net.HostConfig(int(c.hosts.Add(1)))
		cfg.Listen = []ma.Multiaddr{h.Listen}
		cfg.NewHost = h.NewHost
	}
	if os.Getenv("GOSSIP_LOG") != "" {
		cfg.Log = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug})).With("me", k.ID().String()[44:])
	}
	return cfg
}

// start starts a network. Tune may change its configuration and dependencies.
func (c *testCluster) start(k identity.Key, tune func(*Config, *Deps)) *testPeer {
	c.t.Helper()
	p := &testPeer{log: newFakeLog(k), records: &fakeRecords{by: make(map[peer.ID][]byte)}}
	cfg := c.config(k)
	deps := Deps{
		Blocks: p.log, Summary: p.log.summary, Authority: c.Authority, StatusReports: p.records, Epochs: &fakeEpochs{},
		Answerer: answerFunc(func(context.Context, peer.ID, []byte, func([]byte) error) error { return errors.New("no answer") }),
		Refused:  func(error) bool { return false },
		Commit: func(_ context.Context, ops ...pinset.Op) (pinset.ChangeID, error) {
			c.write(k.ID(), ops[0].Key, ops[0].Value)
			return pinset.ChangeID{}, nil
		},
	}
	if tune != nil {
		tune(&cfg, &deps)
	}

	n, err := New(cfg, deps)
	if err != nil {
		c.t.Fatal(err)
	}

	p.Network = n
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- n.Run(ctx) }()
	var once sync.Once
	p.stop = func() {
		once.Do(func() {
			cancel()
			if err := <-done; err != nil {
				c.t.Errorf("Run: %v", err)
			}
		})
	}

	c.t.Cleanup(p.stop)
	for _, proto := range []protocol.ID{syncProtocol, joinProtocol, askProtocol} {
		eventually(c.t, "the peer answers requests", func() bool { return slices.Contains(n.host.Mux().Protocols(), proto) })
	}
	return p
}

func (p *testPeer) info() peer.AddrInfo { return peer.AddrInfo{ID: p.ID(), Addrs: p.Addrs()} }

func bootstrap(ps ...*testPeer) func(*Config, *Deps) {
	return func(c *Config, _ *Deps) {
		for _, p := range ps {
			c.Bootstrap = append(c.Bootstrap, p.info())
		}
	}
}

// testTimeout is how long eventually waits. It is long enough for a busy machine.
const testTimeout = 3 * time.Minute

// eventually polls until ok returns true.
func eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	deadline := time.After(testTimeout)
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for !ok() {
		select {
		case <-deadline:
			t.Fatalf("not within %v: %s", testTimeout, what)
		case <-tick.C:
		}
	}
}

func awaitAgreement(t testing.TB, ps ...*testPeer) {
	t.Helper()
	eventually(t, "all have the same deltas", func() bool {
		for _, p := range ps[1:] {
			if p.log.summary().Digest != ps[0].log.summary().Digest {
				return false
			}
		}
		return true
	})
}

func awaitConnected(t testing.TB, ps ...*testPeer) {
	t.Helper()
	eventually(t, "all are connected", func() bool {
		for _, p := range ps {
			for _, s := range p.Peers() {
				if !s.Connected && slices.ContainsFunc(ps, func(o *testPeer) bool { return o.ID() == s.ID }) {
					return false
				}
			}
		}
		return true
	})
}
