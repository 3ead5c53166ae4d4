package fetch_test

import (
	"context"
	"log/slog"
	"net/http"
	"sync"
	"testing"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/fetch"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/pinset"
)

// rig is a cluster whose members have a Fetcher.
type rig struct {
	*memberstest.Rig
	Peers []*member
}

type member struct {
	*memberstest.Peer
	*fetch.Fetcher
	gateways *gateways
}

// gateways leads to what UseTransport has set.
type gateways struct{ http.RoundTripper }

func (m *member) UseTransport(t http.RoundTripper) { m.gateways.RoundTripper = t }

func newRig(t *testing.T, n int, changes ...func(member int, cfg *fetch.Config)) *rig {
	r := &rig{Rig: memberstest.New(t, n)}
	for _, p := range r.Rig.Peers {
		r.Peers = append(r.Peers, withFetcher(p, changes...))
	}
	return r
}

func withFetcher(p *memberstest.Peer, changes ...func(member int, cfg *fetch.Config)) *member {
	m := &member{Peer: p, gateways: &gateways{}}
	cfg := fetch.Config{Self: p.ID(), Clock: p.Monotonic, Log: slog.New(slog.DiscardHandler), State: p.State, Node: p.Node, Network: p.Net, Gateways: m.gateways}
	for _, change := range changes {
		change(p.Index, &cfg)
	}
	m.Fetcher = fetch.New(p.Members, cfg)
	return m
}

// Run runs the fetchers of some members until stop is called.
func (r *rig) Run(t *testing.T, members ...int) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	for _, i := range members {
		running.Go(func() {
			err := r.Peers[i].Run(ctx)
			if ctx.Err() == nil {
				t.Errorf("the fetcher has stopped: %v", err)
			}
		})
	}

	return func() {
		cancel()
		running.Wait()
	}
}

// add stores a file on the member's IPFS node, and pins it.
func (m *member) add(t *testing.T, content []byte) cid.Cid {
	return m.addNode(t, files.NewBytesFile(content), pinset.AddOptions{CIDVersion: 1})["d"]
}

// addNode is like add, for a file or a directory with the name "d". It returns the CID of each path.
func (m *member) addNode(t *testing.T, node files.Node, opts pinset.AddOptions) map[string]cid.Cid {
	t.Helper()
	cids := map[string]cid.Cid{}
	for added, err := range m.Node.Add(t.Context(), files.NewMapDirectory(map[string]files.Node{"d": node}), opts, "test") {
		cids[added.Path] = memberstest.Must(t, added.CID, err)
	}

	m.WritePin(pinset.Pin{CID: cids["d"]})
	return cids
}
