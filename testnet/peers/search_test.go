//go:build secondtier

package peers_test

import (
	"context"
	"fmt"
	"net/url"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/features/lists"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// publicNode is a node that is set to use the public network.
type publicNode struct {
	ipfsclient.Node
	online atomic.Bool
}

func (n *publicNode) LacksNetwork(context.Context, func(peer.ID) bool) bool { return !n.online.Load() }

func TestOnlyRowsThatNobodyHadWaitForTheNetwork(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		alive := daemontest.SimulatedCID(1)
		dead := daemontest.SimulatedCID(2)
		lost := daemontest.SimulatedCID(3)
		r := daemontest.New(t, 0, nil)
		p := r.Prepare(nil)
		node := &publicNode{Node: p.Node}
		p.Node = node
		r.World.SimulatedDAG = func(k cid.Cid) (pinset.Progress, bool) {
			return pinset.Progress{Blocks: 1, Bytes: 1024}, k == alive && node.online.Load()
		}
		r.Add(p, "")

		expect := func(after time.Duration, waiting, notFound int) {
			t.Helper()
			time.Sleep(after)
			l := daemontest.Must(p.Get(t.Context(), lists.All))[0]
			if l.Counts[pinset.StateWaiting] != waiting || l.Counts[pinset.StateNotFound] != notFound || (l.Waits != "") != (waiting > 0) {
				t.Errorf("got %+v, want %d waiting and %d not found", l, waiting, notFound)
			}
			if o := overviewOf(t, p); o.Lost() != 1 || o.Counts[pinset.StateNotFound] != 0 { // rows that are not found are no items
				t.Errorf("the overview has %d lost and %d not found", o.Lost(), o.Counts[pinset.StateNotFound])
			}
		}

		add(t, p, "1", fmt.Sprintf("%s\n%s\n%s/1.png\n", alive, dead, deadCID))
		importLines(t, p, fmt.Sprintf(`{"cid":%q,"had":true}`, lost))
		expect(10*time.Minute, 3, 0)

		node.online.Store(true)
		expect(20*time.Second, 2, 0) // the search in the network has not ended yet
		expect(time.Minute, 0, 2)
	})
}

func TestOriginsAreDialledBeforeAPathIsResolved(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 0, nil)
		r.World.Open = false
		r.World.SimulatedDAG = nil
		p := r.Join(nil)
		origin := r.World.Node()

		folder := files.NewMapDirectory(map[string]files.Node{"1.png": files.NewBytesFile([]byte("one"))})
		added := collect(t, origin.Add(t.Context(), files.NewMapDirectory(map[string]files.Node{"art": folder}), pinset.AddOptions{}, "art"))
		options := url.Values{"origins": daemontest.Must(origin.Identity(t.Context())).Addresses}
		if got, err := p.PinWith(t.Context(), "/ipfs/"+added[1].CID.String()+"/1.png", options); err != nil || got.CID != added[0].CID {
			t.Errorf("pinned %s, want %s: %v", got.CID, added[0].CID, err)
		}
	})
}
