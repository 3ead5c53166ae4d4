package fetch_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"math/rand/v2"
	"net/http"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/boxo/ipld/merkledag"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

const gatewayURL = "https://gateway.example"

// fakeGateway serves a root with its leaves.
type fakeGateway struct {
	blocks   []ipld.Node // the root is first
	requests atomic.Int32

	// change can replace the honest answer. It returns the status, and the function that writes the body.
	change func(g *fakeGateway, r *http.Request, honest []byte) (int, func(io.Writer))
}

func newFakeGateway() *fakeGateway { return newGatewayWith(24) }

func newGatewayWith(leaves byte) *fakeGateway {
	root := merkledag.NodeWithData([]byte{8, 1}) // a folder
	g := &fakeGateway{blocks: []ipld.Node{root}}
	for i := range leaves {
		data := make([]byte, 10_000)
		_, _ = rand.NewChaCha8([32]byte{i}).Read(data) // never fails
		leaf := merkledag.NewRawNode(data)
		_ = root.AddNodeLink(string('a'+rune(i)), leaf) // the name is valid
		g.blocks = append(g.blocks, leaf)
	}
	root.Cid() // encodes the block before goroutines share it
	return g
}

func (g *fakeGateway) root() cid.Cid { return g.blocks[0].Cid() }

func carSection(content ...[]byte) []byte {
	all := slices.Concat(content...)
	return append(binary.AppendUvarint(nil, uint64(len(all))), all...)
}

func wantsCAR(r *http.Request) bool { return r.URL.Query().Get("format") == "car" }

func (g *fakeGateway) RoundTrip(r *http.Request) (*http.Response, error) {
	g.requests.Add(1)
	i := slices.IndexFunc(g.blocks, func(b ipld.Node) bool { return b.Cid().String() == path.Base(r.URL.Path) })
	honest := g.blocks[i].RawData()
	if wantsCAR(r) {
		honest = carSection([]byte("header"))
		for _, b := range g.blocks {
			honest = append(honest, carSection(b.Cid().Bytes(), b.RawData())...)
		}
	}

	status, write := sends(honest)
	if g.change != nil {
		status, write = g.change(g, r, honest)
	}

	if err := r.Context().Err(); err != nil {
		return nil, err
	}

	body, w := io.Pipe()
	go func() {
		write(w)
		w.Close()
	}()
	return &http.Response{StatusCode: status, Header: http.Header{}, Body: body}, nil
}

func sends(body []byte) (int, func(io.Writer)) {
	return http.StatusOK, func(w io.Writer) { _, _ = w.Write(body) } // the client may hang up
}

func fails(status int) (int, func(io.Writer)) { return status, func(io.Writer) {} }

// sendsForEver sends blocks that belong to no pin, after the given beginning.
func sendsForEver(first []byte) (int, func(io.Writer)) {
	junk := merkledag.NewRawNode(make([]byte, 100_000))
	section := carSection(junk.Cid().Bytes(), junk.RawData())
	return http.StatusOK, func(w io.Writer) {
		for _, err := w.Write(first); err == nil; {
			_, err = w.Write(section)
		}
	}
}

// copyAsTracker makes one attempt, and returns what the status would name as the cause.
func copyAsTracker(t *testing.T, p *member, root cid.Cid) (cause string, done bool) {
	var mu sync.Mutex
	opts := pinset.PinOptions{Missing: func(reason string) {
		mu.Lock()
		defer mu.Unlock()
		cause = reason
	}}
	from, needed := p.CopySources(t.Context(), root, opts, nil)
	done = !needed || len(from) > 0 && p.Copy(t.Context(), root, from, pinset.CopyOptions{PinOptions: opts}) == nil
	return cause, done
}

func TestCopyFromHostileGateways(t *testing.T) {
	type answer = func(io.Writer)
	for _, c := range []struct {
		name             string
		stored, requests int
		cause            string
		change           func(g *fakeGateway, r *http.Request, honest []byte) (int, answer)
	}{
		{"is honest", 25, 1, "", nil},
		{"cuts each answer", 25, 16, "", func(_ *fakeGateway, _ *http.Request, honest []byte) (int, answer) {
			return sends(honest[:min(len(honest), 100_000)])
		}},
		{"has no CARs", 25, 26, "", func(_ *fakeGateway, r *http.Request, honest []byte) (int, answer) {
			if wantsCAR(r) {
				return fails(http.StatusNotAcceptable)
			}
			return sends(honest)
		}},
		{"is busy at first", 25, 3, "", func(g *fakeGateway, _ *http.Request, honest []byte) (int, answer) {
			if g.requests.Load() < 3 {
				return fails(http.StatusTooManyRequests)
			}
			return sends(honest)
		}},
		{"is always busy", 0, 10, "too busy", func(*fakeGateway, *http.Request, []byte) (int, answer) { return fails(http.StatusServiceUnavailable) }},
		{"sends endless extra blocks", 25, 1, "", func(_ *fakeGateway, _ *http.Request, honest []byte) (int, answer) { return sendsForEver(honest) }},
		{"sends only endless wrong blocks", 0, 3, "nobody has asked for", func(*fakeGateway, *http.Request, []byte) (int, answer) { return sendsForEver(nil) }},
		{"changes a byte", 24, 3, "wrong data", func(g *fakeGateway, _ *http.Request, honest []byte) (int, answer) {
			leaf := g.blocks[24].RawData()
			return sends(bytes.Replace(honest, leaf, append([]byte{^leaf[0]}, leaf[1:]...), 1))
		}},
		{"trickles", 0, 3, "too slowly", func(_ *fakeGateway, r *http.Request, honest []byte) (int, answer) {
			return http.StatusOK, func(w io.Writer) {
				for i := 0; wait.Sleep(r.Context(), 7*time.Second) == nil; i++ {
					_, _ = w.Write(honest[i : i+1]) // the client may hang up
				}
			}
		}},
		{"lacks a block", 24, 23, "does not have", func(g *fakeGateway, r *http.Request, honest []byte) (int, answer) {
			if wantsCAR(r) {
				return sends(honest[:bytes.Index(honest, g.blocks[4].RawData())])
			}
			if bytes.Equal(honest, g.blocks[4].RawData()) {
				return fails(http.StatusNotFound)
			}
			return sends(honest)
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newRig(t, 1).Peers[0]
				g := newFakeGateway()
				g.change = c.change
				p.UseTransport(g)
				p.WritePin(pinset.Pin{CID: g.root(), Gateway: gatewayURL})

				cause, done := copyAsTracker(t, p, g.root())
				switch {
				case done != (c.cause == ""):
					t.Errorf("done = %t with cause %q, want %t", done, cause, c.cause == "")
				case !strings.Contains(cause, c.cause):
					t.Errorf("cause = %q, want %q in it", cause, c.cause)
				case !done && !strings.Contains(cause, "gateway.example"):
					t.Errorf("cause = %q, want it to name the gateway", cause)
				}

				stored := 0
				for _, b := range append(g.blocks, merkledag.NewRawNode(make([]byte, 100_000))) {
					if _, err := p.Node.LocalBlock(t.Context(), b.Cid()); err == nil {
						stored++
					}
				}
				if requests := int(g.requests.Load()); stored != c.stored || requests != c.requests {
					t.Errorf("%d blocks after %d requests, want %d after %d", stored, requests, c.stored, c.requests)
				}
			})
		})
	}
}

func TestOneHolderAsksTheGateway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 3)
		g := newFakeGateway()
		g.change = func(_ *fakeGateway, _ *http.Request, honest []byte) (int, func(io.Writer)) {
			time.Sleep(2 * time.Second)
			return sends(honest)
		}
		r.Peers[0].WritePin(pinset.Pin{CID: g.root(), Gateway: gatewayURL, Replication: pinset.Replication{Min: 3, Max: 3}})

		var holders sync.WaitGroup
		for _, p := range r.Peers {
			p.UseTransport(g)
			holders.Go(func() {
				for range 100 {
					if _, done := copyAsTracker(t, p, g.root()); done {
						return
					}
					time.Sleep(time.Second)
				}
				t.Error("a holder has not got the data")
			})
		}

		holders.Wait()
		if n := g.requests.Load(); n != 1 {
			t.Errorf("the gateway has got %d requests, want 1", n)
		}
	})
}

func TestGatewayIsAskedForOneBlockUnderItsLinkedCID(t *testing.T) {
	p := newRig(t, 1).Peers[0]
	g := newFakeGateway()
	raw := cid.NewCidV1(cid.Raw, g.root().Hash()) // the gateway does not know this one
	p.UseTransport(g)
	p.WritePin(pinset.Pin{CID: raw, Gateway: gatewayURL})

	from, _ := p.CopySources(t.Context(), raw, pinset.PinOptions{}, nil)
	if err := p.Copy(t.Context(), raw, from, pinset.CopyOptions{Linked: g.root()}); err != nil || g.requests.Load() != 1 {
		t.Errorf("%v after %d requests", err, g.requests.Load())
	}
	if _, err := p.Node.LocalBlock(t.Context(), g.blocks[1].Cid()); err == nil {
		t.Error("the node has a block below the folder")
	}
}

func TestGatewayStaysWithinTheQuota(t *testing.T) {
	p := newRig(t, 1).Peers[0]
	g := newFakeGateway()
	p.UseTransport(g)
	p.WritePin(pinset.Pin{CID: g.root(), Gateway: gatewayURL})

	opts := pinset.PinOptions{Reserve: func(bytes uint64) bool { return bytes < 50_000 }}
	from, _ := p.CopySources(t.Context(), g.root(), opts, nil)
	if err := p.Copy(t.Context(), g.root(), from, pinset.CopyOptions{PinOptions: opts}); pinset.KindOf(err) != pinset.KindRefused {
		t.Errorf("got %v, want a refusal", err)
	}
	if _, err := p.Node.LocalBlock(t.Context(), g.blocks[5].Cid()); err == nil {
		t.Error("the node has a block beyond the quota")
	}
}

// The tracker ends a copy that is not active.
func TestWaitForOtherRequestsIsNoFaultOfTheGateway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newRig(t, 1).Peers[0]
		g := newFakeGateway()
		g.change = func(_ *fakeGateway, r *http.Request, honest []byte) (int, func(io.Writer)) {
			_ = wait.Sleep(r.Context(), 2500*time.Millisecond) // the client may hang up
			return sends(honest)
		}
		p.UseTransport(g)

		var copies sync.WaitGroup
		defer copies.Wait()
		for _, leaf := range g.blocks[1:] {
			p.WritePin(pinset.Pin{CID: leaf.Cid(), Mode: pinset.Direct, Gateway: gatewayURL})
			copies.Go(func() {
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				stall := time.AfterFunc(2*time.Second, cancel)
				defer stall.Stop()

				opts := pinset.CopyOptions{Active: func() { stall.Reset(2 * time.Second) }}
				opts.Mode = pinset.Direct
				from, _ := p.CopySources(ctx, leaf.Cid(), opts.PinOptions, nil)
				if err := p.Copy(ctx, leaf.Cid(), from, opts); err != nil {
					t.Error(err)
				}
			})
		}
	})
}

func isBrief(r *http.Request) bool { return r.Header.Get("Cache-Control") == "only-if-cached" }

// serve pins the root on a new member, which asks the gateway.
func (g *fakeGateway) serve(t *testing.T) *member {
	p := newRig(t, 1).Peers[0]
	p.UseTransport(g)
	p.WritePin(pinset.Pin{CID: g.root(), Gateway: gatewayURL})
	return p
}

func (g *fakeGateway) countOn(t *testing.T, p *member) (stored int) {
	for _, b := range g.blocks {
		if _, err := p.Node.LocalBlock(t.Context(), b.Cid()); err == nil {
			stored++
		}
	}
	return stored
}

// Some gateways answer 504 for dead files. A fetch that gave up there would miss the living ones.
func TestAnyBlockThatAGatewayDoesNotSendIsAHole(t *testing.T) {
	const silence = 0
	for _, status := range []int{404, 412, 500, 502, 504, silence} {
		synctest.Test(t, func(t *testing.T) {
			g := newFakeGateway()
			var patient atomic.Int32
			g.change = func(_ *fakeGateway, r *http.Request, honest []byte) (int, func(io.Writer)) {
				if !isBrief(r) {
					patient.Add(1)
				}
				if !slices.ContainsFunc(g.blocks[5:21], func(dead ipld.Node) bool { return bytes.Contains(honest, dead.RawData()) }) {
					return sends(honest)
				}
				if status == silence {
					<-r.Context().Done()
				}
				return fails(status)
			}
			p := g.serve(t)

			for attempt := range int32(2) {
				var copying sync.WaitGroup
				copying.Go(func() { copyAsTracker(t, p, g.root()) })
				time.Sleep(20 * time.Second)
				if n := g.countOn(t, p); n != 9 {
					t.Errorf("status %d: %d of 9 living blocks have arrived", status, n)
				}

				copying.Wait()
				holes := int32(16)
				if status == http.StatusPreconditionFailed && attempt == 0 {
					holes++ // as the answer for the whole DAG, this status says that the root is not at hand
				}
				if n := patient.Swap(0); n != holes {
					t.Errorf("status %d, attempt %d: %d patient requests for %d holes", status, attempt, n, holes)
				}
			}
		})
	}
}

func TestSlowGatewayThatIgnoresTheHeaderGivesEverything(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGatewayWith(120)
		g.change = func(_ *fakeGateway, r *http.Request, honest []byte) (int, func(io.Writer)) {
			_ = wait.Sleep(r.Context(), 10*time.Second) // the client may hang up
			return sends(honest)
		}
		p := g.serve(t)

		time.AfterFunc(80*time.Second, func() {
			if g.countOn(t, p) < 4 {
				t.Error("the brief requests keep the gateway from sending anything")
			}
		})
		if cause, done := copyAsTracker(t, p, g.root()); !done || g.countOn(t, p) != len(g.blocks) {
			t.Errorf("%d of %d blocks have arrived: %s", g.countOn(t, p), len(g.blocks), cause)
		}
	})
}

func TestGatewayThatMustSearchForTheRootSendsTheRestAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newFakeGateway()
		g.change = func(_ *fakeGateway, _ *http.Request, honest []byte) (int, func(io.Writer)) {
			if g.requests.Load() == 1 {
				return fails(http.StatusPreconditionFailed)
			}
			return sends(honest)
		}
		if cause, done := copyAsTracker(t, g.serve(t), g.root()); !done || g.requests.Load() != 3 {
			t.Errorf("done: %t after %d requests: %s", done, g.requests.Load(), cause)
		}
	})
}

func TestDataThatTurnsUpWaitsForNoGateway(t *testing.T) {
	for _, finder := range []string{"the node", "a member"} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, 2)
			c := newCollection(t)
			p, other := r.Peers[0], r.Peers[1]
			p.UseTransport(&fakeGateway{blocks: []ipld.Node{c.root}, change: func(_ *fakeGateway, r *http.Request, _ []byte) (int, func(io.Writer)) {
				<-r.Context().Done()
				return fails(http.StatusGatewayTimeout)
			}})
			p.WritePin(pinset.Pin{CID: c.root.Cid(), Gateway: gatewayURL, Replication: pinset.Replication{Min: 2, Max: 2}})
			limit := 13 * time.Second
			if finder == "the node" {
				limit = 10 * time.Second // before the members are asked again
				if err := p.Node.Connect(t.Context(), memberstest.Value(other.Node.Identity(t.Context())).Addresses...); err != nil {
					t.Fatal(err)
				}
			}

			began := time.Now()
			time.AfterFunc(8*time.Second, func() { c.give(t, other, func(int) bool { return true }) })
			copyAsTracker(t, p, c.root.Cid())
			if took := time.Since(began); took > limit {
				t.Errorf("%s has the data, but the copy has waited for %s", finder, took)
			}
		})
	}
}

func TestGatewayBlockNeedsAGateway(t *testing.T) {
	g := newFakeGateway()
	p := g.serve(t)
	leaf := g.blocks[1]
	if data, err := p.GatewayBlock(t.Context(), pinset.Pin{CID: g.root()}, leaf.Cid(), false); !bytes.Equal(data, leaf.RawData()) {
		t.Errorf("with the gateway of another pin of the CID: %v", err)
	}
	if _, err := p.GatewayBlock(t.Context(), pinset.Pin{CID: leaf.Cid()}, leaf.Cid(), true); err == nil {
		t.Error("got a block without a gateway")
	}
}
