package cluster

import (
	"context"
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	dssync "github.com/ipfs/go-datastore/sync"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/cluster/internal/copies"
	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/crdtstate/crdtstatetest"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

var (
	manyPins = flag.Int("items.pins", 1_000_000, "number of pins in the benchmark of the list of items")
	itemsDir = flag.String("items.dir", "", "directory that keeps these pins for the next run")
)

// manyMembers is the number of members in these benchmarks.
const manyMembers = 100

// sizedState adds the method that package daemon adds to a state.
type sizedState struct{ *crdtstate.State }

func (sizedState) SizeOp(c cid.Cid, bytes uint64) pinset.Op { return crdtstate.SizeOp(c, bytes) }

// connectedNet is a network in which all members are online.
type connectedNet struct {
	Network
	peers []pinset.PeerState
}

func (n *connectedNet) Peers() []pinset.PeerState {
	for i := range n.peers {
		n.peers[i].LastSeen = time.Now()
	}
	return n.peers
}

func (n *connectedNet) Connected() []peer.ID { return connectedIDs(n.peers) }

func (n *connectedNet) Connectivity() pinset.Connectivity { return pinset.Connectivity{Online: true} }

// fillItems adds the members and the pins to a state.
func fillItems(b *testing.B, ids *crdtstatetest.Cluster, state *crdtstate.State) {
	b.Helper()
	ids.Enter(state, 0)
	for i := 1; i < manyMembers; i++ {
		s := ids.Open(i)
		ids.Pull(s, state)
		ids.Enter(s, i)
		ids.Pull(state, s)
	}
	began := time.Now()
	var ops []pinset.Op
	for i := range *manyPins {
		p := pinset.Pin{CID: cidN(i), Name: fmt.Sprintf("Holiday %d, day %d, all cameras", i%5000, i), Size: uint64(i), Created: began.Add(-time.Duration(i) * time.Minute)}
		p.Normalise()
		value, err := p.Encode()
		if err != nil {
			b.Fatal(err)
		}
		if ops = append(ops, pinset.Op{Key: p.Key(), Value: value}); len(ops) == 500 {
			ids.Commit(state, ops...)
			ops = nil
		}
	}
	if len(ops) > 0 {
		ids.Commit(state, ops...)
	}
}

// manyItems returns a peer of a large cluster, whose members hold all of their pins.
func manyItems(b *testing.B) *Cluster {
	b.Helper()
	ids := crdtstatetest.New(b, manyMembers)
	cfg := ids.Config(0)
	if cfg.Store, cfg.Dir = "pebble", *itemsDir; cfg.Dir == "" {
		cfg.Dir = b.TempDir()
	}
	state := ids.OpenWith(cfg)
	if state.Summary().Count == 0 {
		fillItems(b, ids, state)
	}
	net := &connectedNet{}
	for i := 1; i < manyMembers; i++ {
		net.peers = append(net.peers, pinset.PeerState{ID: ids.ID(i), Connected: true})
	}
	c, err := New(context.Background(), Config{Key: ids.Keys[0], Secret: ids.Secret, Founding: ids.Founding, Version: "test",
		State: sizedState{state}, Node: new(ipfsclienttest.World).Node(), Store: dssync.MutexWrap(ds.NewMapDatastore())})
	if err != nil {
		b.Fatal(err)
	}
	for i := range manyMembers {
		s := copies.StatusReport{Seq: 1, At: time.Now(), View: c.View().Digest(), Vector: state.Vector(), CompleteSince: time.Now()}
		if i == 0 {
			_, err = c.statusReports.Sign(context.Background(), s)
		} else {
			raw, sealErr := s.Seal(ids.Keys[i], ids.Founding.ID())
			if sealErr != nil {
				b.Fatal(sealErr)
			}
			_, err = c.Accept(context.Background(), raw)
		}
		if err != nil {
			b.Fatal(err)
		}
	}
	c.Connect(Parts{Network: net, Tracker: &fakeTracker{items: map[string]pinset.Local{}, changed: c.StatusChanged}, Feed: state.Subscribe()})
	return c
}

// BenchmarkManyItems measures the list of items and the overview of a large collection.
func BenchmarkManyItems(b *testing.B) {
	c := manyItems(b)
	items := func(b *testing.B, q pinset.ItemQuery) pinset.ItemPage {
		q.Limit = 50
		page, err := c.Items(b.Context(), q)
		if err != nil {
			b.Fatal(err)
		}
		return page
	}
	b.Run("survey", func(b *testing.B) {
		for b.Loop() {
			if err := c.scanCopies(b.Context()); err != nil {
				b.Fatal(err)
			}
		}
		if s := c.survey.Load(); s.short+len(s.listed) > 0 {
			b.Errorf("%d items are short of copies", s.short)
		}
	})
	b.Run("first-page", func(b *testing.B) {
		for b.Loop() {
			b.StopTimer()
			c.catalog.drop() // after the last page has made it in the background
			b.StartTimer()
			if page := items(b, pinset.ItemQuery{}); page.All != *manyPins || page.Counts[pinset.ItemSafe] != *manyPins {
				b.Fatalf("%+v", page)
			}
		}
	})
	b.Run("first-search", func(b *testing.B) {
		for b.Loop() {
			b.StopTimer()
			c.catalog.drop()
			items(b, pinset.ItemQuery{})
			time.Sleep(3 * time.Second) // the user reads the first page and types a word
			b.StartTimer()
			if page := items(b, pinset.ItemQuery{Search: "holiday"}); page.All != *manyPins {
				b.Fatalf("%+v", page)
			}
		}
	})
	for name, q := range map[string]pinset.ItemQuery{
		"search-rare": {Search: "DAY 77777,"}, "search-common": {Search: "Cameras"}, "by-name": {Order: pinset.ItemsByName},
		"search-cid": {Search: cidN(7).String()[:20]},
	} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				if page := items(b, q); len(page.Items) == 0 {
					b.Fatalf("%+v", page)
				}
			}
		})
	}
	b.Run("overview", func(b *testing.B) {
		for range 2 { // first make a survey and read the history of removed pins
			if _, err := c.latestSurvey(b.Context()); err != nil {
				b.Fatal(err)
			}
			_, _ = c.Overview(b.Context())
		}
		for b.Loop() {
			if o, err := c.Overview(b.Context()); err != nil || o.Items != *manyPins || o.State != pinset.SafetySafe {
				b.Fatalf("%+v, %v", o, err)
			}
		}
	})
	b.Run("survey-without-changes", func(b *testing.B) {
		for b.Loop() {
			if scanned, err := c.updateSurvey(b.Context()); err != nil || scanned {
				b.Fatal(scanned, err)
			}
		}
	})
}
