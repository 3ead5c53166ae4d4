package clustertest

import (
	"bytes"
	"context"
	"iter"
	"slices"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/identity/identitytest"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

func Dir(names ...string) files.Directory {
	m := map[string]files.Node{}
	for _, n := range names {
		m[n] = files.NewBytesFile([]byte("content of " + n))
	}
	return files.NewMapDirectory(m)
}

func Nested() files.Directory {
	return files.NewMapDirectory(map[string]files.Node{"d": files.NewMapDirectory(map[string]files.Node{
		"a": files.NewBytesFile([]byte("1")), "b": files.NewBytesFile([]byte("2")),
	})})
}

func AddFiles(t *testing.T, p *Peer, d files.Directory, o pinset.AddOptions, template pinset.Pin) (out []pinset.Added, err error) {
	t.Helper()
	for e, err := range p.Add(t.Context(), d, o, template) {
		if err != nil {
			return out, err
		}
		out = append(out, e)
	}
	return out, nil
}

// AddFile adds a file of several blocks to some peers' IPFS nodes and returns its pin.
func (r *Rig) AddFile(at ...int) pinset.Pin {
	r.T.Helper()
	var root pinset.Added
	for _, i := range at {
		dir := files.NewMapDirectory(map[string]files.Node{"f": files.NewBytesFile(bytes.Repeat([]byte("block challenge "), 100000))})
		for e, err := range r.Peers[i].Node.Add(context.Background(), dir, pinset.AddOptions{CIDVersion: 1}, "test") {
			if err != nil {
				r.T.Fatal(err)
			}
			root = e
		}
	}
	return r.Peers[0].MustPin(pinset.Pin{CID: root.CID, Replication: pinset.Replication{Min: 3, Max: 3}})
}

// DeficitOf returns the pins that lack copies according to a peer.
func DeficitOf(t *testing.T, p *Peer) map[cid.Cid]pinset.Summary {
	t.Helper()
	out := map[cid.Cid]pinset.Summary{}
	for s, err := range p.Deficit(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		if _, twice := out[s.CID]; twice {
			t.Errorf("%s twice", s.CID)
		}
		out[s.CID] = s
	}
	return out
}

// Run runs some peers until stop is called.
func (r *Rig) Run(t *testing.T, peers ...int) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, len(peers))
	for _, i := range peers {
		go func() { done <- r.Peers[i].Run(ctx) }()
	}

	return func() {
		cancel()
		for range peers {
			if err := <-done; err != nil {
				t.Error(err)
			}
		}
	}
}

// Removals counts the commits since n that remove keys, and the removed keys.
func (r *Rig) Removals(n int) (deltas, keys int) {
	r.Shared.Mu.Lock()
	defer r.Shared.Mu.Unlock()
	for _, ops := range r.Shared.Commits[n:] {
		removes := 0
		for _, op := range ops {
			if op.Value == nil {
				removes++
			}
		}
		keys += removes
		if removes > 0 {
			deltas++
		}
	}
	return deltas, keys
}

func (r *Rig) CommitsNow() int {
	r.Shared.Mu.Lock()
	defer r.Shared.Mu.Unlock()
	return len(r.Shared.Commits)
}

func PinOpOf(p pinset.Pin) pinset.Op {
	p.Normalise()
	return pinset.Op{Key: p.Key(), Value: Value(p.Encode())}
}

func (r *Rig) SizeOps() (n int) {
	r.Shared.Mu.Lock()
	defer r.Shared.Mu.Unlock()
	for _, ops := range r.Shared.Commits {
		for _, op := range ops {
			if op.Key[:3] == identity.SizePrefix {
				n++
			}
		}
	}
	return n
}

// ChangeLog is a log that a test writes.
type ChangeLog struct {
	Epoch   uint64
	Entries []pinset.LogEntry
	after   map[[2]uint64]bool // later, earlier
}

func (l *ChangeLog) History(_ context.Context, from pinset.LogPosition) iter.Seq2[pinset.LogEntry, error] {
	return func(yield func(pinset.LogEntry, error) bool) {
		if from.Epoch != l.Epoch {
			from.Block = 0
		}
		for _, e := range l.Entries[from.Block:] {
			if !yield(e, nil) {
				return
			}
		}
	}
}

func (l *ChangeLog) DescendsFrom(_ context.Context, later, earlier uint64) (bool, error) {
	return l.after[[2]uint64{later, earlier}], nil
}

func (l *ChangeLog) Add(e pinset.LogEntry) {
	e.Block = uint64(len(l.Entries))
	e.Next = pinset.LogPosition{Epoch: l.Epoch, Block: e.Block + 1}
	l.Entries = append(l.Entries, e)
}

func (r *Rig) GiveRole(i int, role identity.Role) {
	r.T.Helper()
	var ops []pinset.Op
	for _, e := range identitytest.RoleChange(r.T, r.Shared.Current, r.IDs.ID(i), role) {
		ops = append(ops, pinset.Op{Key: e.Key, Value: e.Value})
	}
	_, err := r.Shared.Write(r.Shared.Current.Steward(), ops...)
	Must(r.T, 0, err)
}

// Rewrite changes a member's record.
func (r *Rig) Rewrite(i int, change func(*identity.Record)) {
	r.T.Helper()
	rec, _ := r.Shared.Current.Member(r.IDs.ID(i))
	rec.Seq = r.Shared.Current.NextSeq(rec.Peer)
	change(&rec)
	_, err := r.Shared.Write(rec.Peer, pinset.Op{Key: identity.MemberKey(rec.Peer), Value: r.IDs.Seal(i, rec)})
	Must(r.T, 0, err)
}

func (r *Rig) ChangePolicy(change func(*identity.Policy)) {
	r.T.Helper()
	p := r.Shared.Current.Policy()
	change(&p)
	value, err := p.Encode()
	Must(r.T, value, err)
	_, err = r.Shared.Write(r.IDs.ID(0), pinset.Op{Key: identity.PolicyKey, Value: value})
	Must(r.T, 0, err)
}

// HolderOf returns the index of a peer that should hold p, but not one of not.
func (r *Rig) HolderOf(p pinset.Pin, not ...int) int {
	r.T.Helper()
	for _, id := range r.Peers[0].Allocate(p) {
		for i := range r.Peers {
			skip := false
			for _, n := range not {
				skip = skip || n == i
			}
			if r.IDs.ID(i) == id && !skip {
				return i
			}
		}
	}

	r.T.Fatal("nobody holds it")
	return -1
}

func (p *Peer) MirrorsNow(t *testing.T) []pinset.Mirror {
	t.Helper()
	out, err := p.Mirrors(t.Context())
	return Must(t, out, err)
}

// Attest lets peers attest who is absent, after some time and in turn.
func (r *Rig) Attest(after time.Duration, peers ...int) {
	r.T.Helper()
	for _, i := range peers {
		if err := r.Peers[i].Monitor(context.Background(), after); err != nil {
			r.T.Fatal(err)
		}
	}
}

func Problems(p *Peer) (codes []string) {
	for _, h := range p.Health(context.Background()) {
		codes = append(codes, h.Code)
	}
	return codes
}

func HasProblem(p *Peer, code string) bool { return slices.Contains(Problems(p), code) }

func PeersOf(t *testing.T, p *Peer) map[peer.ID]pinset.Peer {
	t.Helper()
	out := map[peer.ID]pinset.Peer{}
	last := peer.ID("")
	for row, err := range p.Peers(t.Context()) {
		Must(t, 0, err)
		if row.ID <= last {
			t.Errorf("%s after %s", row.ID, last)
		}
		last = row.ID
		out[row.ID] = row
	}
	return out
}

// Uses changes a member's record to name an IPFS node that has signed for the member.
func (r *Rig) Uses(i int, node *ipfsclienttest.Fake) {
	r.T.Helper()
	sig, err := node.Sign(r.T.Context(), identity.IPFSProofMessage(r.IDs.Founding.ID(), r.IDs.ID(i)))
	if err != nil {
		r.T.Fatal(err)
	}
	r.Rewrite(i, func(rec *identity.Record) { rec.IPFSPeer, rec.IPFSProof = node.ID(), sig })
}

// Pin0 pins an item at the first peer.
func (r *Rig) Pin0(want pinset.Replication) pinset.Pin {
	return r.Peers[0].MustPin(pinset.Pin{CID: CID(1), Replication: want})
}

func Value[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// AwaitCopies returns how long Watch takes to report the given number of copies.
func (p *Peer) AwaitCopies(t *testing.T, k cid.Cid, copies int) time.Duration {
	t.Helper()
	began := time.Now()
	for s, err := range p.Watch(t.Context(), k) {
		if err != nil {
			t.Fatal(err)
		}
		if s.Copies >= copies {
			break
		}
	}
	return time.Since(began)
}

// Hold makes all holders of a pin report it as pinned, after the given time.
func (r *Rig) Hold(p pinset.Pin, after time.Duration) {
	time.AfterFunc(after, func() {
		for _, id := range r.Peers[0].Allocate(p) {
			for i := range r.Peers {
				if r.IDs.ID(i) == id {
					r.Peers[i].Tracker.Set(pinset.Local{CID: p.CID, Status: pinset.StatusPinned})
				}
			}
		}
	})
}

// HoldingOf returns the status of a CID at member i.
func HoldingOf(s pinset.Summary, r *Rig, i int) pinset.Holding {
	for _, h := range s.Holdings {
		if h.Peer == r.IDs.ID(i) {
			return h
		}
	}
	return pinset.Holding{}
}
