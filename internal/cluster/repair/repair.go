// Package repair makes sure that a copy counts only while the IPFS node can read all of it.
//
// A Node wraps the IPFS node. Once it has found that a block of a copy is missing or damaged,
// it reports the pin as incomplete, also after a restart. The tracker then stops counting the
// copy, and pins it again, which replaces the lost blocks. The pin itself stays on the node all
// the time, so the intact blocks are safe, and a pin of the node's owner does not change.
//
// A Node also notices when the whole disk is away, and reads copies before this peer confirms them.
//
// The program has one monthly check of blocks, and it is here. It reads the copies, the one that it
// read longest ago first. On the embedded node, it then reads all other blocks, such as those of the
// MFS, the trash and unlisted data. It uses the disk for 5 % of the time, and goes on after a restart.
package repair

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	"github.com/ipfs/go-datastore/query"
	"github.com/multiformats/go-multihash"
	"golang.org/x/sync/singleflight"
	"golang.org/x/time/rate"

	"github.com/pinfold/pinfold/internal/dag/wrapper"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/work/stall"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

const (
	storePrefix  = "/damaged"
	blockTimeout = 30 * time.Second // how long a repair waits for one block, before it continues with the others
	parallel     = 8                // number of blocks that are read at the same time
	repairedTime = 24 * time.Hour   // how long the health check mentions a repair
)

// Config contains the components that a Node uses.
type Config struct {
	Node    ipfsclient.Node
	Tracker Tracker
	Store   ds.Datastore
	Log     *slog.Logger

	// Remote tells that the data is on other machines, which check it themselves.
	Remote bool

	// TrustsBlocks tells that the node follows the links in a block without checking its hash, as
	// Kubo does. It takes an emptied folder block for an empty folder.
	TrustsBlocks bool
	// SampleOften has a copy sampled with each check of the disk. It is for a node
	// that cannot read past the cache of the operating system.
	SampleOften bool
	// FindsLosses tells that the node calls a pin incomplete only if it has lost blocks.
	FindsLosses bool

	// Pins yields the pins of the cluster with a higher key than the given one.
	Pins func(ctx context.Context, after string) iter.Seq2[pinset.Pin, error]
	// Block returns a block of the copy of root from any member, or computes it from parity.
	Block func(ctx context.Context, root, c cid.Cid) ([]byte, error)
	// DropDamaged deletes the damaged blocks of the node. It is nil if the node does that itself.
	DropDamaged func(ctx context.Context) error
	// DropReference makes the node forget a block that it reads from a file of its owner, if that
	// file is gone. It can be nil.
	DropReference func(ctx context.Context, c cid.Cid) error
	// CheckDisk returns pinset.ErrDiskAway if the node's disk is away. It is nil if the node
	// cannot tell.
	CheckDisk func() error
	// BlocksOutside yields the blocks of the node that are in none of the chosen pins, always in the
	// same order. The node must deal with damage itself when it reads such a block. It can be nil.
	BlocksOutside func(ctx context.Context, chosen func(context.Context, cid.Cid) bool) iter.Seq2[cid.Cid, error]
}

// Tracker keeps this peer's copies; see package tracker. New does not call it.
type Tracker interface {
	// Local returns the status of this peer's copy of a CID.
	Local(ctx context.Context, c cid.Cid) (pinset.Local, error)
	// CIDs yields at least the CIDs of which this peer holds a copy.
	CIDs(ctx context.Context) iter.Seq2[cid.Cid, error]
	// Recover makes the tracker look at the node's pin of a CID, and RecoverAll at all pins.
	Recover(ctx context.Context, c cid.Cid) error
	RecoverAll(ctx context.Context) error
}

// Node is an IPFS node that knows which of its pins have lost blocks. It is safe for
// concurrent use.
type Node struct {
	ipfsclient.Node
	cfg       Config
	tasks     *wait.Tasks
	incidents *incidentLog
	suspects  chan cid.Cid  // copies that have perhaps lost a block
	wanted    chan cid.Cid  // copies that a member wants to have confirmed
	checkNow  chan struct{} // wakes the background check
	searchNow chan struct{} // wakes markSharers
	gcFailed  rate.Sometimes
	obstacle  atomic.Pointer[irreplaceable] // what dropAll has found, or nil
	reading   stall.Watch                   // the running checks and repairs
	diskCall  singleflight.Group            // the running call of CheckDisk

	epoch      atomic.Uint64 // a random number that changes with each start and each call of nextGeneration
	generation atomic.Uint64 // a random number that changes with each call of nextGeneration, and outlasts a restart

	mu       sync.Mutex
	damaged  map[string]time.Time // maps the key of each damaged copy to the time at which it was found
	queued   map[cid.Cid]bool     // the CIDs in suspects and wanted
	failed   map[string]bool      // multihashes of the blocks that ReadFailed has got since the last repair
	lost     map[cid.Cid]bool     // the blocks that wait for markSharers
	probes   []cid.Cid            // pinned blocks that show whether the disk is there
	away     error                // the result of DiskError
	repaired time.Time            // time of the latest repair
	dropping *drop                // the running call of DropDamaged, or nil
}

// New returns a Node. Call Run to check copies in the background.
func New(ctx context.Context, cfg Config) (*Node, error) {
	n := &Node{
		Node: cfg.Node, cfg: cfg, tasks: wait.NewTasks(), suspects: make(chan cid.Cid, maxSuspects),
		damaged: map[string]time.Time{}, queued: map[cid.Cid]bool{}, failed: map[string]bool{},
		wanted: make(chan cid.Cid, maxSuspects), checkNow: make(chan struct{}, 1), gcFailed: rate.Sometimes{Interval: freshTime},
		lost: map[cid.Cid]bool{}, searchNow: make(chan struct{}, 1),
	}
	if cfg.CheckDisk != nil { // before the first report counts a copy
		if err := n.askNode(ctx); errors.Is(err, pinset.ErrDiskAway) {
			n.away = err
		}
	}
	generation, _ := n.storedGeneration().Load(ctx) // after an error, the copies are read once more
	n.generation.Store(generation)

	n.epoch.Store(rand.Uint64())
	for e, err := range ds.QueryIter(ctx, cfg.Store, query.Query{Prefix: storePrefix}) {
		if err != nil {
			return nil, fmt.Errorf("read the list of damaged copies: %w", err)
		}
		n.damaged[e.Key] = time.Now()
		if block, err := cid.Cast(e.Value); err == nil { // the search can have been interrupted
			n.SearchFor(block)
		}
	}

	var err error
	if n.incidents, err = openIncidents(ctx, cfg.Store); err != nil {
		return nil, err
	}
	return n, nil
}

// keyOf returns the same key for both versions of a CID.
func keyOf(c cid.Cid) string { return storePrefix + "/" + pinset.V1(c).String() }

// blockKeyOf returns the key for a copy of only the root block, which the node can pin under its raw
// CID. Damage to such a copy is damage to every DAG with that root, but not the other way round.
func blockKeyOf(c cid.Cid) string { return keyOf(pinset.BlockCID(c)) }

// itemOf returns the item that the pin of a CID holds: that of a wrapper, or else the CID itself.
func (n *Node) itemOf(ctx context.Context, pinned cid.Cid) cid.Cid {
	w, _ := wrapper.Read(ctx, n.Node, pinned)
	return w.Item
}

// inlineData returns the data of a block that no node needs to store.
func inlineData(c cid.Cid) ([]byte, bool) {
	if h, err := multihash.Decode(c.Hash()); err == nil && h.Code == multihash.IDENTITY {
		return h.Digest, true
	}
	empty, err := c.Prefix().Sum(nil)
	return nil, err == nil && empty.Equals(c)
}

func (n *Node) isDamaged(c cid.Cid) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.damaged) > 0 && (!n.damaged[keyOf(c)].IsZero() || !n.damaged[blockKeyOf(c)].IsZero())
}

func (n *Node) hasDamage() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.damaged) > 0
}

// mark records that a copy is damaged, and tells the tracker.
func (n *Node) mark(ctx context.Context, root, block cid.Cid) {
	key := keyOf(root)
	if l, _ := n.held(ctx, root); l.Mode == pinset.Direct {
		key = blockKeyOf(root)
	}

	n.mu.Lock()
	isNew := n.damaged[key].IsZero()
	if isNew {
		n.damaged[key] = time.Now()
	}

	n.mu.Unlock()
	if !isNew {
		return
	}

	n.nextGeneration()
	n.noteDamage(ctx, root)
	n.cfg.Log.Warn("a copy has lost a block, and does not count until it is repaired", "cid", root, "block", block)
	err := errors.Join(n.cfg.Store.Put(ctx, ds.RawKey(key), block.Bytes()), n.cfg.Store.Sync(ctx, ds.RawKey(key)), n.cfg.Tracker.Recover(ctx, root))
	if err != nil {
		n.cfg.Log.Warn("cannot record a damaged copy", "cid", root, "err", err)
	}
}

func (n *Node) unmark(ctx context.Context, c cid.Cid) error {
	if !n.isDamaged(c) {
		return nil
	}
	return errors.Join(n.deleteMark(ctx, keyOf(c)), n.deleteMark(ctx, blockKeyOf(c)))
}

func (n *Node) deleteMark(ctx context.Context, key string) error {
	if err := n.cfg.Store.Delete(ctx, ds.RawKey(key)); err != nil {
		return fmt.Errorf("update the list of damaged copies: %w", err)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.damaged, key)
	return nil
}

// PinOf implements ipfsclient.Pinner. A pin that has lost blocks is incomplete.
func (n *Node) PinOf(ctx context.Context, pinned cid.Cid) (pinset.NodePin, error) {
	pin, err := n.Node.PinOf(ctx, pinned)
	c := n.itemOf(ctx, pinned)
	if err == nil {
		n.offerProbe(c)
	}
	if pin.Incomplete && n.cfg.FindsLosses && n.DiskError() == nil {
		n.noteDamage(ctx, c)
	}
	pin.Incomplete = pin.Incomplete || err == nil && n.isDamaged(c)
	return pin, err
}

// Pins implements ipfsclient.Pinner. It leaves out the pins that have lost blocks.
func (n *Node) Pins(ctx context.Context) iter.Seq2[pinset.NodePin, error] {
	return func(yield func(pinset.NodePin, error) bool) {
		for pin, err := range n.Node.Pins(ctx) {
			if err == nil {
				item := n.itemOf(ctx, pin.CID)
				if n.isDamaged(item) {
					continue
				}
				n.offerProbe(item)
			}
			if !yield(pin, err) {
				return
			}
		}
	}
}

// Pin implements ipfsclient.Pinner. If the copy is damaged, Pin replaces the lost blocks, and leaves
// an existing pin as it is.
func (n *Node) Pin(ctx context.Context, pinned cid.Cid, opts pinset.PinOptions) error {
	c, itemOpts := pinned, opts
	if w, ok := wrapper.Read(ctx, n.Node, pinned); ok {
		c, itemOpts.Mode = w.Item, w.Mode
	}

	opts.Base = n.intactBase(ctx, c, opts.Base)
	if !n.isDamaged(c) {
		if err := n.Node.Pin(ctx, pinned, opts); err != nil {
			return err
		}
		n.offerProbe(c)
		n.markIfTruncated(ctx, c, itemOpts.Mode)
		if !n.isDamaged(c) {
			n.noteWhole(ctx, c)
			return nil
		}
	}

	if err := n.checkDisk(ctx); err != nil { // Kubo would take all blocks for damaged, and delete them if it can
		return err
	}
	if err := n.repair(ctx, c, itemOpts); err != nil {
		return fmt.Errorf("repair %s: %w", c, err)
	}

	pin, err := n.Node.PinOf(ctx, pinned)
	isEnough := pin.Mode == opts.Mode || pin.Mode == pinset.Recursive
	switch {
	case err == nil && isEnough && !pin.Incomplete: // Kubo would drop the pin for a moment
		err = n.Sync(ctx)
	case err == nil || pinset.KindOf(err) == pinset.KindNotFound:
		err = n.Node.Pin(ctx, pinned, opts)
	}
	if err == nil {
		err = n.unmark(ctx, c)
	}
	if err != nil {
		return err
	}

	n.noteWhole(ctx, c)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.repaired = time.Now()
	clear(n.failed)
	return nil
}

// PinGroup implements ipfsclient.Grouper. It leaves damaged copies to Pin.
func (n *Node) PinGroup(ctx context.Context, data []blocks.Block, pins []pinset.NodePin) error {
	for _, p := range pins {
		if c := n.itemOf(ctx, p.CID); n.isDamaged(c) {
			return fmt.Errorf("pin %s: %w", c, pinset.ErrDamaged)
		}
	}
	if err := n.Node.PinGroup(ctx, data, pins); err != nil {
		return err
	}

	for _, p := range pins {
		c := n.itemOf(ctx, p.CID)
		n.offerProbe(c)
		n.noteWhole(ctx, c)
	}
	return nil
}

// repair replaces as many lost blocks of a DAG as possible. It fails if any are left.
func (n *Node) repair(ctx context.Context, root cid.Cid, opts pinset.PinOptions) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	network := n.Reader(ctx)
	var mu sync.Mutex
	var done pinset.Progress
	var received uint64
	var failed error
	err := n.walk(ctx, root, opts.Mode, func(ctx context.Context, k cid.Cid, data []byte, lost error) []byte {
		var err error
		if lost != nil && pinset.KindOf(lost) != pinset.KindNotFound {
			err = n.dropDamaged(ctx, root, k)
		}
		if lost != nil && err == nil {
			limited, cancel := context.WithTimeout(ctx, blockTimeout)
			defer cancel()
			if _, err = network.Get(limited, k); err == nil {
				data, err = n.read(ctx, k)
			}
		}

		mu.Lock()
		defer mu.Unlock()
		if err != nil {
			failed = notReplaced(k, err)
			return nil
		}
		if lost != nil && opts.Received != nil {
			received += uint64(len(data))
			opts.Received(received)
		}

		done.Blocks++
		done.Bytes += uint64(len(data))
		if opts.Progress != nil {
			opts.Progress(done)
		}
		return data
	})
	return errors.Join(err, failed)
}

// notReplaced returns the error of a repair that has left a block lost. It is pinset.ErrMissing if
// nobody has sent the block. It does not wrap the cause, because one block says nothing about whether
// the node works.
func notReplaced(k cid.Cid, cause error) error {
	if errors.Is(cause, context.DeadlineExceeded) || pinset.KindOf(cause) == pinset.KindNotFound {
		return fmt.Errorf("%w: block %s is lost, and nobody has sent it again", pinset.ErrMissing, k)
	}
	return fmt.Errorf("block %s is lost, and could not be fetched again: %v", k, cause)
}

// Unpin implements ipfsclient.Pinner.
func (n *Node) Unpin(ctx context.Context, pinned cid.Cid, mode pinset.Mode) error {
	c := n.itemOf(ctx, pinned)
	if err := n.Node.Unpin(ctx, pinned, mode); err != nil {
		return err
	}
	if _, isHeld := n.held(ctx, c); isHeld && c == pinned && n.HasOwner() { // a wrapper has taken this pin's place
		return nil
	}

	_ = n.cfg.Store.Delete(ctx, readKey(c)) // a record that stays does no harm
	return n.unmark(ctx, c)
}

// Health reports damaged copies, recent repairs, and checks and repairs that have stopped.
func (n *Node) Health() []health.Finding {
	return slices.Concat(n.damageHealth(), n.obstacleHealth(), n.reading.Findings())
}

func (n *Node) damageHealth() []health.Finding {
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(n.damaged) == 0 && time.Since(n.repaired) < repairedTime {
		return []health.Finding{kindRepairedCopies.Found(nil).From(n.repaired)}
	}
	if len(n.damaged) == 0 {
		return nil
	}

	since := time.Now()
	for _, found := range n.damaged {
		if found.Before(since) {
			since = found
		}
	}

	return []health.Finding{kindDamagedCopies.Found(health.Args{"number": len(n.damaged)}).Counting(len(n.damaged)).From(since)}
}
