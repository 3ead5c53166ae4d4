package ipfsclienttest

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/ipfs/boxo/blockservice"
	"github.com/ipfs/boxo/blockstore"
	"github.com/ipfs/boxo/ipld/merkledag"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	dssync "github.com/ipfs/go-datastore/sync"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/multiformats/go-multiaddr"
	"golang.org/x/sync/semaphore"

	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// Config configures a fake node. The zero Config is a node with unlimited disk space.
type Config struct {
	number        int     // position of the node in its World, counted from 1
	ID            peer.ID // peer ID of the node; generated if empty
	Disk          uint64  // size of the disk in bytes; 0 means unlimited
	Max           uint64  // value that RepoStat returns as Max, in bytes; the node can exceed it, like Kubo
	Speed         uint64  // download speed for simulated DAGs in bytes per second; 0 means unlimited
	Block         uint64  // block size of simulated DAGs in bytes, or 0 for two blocks per second
	HasOwner      bool    // see ipfsclient.Pinner
	HideSize      bool    // omit the size of a simulated DAG from its root block
	DeleteOnUnpin bool    // delete simulated DAGs when they are unpinned, and not only at the next garbage collection

	// Watch is called when the node has stored or deleted bytes of a simulated DAG. It gets
	// the number of bytes that the node then has. It must not call methods of the node, and
	// it can be nil.
	Watch func(c cid.Cid, bytes uint64)
}

// Fake is an IPFS node in memory. It implements ipfsclient.Node.
type Fake struct {
	world *World
	id    peer.ID
	addr  string
	cfg   Config

	faults         atomic.Pointer[Faults]
	down           atomic.Bool
	diskFailed     atomic.Bool
	hasOwner       atomic.Bool
	otherPrograms  atomic.Uint64 // disk space that other programs use, in bytes
	simulatedBytes atomic.Uint64 // total size of the stored parts of all simulated DAGs, in bytes

	importDelay atomic.Int64 // see SlowImports

	gcLock *semaphore.Weighted // held exclusively by a garbage collection, and shared by pins and adds

	mu       sync.Mutex
	calls    map[Op]int
	pins     map[cid.Cid]pinned
	wrappers map[cid.Cid][]cid.Cid // for each DAG, the wrappers that were ever pinned
	unpinned map[cid.Cid]uint64    // for each simulated DAG without a pin, the number of bytes that are still stored
	blocks   *content              // block store; nil until the node needs it
}

// pinned is a pin on a fake node. The struct is small, because benchmarks have hundreds
// of thousands of pins.
type pinned struct {
	name      string
	bytes     uint64 // size of the DAG in bytes, only for simulated DAGs
	count     uint32 // number of blocks of the DAG, only for simulated DAGs
	mode      pinset.Mode
	simulated bool
	lost      bool // whether the data is missing although the pin exists
}

var _ ipfsclient.Node = (*Fake)(nil)

func newFake(w *World, cfg Config, addr string) *Fake {
	f := &Fake{world: w, id: cfg.ID, addr: addr, cfg: cfg, gcLock: semaphore.NewWeighted(gcAlone),
		calls: map[Op]int{}, pins: map[cid.Cid]pinned{}, wrappers: map[cid.Cid][]cid.Cid{}, unpinned: map[cid.Cid]uint64{}}
	f.faults.Store(&Faults{})
	f.SetOwner(cfg.HasOwner)
	return f
}

// ID returns the node's peer ID.
func (f *Fake) ID() peer.ID { return f.id }

// Address returns the multiaddress at which other fake nodes can connect to this one.
func (f *Fake) Address() string { return f.addr + "/p2p/" + f.id.String() }

// Break makes calls of the node's methods fail or wait. To repair the node, call
// Break(Faults{}).
func (f *Fake) Break(faults Faults) { f.faults.Store(&faults) }

// Stop makes the node unreachable for its clients and for other nodes.
func (f *Fake) Stop() { f.down.Store(true) }

// Start makes the node reachable again.
func (f *Fake) Start() {
	f.down.Store(false)
	f.world.mu.Lock()
	defer f.world.mu.Unlock()
	f.world.wakeFetches()
}

func (f *Fake) stopped() bool { return f.down.Load() }

// Occupy sets how many bytes of the node's disk are used by other programs.
func (f *Fake) Occupy(n uint64) { f.otherPrograms.Store(n) }

// Calls returns how often the given method of the node was called.
func (f *Fake) Calls(op Op) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.calls[op]
}

// Forget removes a pin, as if the node's owner had run `ipfs pin rm`.
func (f *Fake) Forget(c cid.Cid) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.unpinLocked(c)
}

// Lose deletes the data of a pin but keeps the pin, as if the disk was damaged.
func (f *Fake) Lose(c cid.Cid) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, k := range f.pinsOf(c) {
		if p, ok := f.pins[k]; ok {
			p.lost = true
			f.pins[k] = p
		}
	}
	if f.blocks != nil {
		f.blocks.remove(c)
	}
}

// do counts a method call and runs the given function, which does the work of the call.
// Before and after the work, it applies the faults that the test has set.
func (f *Fake) do(ctx context.Context, c Call, act func() error) error {
	f.mu.Lock()
	f.calls[c.Op]++
	f.mu.Unlock()
	if f.stopped() {
		return Refuse(ctx, c)
	}

	faults := f.faults.Load()
	if faults.Before != nil {
		if err := faults.Before(ctx, c); errors.Is(err, errPretend) {
			return nil
		} else if err != nil {
			return err
		}
	}
	if err := context.Cause(ctx); err != nil {
		return ended(c, err)
	}
	if err := act(); err != nil {
		return err
	}
	if faults.After != nil {
		return faults.After(ctx, c)
	}
	return nil
}

func ended(c Call, err error) error {
	return pinset.Errorf(pinset.KindTimeout, "%s (fake): %w", c.Op, err)
}

// full returns an error if the disk does not have the given number of free bytes. f.mu
// must be held.
func (f *Fake) full(need uint64) error {
	if f.cfg.Disk == 0 || f.usedLocked()+f.otherPrograms.Load()+need <= f.cfg.Disk {
		return nil
	}
	return pinset.Errorf(pinset.KindUnavailable, "ipfs node (fake): %w", pinset.ErrDiskFull).WithHint("free space")
}

func (f *Fake) usedLocked() uint64 {
	used := f.simulatedBytes.Load()
	if f.blocks != nil {
		used += f.blocks.bytes()
	}
	return used
}

// local returns a block that the node has stored. It does not find simulated DAGs,
// because they have no blocks.
func (f *Fake) local(c cid.Cid) (blocks.Block, error) {
	if err := f.diskError(); err != nil {
		return nil, err
	}
	f.mu.Lock()
	b := f.blocks
	f.mu.Unlock()
	if b == nil {
		return nil, ipld.ErrNotFound{Cid: c}
	}
	return b.store.Get(context.Background(), c)
}

// dag returns the node's block store, and creates it at the first call. Simulated DAGs
// are not in it, because they have a size but no blocks.
func (f *Fake) dag() *content {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.blocks == nil {
		f.blocks = newContent(f)
	}
	return f.blocks
}

// content is the block store of a fake node.
type content struct {
	store   *counted
	online  ipld.DAGService // reads blocks, and fetches missing ones from connected nodes
	offline ipld.DAGService // reads only blocks that are stored on this node
}

func newContent(f *Fake) *content {
	store := &counted{Blockstore: blockstore.NewBlockstore(dssync.MutexWrap(ds.NewMapDatastore()), blockstore.NoPrefix()), fake: f}
	return &content{
		store:   store,
		online:  merkledag.NewDAGService(blockservice.New(store, exchange{f})),
		offline: merkledag.NewDAGService(blockservice.New(store, nil)),
	}
}

func (c *content) bytes() uint64 { return c.store.total.Load() }

func (c *content) remove(k cid.Cid) { _ = c.store.DeleteBlock(context.Background(), k) }

// counted is a block store that counts the bytes of its blocks. It returns an error when
// the disk is full.
type counted struct {
	blockstore.Blockstore
	fake  *Fake
	mu    sync.Mutex
	total atomic.Uint64
	bad   sync.Map // the CIDs of the blocks that cannot be read, by their multihashes
}

func (s *counted) Put(ctx context.Context, b blocks.Block) error {
	return s.PutMany(ctx, []blocks.Block{b})
}

func (s *counted) PutMany(ctx context.Context, bs []blocks.Block) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.fake.diskError(); err != nil {
		return err
	}

	for _, b := range bs {
		if has, err := s.Has(ctx, b.Cid()); err != nil || has {
			continue
		}
		size := uint64(len(b.RawData()))
		if d := s.fake.cfg.Disk; d != 0 && s.total.Load()+s.fake.simulatedBytes.Load()+s.fake.otherPrograms.Load()+size > d {
			return pinset.Errorf(pinset.KindUnavailable, "ipfs node (fake): %w", pinset.ErrDiskFull).WithHint("free space")
		}
		if err := s.Blockstore.Put(ctx, b); err != nil {
			return fmt.Errorf("put block %s: %w", b.Cid(), err)
		}
		s.total.Add(size)
	}

	s.fake.world.wake()
	return nil
}

func (s *counted) DeleteBlock(ctx context.Context, c cid.Cid) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	size, err := s.GetSize(ctx, c)
	if err != nil {
		return err
	}
	s.total.Add(-uint64(size))
	s.bad.Delete(string(c.Hash()))
	return s.Blockstore.DeleteBlock(ctx, c)
}

// exchange fetches blocks from connected nodes.
type exchange struct{ fake *Fake }

func (x exchange) GetBlock(ctx context.Context, c cid.Cid) (blocks.Block, error) {
	for {
		b, changed := x.fake.world.find(x.fake, c)
		if b != nil {
			return b, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

func (x exchange) GetBlocks(ctx context.Context, cs []cid.Cid) (<-chan blocks.Block, error) {
	out := make(chan blocks.Block)
	go func() { // this goroutine ends when all blocks are delivered, or when ctx ends
		defer close(out)
		for _, c := range cs {
			b, err := x.GetBlock(ctx, c)
			if err != nil {
				return
			}
			select {
			case out <- b:
			case <-ctx.Done():
				return
			}
		}
	}()
	return out, nil
}

func (x exchange) NotifyNewBlocks(context.Context, ...blocks.Block) error { return nil }
func (x exchange) Close() error                                           { return nil }

// Identity implements ipfsclient.Swarm.
func (f *Fake) Identity(ctx context.Context) (id pinset.NodeID, err error) {
	err = f.do(ctx, Call{Op: OpIdentity}, func() error {
		id = pinset.NodeID{Peer: f.id, Addresses: []string{f.Address()}, Agent: "fake/1"}
		return nil
	})
	return id, err
}

// Sign implements ipfsclient.Swarm. The signature does not match the node's peer ID if
// the test has set Config.ID.
func (f *Fake) Sign(ctx context.Context, data []byte) (sig []byte, err error) {
	err = f.do(ctx, Call{Op: OpSign}, func() error {
		sig, err = testKey(f.cfg.number).Sign(append([]byte("libp2p-key signed message:"), data...))
		return err
	})
	return sig, err
}

// Connect implements ipfsclient.Swarm.
func (f *Fake) Connect(ctx context.Context, addrs ...string) error {
	return f.do(ctx, Call{Op: OpConnect}, func() error {
		for _, a := range addrs {
			m, err := multiaddr.NewMultiaddr(a)
			if err != nil {
				return pinset.Invalid("address %q: %v", a, err)
			}
			info, err := peer.AddrInfoFromP2pAddr(m)
			if err != nil {
				return pinset.Invalid("address %q: %v", a, err)
			}
			if f.world.connect(f, info.ID) {
				return nil
			}
		}
		return pinset.Errorf(pinset.KindUnavailable, "connect %q (fake): no answer", addrs)
	})
}
