package clustertest

import (
	"bytes"
	"context"
	"slices"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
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
func (r *Rig) Run(t *testing.T, peers ...int) (stop func()) { return r.run(t, (*Peer).Run, peers) }

// RunCore is like Run, but leaves out the features. Their loops make virtual hours slow.
func (r *Rig) RunCore(t *testing.T, peers ...int) (stop func()) {
	return r.run(t, (*Peer).runCore, peers)
}

func (r *Rig) run(t *testing.T, run func(*Peer, context.Context) error, peers []int) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, len(peers))
	for _, i := range peers {
		go func() { done <- run(r.Peers[i], ctx) }()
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
	return memberstest.Must(t, out, err)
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
		memberstest.Must(t, 0, err)
		if row.ID <= last {
			t.Errorf("%s after %s", row.ID, last)
		}
		last = row.ID
		out[row.ID] = row
	}
	return out
}

// Pin0 pins an item at the first peer.
func (r *Rig) Pin0(want pinset.Replication) pinset.Pin {
	return r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(1), Replication: want})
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
