package daemontest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/restclient/clienttest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

// PinAll pins the numbers from..to at a peer, over several connections with one request
// at a time, and returns when all pins are durable.
func PinAll(b testing.TB, p *Peer, connections, from, to int) {
	b.Helper()
	var next atomic.Int64
	next.Store(int64(from))
	var clients sync.WaitGroup
	for range connections {
		clients.Go(func() {
			c := p.connect()
			defer c.Close()
			for i := int(next.Add(1)) - 1; i < to; i = int(next.Add(1)) - 1 {
				if _, err := clienttest.Pin(b.Context(), c, PinNumber(i), ""); err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	clients.Wait()
}

// AddNamed adds a file, or a version of it.
func (p *Peer) AddNamed(t *testing.T, name, content string) (root cid.Cid) {
	t.Helper()
	dir := files.NewMapDirectory(map[string]files.Node{name: files.NewBytesFile([]byte(content))})
	options := url.Values{"cid-version": {"1"}, "name": {name}, "from": {name}, "meta-from": {"fixture"}, "split": {fmt.Sprint(name == "archive")}}
	for a, err := range p.Add(t.Context(), dir, options) {
		NoError(t, err)
		if a.CID != nil {
			root = cid.MustParse(*a.CID)
		}
	}
	return root
}

// NamedFiles returns a folder in which each file has 20 kB for each letter of its name.
func NamedFiles(names ...string) files.Directory {
	entries := map[string]files.Node{}
	for _, name := range names {
		entries[name] = files.NewBytesFile(Noise(name[0]+name[len(name)-1], 20_000*len(name)))
	}
	return files.NewMapDirectory(entries)
}

// Follow makes the peer follow a source.
func (p *Peer) Follow(t *testing.T, r follow.SourceRequest) follow.Source {
	t.Helper()
	s, err := p.Call(t.Context(), follow.Add, api.BodyOf(r))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// Noise returns random bytes. The same seed gives the same bytes.
func Noise(seed byte, size int) []byte {
	out := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(out) // never fails
	return out
}

// Holders waits until exactly these members hold the i-th CID.
func (r *Rig) Holders(i int, want ...peer.ID) {
	r.T.Helper()
	r.HeldBy(SimulatedCID(i), want...)
}

// HeldBy waits until exactly these members hold a CID.
func (r *Rig) HeldBy(c cid.Cid, want ...peer.ID) {
	r.T.Helper()
	slices.Sort(want)
	kubotest.Eventually(r.T, Timeout, fmt.Sprintf("%s is held by the expected members", c), func() error {
		s, err := r.Peers[0].Status(r.T.Context(), c, false)
		if err != nil {
			return err
		}

		var got []peer.ID
		for _, h := range s.Holdings {
			if h.Status == pinset.StatusPinned {
				got = append(got, h.Peer)
			}
		}

		slices.Sort(got)
		if !slices.Equal(got, want) {
			err = fmt.Errorf("pinned at %v, want %v", got, want)
		}
		return err
	})
}

// PinnedAt returns the i-th pin with one copy, at this member.
func PinnedAt(i int, holder peer.ID) pinset.Pin {
	p := PinNumber(i)
	p.Replication = pinset.Replication{Min: 1, Max: 1}
	p.Include = []peer.ID{holder}
	return p
}

// PinAt asks p for the i-th pin, with one copy on the given holder.
func (r *Rig) PinAt(p *Peer, i int, holder peer.ID) {
	r.T.Helper()
	if _, err := clienttest.Pin(r.T.Context(), p, PinnedAt(i, holder), ""); err != nil {
		r.T.Fatal(err)
	}
}

// ExportState returns the exported lines, and the digest in the last one.
func (p *Peer) ExportState(t *testing.T) (lines []byte, digest string) {
	t.Helper()
	var last []byte
	for line, err := range p.Export(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		last = bytes.Clone(line)
		lines = append(append(lines, line...), '\n')
	}

	var end struct{ Digest string }
	if err := json.Unmarshal(last, &end); err != nil || end.Digest == "" {
		t.Fatalf("the last line: %s, %v", last, err)
	}
	return lines, end.Digest
}

// ImportState imports the lines of an export.
func (p *Peer) ImportState(t *testing.T, lines []byte, o pinset.ImportOptions) pinset.Import {
	t.Helper()
	out, err := p.Import(t.Context(), bytes.NewReader(lines), o)
	if err != nil {
		t.Fatal(err)
	}
	out.By = ""
	return out
}

// NodePins returns the number of pins on the IPFS nodes of all peers, after a garbage collection.
func (r *Rig) NodePins() (n int) {
	for _, p := range r.Peers {
		if _, _, err := p.GC(r.T.Context()); err != nil {
			r.T.Fatal(err)
		}
		for _, err := range p.Node.Pins(r.T.Context()) {
			if err != nil {
				r.T.Fatal(err)
			}
			n++
		}
	}
	return n
}
