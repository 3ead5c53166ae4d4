package peers_test

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/boxo/ipns"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/daemon"
	"github.com/pinfold/pinfold/daemon/daemontest"
	"github.com/pinfold/pinfold/features/follow"
	"github.com/pinfold/pinfold/features/publish"
	"github.com/pinfold/pinfold/features/volunteer"
	"github.com/pinfold/pinfold/httpapi/client"
	"github.com/pinfold/pinfold/httpapi/client/clienttest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

// namingNode is a fake node that shares its IPNS records with others.
type namingNode struct {
	ipfsclient.Node
	records *sync.Map
}

func (n namingNode) NameRecord(_ context.Context, name ipns.Name) ([]byte, error) {
	if record, ok := n.records.Load(name); ok {
		return record.([]byte), nil
	}
	return nil, pinset.NotFound("no record")
}

func (n namingNode) PutNameRecord(_ context.Context, name ipns.Name, record []byte) error {
	n.records.Store(name, record)
	return nil
}

// Connect never fails, because a tunnel would stop the virtual time.
func (namingNode) Connect(context.Context, ...string) error { return nil }

// publishedArchive is a public cluster.
type publishedArchive struct {
	*daemontest.Rig
	t       *testing.T
	records *sync.Map
}

func newPublishedArchive(t *testing.T, members int, give string, dags func(cid.Cid) (pinset.Progress, bool)) publishedArchive {
	a := publishedArchive{daemontest.New(t, 0, nil), t, new(sync.Map)}
	a.World.SimulatedDAG = dags
	for range members {
		a.Add(a.prepareNaming(a.Rig, give), "")
	}
	a.SetPolicy("public", "true")
	return a
}

func (a publishedArchive) prepareNaming(r *daemontest.Rig, give string) *daemontest.Peer {
	p := r.Prepare(map[string]string{"give": give, "tracker.reserve": "0", "ipfs.gc": "true", "network.heartbeat": "30s"})
	p.Node = namingNode{p.Node, a.records}
	return p
}

func (a publishedArchive) publish() string {
	a.t.Helper()
	p, err := client.Get(a.t.Context(), a.Peers[0], publish.Start)
	if err != nil {
		a.t.Fatal(err)
	}
	return p.Name
}

func (a publishedArchive) volunteer(name, give string) *daemontest.Peer {
	a.t.Helper()
	r := a.Elsewhere()
	p := a.prepareNaming(r, give)
	o := p.Options()
	o.Volunteer = name
	if _, err := daemon.Init(a.t.Context(), o, "volunteer"); err != nil {
		a.t.Fatal(err)
	}
	return r.Add(p, "")
}

// awaitShare waits until a volunteer has read a list with the given number of items, or any list
// for 0, and its node has its share and nothing else. It returns the CIDs on the node.
func awaitShare(t *testing.T, p *daemontest.Peer, total int) (share volunteer.Share, held map[cid.Cid]bool) {
	t.Helper()
	kubotest.Eventually(t, 10*time.Minute, "the volunteer has its share", func() error {
		time.Sleep(5 * time.Second)
		var err error
		share, err = client.Get(t.Context(), p, volunteer.GetShare)
		if err != nil || share.Total == 0 {
			return fmt.Errorf("share: %+v, %v; %+v", share, err, p.Warnings(t))
		}

		held = map[cid.Cid]bool{}
		for pin, err := range p.Node.Pins(t.Context()) {
			if err != nil {
				return err
			}
			held[pin.CID] = true
		}

		if total > 0 && share.Total != total || len(held) != share.Items+1 { // one pin is the list itself
			return fmt.Errorf("%+v, and %d pins on the node; %+v", share, len(held), p.Warnings(t))
		}
		return nil
	})
	return share, held
}

func (a publishedArchive) pinItems(from, to int) {
	a.t.Helper()
	for i := from; i < to; i++ {
		if _, err := clienttest.Pin(a.t.Context(), a.Peers[0], daemontest.PinNumber(i), ""); err != nil {
			a.t.Fatal(err)
		}
	}
	time.Sleep(time.Minute) // the holder publishes the sizes
}

const itemSize = 10_000_000

func simulateItems(n int) func(cid.Cid) (pinset.Progress, bool) {
	items := map[cid.Cid]bool{}
	for i := range n {
		items[daemontest.SimulatedCID(i)] = true
	}
	return func(k cid.Cid) (pinset.Progress, bool) { return pinset.Progress{Blocks: 1, Bytes: itemSize}, items[k] }
}

func TestTenVolunteersHaveMostOfAnArchive(t *testing.T) {
	tiertest.Second(t, "runs many peers with many pins")
	daemontest.Simulated(t, func(t *testing.T) {
		a := newPublishedArchive(t, 1, "1TB", simulateItems(1000))
		a.pinItems(0, 1000)
		name, together := a.publish(), map[cid.Cid]bool{}
		for range 10 {
			v := a.volunteer(name, "2GB")
			share, held := awaitShare(t, v, 1000)
			if share.Bytes > 2e9 {
				t.Errorf("a volunteer keeps %d bytes", share.Bytes)
			}
			maps.Copy(together, held)
			a.End(v)
		}

		t.Logf("together they have %d items", len(together)-1)
		if len(together)-1 < 850 {
			t.Error("that is less than 85 %")
		}
	})
}

func TestVolunteerFollowsChanges(t *testing.T) {
	daemontest.Simulated(t, func(t *testing.T) {
		a := newPublishedArchive(t, 1, "1TB", simulateItems(100))
		a.pinItems(0, 20)
		v := a.volunteer(a.publish(), "205MB")
		if share, _ := awaitShare(t, v, 20); share.Items != 20 {
			t.Fatalf("share: %+v", share)
		}

		a.pinItems(20, 100)
		a.publish()
		time.Sleep(15 * time.Minute)
		share, held := awaitShare(t, v, 100)
		for i := range 20 {
			delete(held, daemontest.SimulatedCID(i))
		}

		if share.Items != 20 || len(held) < 5 {
			t.Errorf("the full volunteer has taken %d new items: %+v", len(held)-1, share)
		}
	})
}

func TestItemThatVolunteerRemovesStaysOut(t *testing.T) {
	daemontest.Simulated(t, func(t *testing.T) {
		a := newPublishedArchive(t, 1, "1TB", simulateItems(4))
		a.pinItems(0, 3)
		v := a.volunteer(a.publish(), "205MB")
		awaitShare(t, v, 3)
		daemontest.Must(v.Unpin(t.Context(), pinset.Removal{CID: daemontest.SimulatedCID(0), Owner: ownerAt(t, v)}))

		a.pinItems(3, 4)
		a.publish()
		time.Sleep(25 * time.Minute)
		share := daemontest.Must(client.Get(t.Context(), v, volunteer.GetShare))
		if share.Total != 4 || share.Items != 3 {
			t.Errorf("share: %+v, want 3 of 4 items", share)
		}
	})
}

func TestVolunteersTakePartsOfSplitPins(t *testing.T) {
	tiertest.Second(t, "several whole peers run through a long scenario")
	for _, raid := range []pinset.Raid{0, 2<<8 | 1} {
		daemontest.Simulated(t, func(t *testing.T) {
			a := newPublishedArchive(t, 3, "8MB", nil)
			data, source := daemontest.Noise(1, 3_000_000), a.World.Node()
			var root cid.Cid
			dir := files.NewMapDirectory(map[string]files.Node{"f": files.NewBytesFile(data)})
			for added, err := range source.Add(t.Context(), dir, pinset.AddOptions{CIDVersion: 1, Chunker: "size-50000"}, "source") {
				if err != nil {
					t.Fatal(err)
				}
				root = added.CID
			}

			if _, err := clienttest.Pin(t.Context(), a.Peers[0], pinset.Pin{CID: root, Split: true, Raid: raid}, ""); err != nil {
				t.Fatal(err)
			}
			kubotest.Eventually(t, daemontest.Timeout, "the parts have their copies", func() error {
				s, err := a.Peers[0].Status(t.Context(), root, false)
				if err == nil && (s.Split == nil || s.Split.Copies < 2) {
					err = fmt.Errorf("%+v", s.Split)
				}
				return err
			})

			source.Stop()
			name := a.publish()
			if share, _ := awaitShare(t, a.volunteer(name, "1500KB"), 0); share.Items == share.Total || share.Bytes < 500_000 {
				t.Errorf("raid %s: the small volunteer has %+v", raid, share)
			}

			large := a.volunteer(name, "8MB")
			if share, _ := awaitShare(t, large, 0); share.Bytes > 3_200_000 {
				t.Errorf("raid %s: the large volunteer has parity: %+v", raid, share)
			}
			if size, err := large.Node.DAGSize(t.Context(), root, pinset.Recursive); err != nil || size.Bytes < 3_000_000 {
				t.Errorf("raid %s: all parts together are not the file: %+v, %v", raid, size, err)
			}
		})
	}
}

// Whoever runs the archive must not make the volunteers' computers contact a host.
func TestVolunteerIgnoresGateways(t *testing.T) {
	daemontest.Simulated(t, func(t *testing.T) {
		a := newPublishedArchive(t, 1, "1TB", simulateItems(1))
		p := daemontest.PinNumber(0)
		p.Gateway = "https://gateway.example"
		if stored := daemontest.Must(clienttest.Pin(t.Context(), a.Peers[0], p, "")); stored.Gateway == "" {
			t.Fatal("the archive's pin names no gateway")
		}
		time.Sleep(time.Minute) // the holder publishes the size

		v := a.volunteer(a.publish(), "205MB")
		if share, _ := awaitShare(t, v, 1); share.Items != 1 {
			t.Fatalf("share: %+v, want the item", share)
		}
		for p, err := range v.Pins(t.Context()) {
			if err != nil || p.Gateway != "" {
				t.Errorf("the volunteer's pin names the gateway %q: %v", p.Gateway, err)
			}
		}
	})
}

// archiveAt returns the only source of a volunteer.
func archiveAt(t *testing.T, v *daemontest.Peer) follow.Source {
	return daemontest.Must(client.Get(t.Context(), v, follow.List))[0]
}

func ownerAt(t *testing.T, v *daemontest.Peer) string { return volunteer.Owner(archiveAt(t, v).Peer) }
