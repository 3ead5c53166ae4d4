package ipfsnode

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"sync/atomic"
	"time"

	"github.com/ipfs/boxo/dag/walker"
	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	"github.com/ipfs/go-datastore/namespace"
	"github.com/libp2p/go-libp2p-kad-dht/amino"
	"github.com/libp2p/go-libp2p-kad-dht/provider"
	"github.com/libp2p/go-libp2p-kad-dht/provider/keystore"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/dag/dagblock"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/internal/system/logs"
	"github.com/pinfold/pinfold/pinset"
)

const (
	publicCheckInterval = 10 * time.Second // time between two checks whether strangers may receive blocks
	maxNewPins          = 1024             // maximum number of pins that wait until they are announced
	announceBatch       = 1024             // number of CIDs that are passed to the provider at once
)

// announcer announces pinned files and directories in the public DHT, unless only certain
// peers may receive blocks. Like Kubo's strategy "pinned+entities", it does not announce
// the blocks inside of files.
type announcer struct {
	node    *Node
	records ds.Batching
	newPins chan pinRecord
	missed  atomic.Bool // whether newPins was full, so that some new pins were not announced

	opened dagwalk.Set // the inner blocks that were announced since the last round began; a new version skips them
}

func newAnnouncer(n *Node) *announcer {
	return &announcer{node: n, records: namespace.Wrap(n.cfg.Records, ds.NewKey("announced")), newPins: make(chan pinRecord, maxNewPins)}
}

func (a *announcer) announceSoon(r pinRecord) {
	select {
	case a.newPins <- r:
	default:
		a.missed.Store(true)
	}
}

func (a *announcer) run(ctx context.Context) {
	tick := time.NewTicker(publicCheckInterval)
	defer tick.Stop()
	note := logs.Retrying(a.node.cfg.Log, "announce pins in the public IPFS network")
	for {
		if a.node.cfg.Public() && len(a.node.swarm.dht.FilteredAddrs()) > 0 { // without a public address, nobody could use the announcements
			note(ctx, a.announce(ctx))
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// announce announces all pins of this node in the public DHT, and keeps the announcements
// up to date until Config.Public returns false or ctx ends.
func (a *announcer) announce(ctx context.Context) (err error) {
	keys, err := keystore.NewResettableKeystore(namespace.Wrap(a.records, ds.NewKey("keys")))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, keys.Close()) }()

	d := a.node.swarm.dht
	p, err := provider.New(
		provider.WithKeystore(keys), provider.WithDatastore(a.records), provider.WithHost(d.Host()), provider.WithRouter(d),
		provider.WithMessageSender(d.MessageSender()), provider.WithSelfAddrs(d.FilteredAddrs),
		provider.WithAddLocalRecord(func(ctx context.Context, h multihash.Multihash) error {
			return d.Provide(ctx, cid.NewCidV1(cid.Raw, h), false)
		}),
		// Many home routers cannot handle hundreds of new connections at once.
		provider.WithMaxWorkers(2), provider.WithDedicatedPeriodicWorkers(1), provider.WithDedicatedBurstWorkers(1), provider.WithMaxProvideConnsPerWorker(10),
	)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.Close()) }()

	for len(a.newPins) > 0 { // these can be in the trash by now, and the first round announces the others
		<-a.newPins
	}
	for next := time.Now(); a.node.cfg.Public(); {
		if a.missed.Swap(false) || time.Now().After(next) {
			if err := a.announceAll(ctx, p, keys); err != nil {
				return err
			}
			next = time.Now().Add(amino.DefaultReprovideInterval)
		}

		select {
		case r := <-a.newPins:
			err := a.announcePins(ctx, p, func(yield func(pinRecord, error) bool) {
				for more := yield(r, nil); more && len(a.newPins) > 0; {
					more = yield(<-a.newPins, nil)
				}
			}, func(cid.Cid) bool { return true })
			if err != nil {
				return err
			}
		case <-time.After(publicCheckInterval):
		case <-ctx.Done():
			return nil
		}
	}
	return nil
}

// offeredPins yields the pins of the node that Config.Announces accepts.
func (a *announcer) offeredPins(ctx context.Context) iter.Seq2[pinRecord, error] {
	announces := a.node.cfg.Announces
	return func(yield func(pinRecord, error) bool) {
		for r, err := range a.node.pins.all(ctx) {
			if err == nil && announces != nil && !announces(ctx, r.cid) {
				continue
			}
			if !yield(r, err) {
				return
			}
		}
	}
}

// announcePins announces the entities of some pins, and passes each to emit, until that returns false.
func (a *announcer) announcePins(ctx context.Context, p *provider.SweepingProvider, pins iter.Seq2[pinRecord, error], emit func(cid.Cid) bool) error {
	var batch []multihash.Multihash
	err := a.entities(ctx, pins, func(c cid.Cid) bool {
		if batch = append(batch, c.Hash()); len(batch) == announceBatch {
			_ = p.StartProviding(false, batch...) // fails only after p was closed
			batch = nil
		}
		return emit(c)
	})
	_ = p.StartProviding(false, batch...)
	return err
}

// announceAll announces the pins, and stops renewing all other announcements.
func (a *announcer) announceAll(ctx context.Context, p *provider.SweepingProvider, keys *keystore.ResettableKeystore) error {
	a.opened = dagwalk.Set{}
	ctx, cancel := context.WithCancel(ctx)
	pinned := make(chan cid.Cid)
	listed := make(chan error, 1)
	go func() {
		defer close(pinned)
		listed <- a.announcePins(ctx, p, a.offeredPins(ctx), func(c cid.Cid) bool {
			select {
			case pinned <- c:
				return true
			case <-ctx.Done():
				return false
			}
		})
	}()

	err := keys.ResetCids(ctx, pinned)
	cancel()
	return cmp.Or(err, <-listed)
}

// entities calls emit for each file and directory of the given pins, until emit returns
// false.
func (a *announcer) entities(ctx context.Context, pins iter.Seq2[pinRecord, error], emit func(cid.Cid) bool) error {
	visited, err := walker.NewBloomTracker(walker.MinBloomCapacity, walker.DefaultBloomFPRate)
	if err != nil {
		return err
	}

	for r, err := range pins {
		if err != nil {
			return err
		}
		if r.incomplete {
			continue
		}

		err = dagwalk.InOrder(ctx, visited.Visit, r.cid, func(c cid.Cid) (links []pinset.Link, err error) {
			if a.opened.Has(c) {
				return nil, nil
			}
			if r.mode != pinset.Direct && !a.node.store.IsLeaf(c) { // a direct pin covers only its root
				if links, err = a.entitiesIn(ctx, c); err != nil {
					return nil, nil // the other entities can still be announced
				}
				a.opened.Visit(c)
			}
			if c.Prefix().MhType != multihash.IDENTITY && !emit(c) {
				return nil, errStopped
			}
			return links, nil
		})
		if errors.Is(err, errStopped) || ctx.Err() != nil { // a DAG that is too wide must not hide the other pins
			return ctx.Err()
		}
	}
	return nil
}

// entitiesIn returns the links in a block, unless it belongs to a file.
func (a *announcer) entitiesIn(ctx context.Context, c cid.Cid) ([]pinset.Link, error) {
	b, err := a.node.store.Get(ctx, c)
	if err != nil {
		return nil, err
	}

	var entry pinset.Link
	if nd, err := dagblock.Decode(c, b.RawData()); err == nil && unixfs.Describe(&entry, nd) && !entry.Dir {
		return nil, nil
	}
	return dagblock.Links(c, b.RawData())
}
