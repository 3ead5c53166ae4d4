package ipfsnode

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"path/filepath"
	"time"

	"github.com/ipfs/boxo/exchange"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	bolt "go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/pinfold/pinfold/internal/dag/blockdir"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/ipfsnode/store"
	"github.com/pinfold/pinfold/internal/storage/packs"
	"github.com/pinfold/pinfold/pinset"
)

// pins is the database of the node. It contains the direct and recursive pins, the root
// of the MFS, and information about damaged blocks. It is safe for concurrent use.
type pins struct {
	db    *bolt.DB
	packs *packs.Store // see listPacks
}

// Buckets of the database.
var (
	pinsBucket     = []byte("pins")   // pins; the keys are CIDs, and the values are the results of pinRecord.encode
	unlistedBucket = []byte("found")  // roots of unlisted data, in the same form as pins
	labelsBucket   = []byte("labels") // see Label; the keys are CIDs
	gapsBucket     = []byte("gaps")   // the gaps that the unlisted data had after the last search; the keys are CIDs
	stateBucket    = []byte("state")  // other data, under the keys mfsKey, uncheckedKey, folderKey, searchKey, staleKey, lackingKey and unpinnedKey
)

const pinsFile = "pins.db"

// openPins opens or creates the database. It returns disk.ErrDamaged if a part cannot be read.
func openPins(dir string) (*pins, error) {
	path := filepath.Join(dir, pinsFile)
	var db *bolt.DB
	err := checkDatabase(path)
	if err == nil {
		db, err = bolt.Open(path, 0o600, &bolt.Options{Timeout: time.Second, FreelistType: bolt.FreelistMapType})
	}
	if errors.Is(err, bolterrors.ErrTimeout) {
		return nil, pinset.Errorf(pinset.KindUnavailable, "another process has locked it").WithHint("stop that process")
	}
	if err != nil {
		return nil, store.DiskError(dir, err)
	}

	db.MaxBatchDelay = time.Millisecond
	p := &pins{db: db}
	err = p.change(func(tx *bolt.Tx) error {
		for _, name := range [][]byte{pinsBucket, unlistedBucket, labelsBucket, gapsBucket, packsBucket, stateBucket} {
			if _, err := tx.CreateBucketIfNotExists(name); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return p, nil
}

// change runs f in a database transaction, and returns when the changes are on disk.
// Concurrent calls share one write to disk.
func (p *pins) change(f func(*bolt.Tx) error) error {
	return store.DiskError(filepath.Dir(p.db.Path()), p.db.Batch(p.guarded(func(tx *bolt.Tx) error {
		if err := f(tx); err != nil {
			return err
		}
		return p.listPacks(tx)
	})))
}

// has reports whether stateBucket has a key.
func (p *pins) has(key []byte) (found bool) {
	_ = p.view(func(tx *bolt.Tx) error { // fails only after Close or damage
		found = tx.Bucket(stateBucket).Get(key) != nil
		return nil
	})
	return found
}

// view runs f in a transaction that only reads.
func (p *pins) view(f func(*bolt.Tx) error) error { return p.db.View(p.guarded(f)) }

// pinRecord is a direct or recursive pin in the database. It is added when all blocks of
// the pin are on disk.
type pinRecord struct {
	cid        cid.Cid
	mode       pinset.Mode
	name       string
	incomplete bool // whether blocks of the pin are missing; garbage collection keeps the remaining blocks
}

func (r pinRecord) nodePin() pinset.NodePin {
	return pinset.NodePin{CID: r.cid, Mode: r.mode, Name: r.name, Incomplete: r.incomplete}
}

const (
	flagDirect = 1 << iota
	flagIncomplete
)

func (r pinRecord) encode() []byte {
	var flags byte
	if r.mode == pinset.Direct {
		flags |= flagDirect
	}
	if r.incomplete {
		flags |= flagIncomplete
	}
	return append([]byte{flags}, r.name...)
}

func decodePin(key, value []byte) (pinRecord, error) {
	c, err := cid.Cast(key)
	if err != nil {
		return pinRecord{}, fmt.Errorf("read pin %.64x: %w", key, err)
	}
	if len(value) == 0 || value[0] > flagDirect|flagIncomplete {
		return pinRecord{}, fmt.Errorf("read pin %s: unknown format %.64x", c, value)
	}
	r := pinRecord{cid: c, name: string(value[1:]), incomplete: value[0]&flagIncomplete != 0}
	if value[0]&flagDirect != 0 {
		r.mode = pinset.Direct
	}
	return r, nil
}

// get returns the pin of a CID. If there is none, or if the pin has lost blocks, the
// error is KindNotFound.
func (p *pins) get(c cid.Cid) (r pinRecord, err error) {
	err = p.view(func(tx *bolt.Tx) error {
		r, err = findPin(tx, c)
		return err
	})
	return r, err
}

// findPin is like readPin, but a pin that has lost blocks counts as not pinned.
func findPin(tx *bolt.Tx, c cid.Cid) (pinRecord, error) {
	r, err := readPin(tx, c)
	if r.incomplete {
		return pinRecord{}, pinset.NotFound("%s is not pinned", c)
	}
	return r, err
}

// readPin returns the pin of a CID. If the IPFS node has lost blocks of the pinned DAG,
// the field incomplete is true.
func readPin(tx *bolt.Tx, c cid.Cid) (pinRecord, error) {
	value := tx.Bucket(pinsBucket).Get(c.Bytes())
	if value == nil {
		return pinRecord{}, pinset.NotFound("%s is not pinned", c)
	}
	return decodePin(c.Bytes(), value)
}

// isRecursive reports whether a CID has a recursive pin.
func (p *pins) isRecursive(c cid.Cid) (bool, error) {
	old, err := p.get(c)
	if pinset.KindOf(err) == pinset.KindNotFound {
		return false, nil
	}
	return err == nil && old.mode == pinset.Recursive, err
}

func (p *pins) put(records ...pinRecord) error {
	return p.change(func(tx *bolt.Tx) error {
		for _, r := range records {
			if err := checkMode(tx, r.cid, r.mode); err != nil {
				return err
			}
			if err := tx.Bucket(pinsBucket).Put(r.cid.Bytes(), r.encode()); err != nil {
				return err
			}
		}
		return nil
	})
}

func (p *pins) markIncomplete(c cid.Cid) error {
	return p.change(func(tx *bolt.Tx) error {
		r, err := findPin(tx, c)
		if pinset.KindOf(err) == pinset.KindNotFound {
			return nil // the pin was removed in the meantime
		}
		if err != nil {
			return err
		}
		r.incomplete = true
		return tx.Bucket(pinsBucket).Put(c.Bytes(), r.encode())
	})
}

func (p *pins) remove(c cid.Cid, mode pinset.Mode) error {
	return p.change(func(tx *bolt.Tx) error {
		if err := checkMode(tx, c, mode); err != nil {
			return err
		}
		return errors.Join(noteUnpin(tx), tx.Bucket(pinsBucket).Delete(c.Bytes()), tx.Bucket(labelsBucket).Delete(c.Bytes()))
	})
}

// checkMode returns KindConflict if the mode is Direct and the CID has a recursive pin.
func checkMode(tx *bolt.Tx, c cid.Cid, mode pinset.Mode) error {
	old, err := findPin(tx, c)
	if pinset.KindOf(err) == pinset.KindNotFound {
		return nil
	}
	if err == nil && mode == pinset.Direct && old.mode == pinset.Recursive {
		return pinset.Errorf(pinset.KindConflict, "%s is already pinned recursively", c)
	}
	return err
}

// all yields the direct and recursive pins, including those that have lost blocks. The
// database is not locked between two pins, so the caller can take any time for each of
// them.
func (p *pins) all(ctx context.Context) iter.Seq2[pinRecord, error] { return p.allIn(ctx, pinsBucket) }

func (p *pins) allIn(ctx context.Context, bucket []byte) iter.Seq2[pinRecord, error] {
	return func(yield func(pinRecord, error) bool) {
		for next := []byte{0}; next != nil; {
			var page []pinRecord
			var err error
			if page, next, err = p.page(bucket, next); err == nil {
				err = ctx.Err()
			}
			if err != nil {
				yield(pinRecord{}, fmt.Errorf("list pins: %w", err))
				return
			}

			for _, r := range page {
				if !yield(r, nil) {
					return
				}
			}
		}
	}
}

// page returns up to 100 pins, and the key at which the next page begins. This key is nil
// if there are no more pins.
func (p *pins) page(bucket, first []byte) (page []pinRecord, next []byte, err error) {
	err = p.view(func(tx *bolt.Tx) error {
		cursor := tx.Bucket(bucket).Cursor()
		key, value := cursor.Seek(first)
		for ; key != nil && len(page) < 100; key, value = cursor.Next() {
			r, err := decodePin(key, value)
			if err != nil {
				return err
			}
			page = append(page, r)
		}
		next = bytes.Clone(key)
		return nil
	})
	return page, next, err
}

func checkPinName(name string) error {
	const limit = 255 // maximum length in bytes, which is the same as in Kubo
	if len(name) > limit {
		return pinset.Invalid("pin name is %d bytes long: use at most %d", len(name), limit)
	}
	return nil
}

// Pin fetches the missing blocks of a DAG and pins it. If Pin is cancelled, the fetched
// blocks stay on disk, so that a later call can continue.
func (n *Node) Pin(ctx context.Context, c cid.Cid, opts pinset.PinOptions) (err error) {
	if err := checkPinName(opts.Name); err != nil {
		return err
	}
	if err := n.pins.view(func(tx *bolt.Tx) error { return checkMode(tx, c, opts.Mode) }); err != nil {
		return err
	}
	defer n.noteGarbage(&err)

	if n.pinBeside(ctx, c, opts) {
		return nil
	}
	session := n.store.NewSession()
	defer session.End()

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	f := dagFetch{node: n, mode: opts.Mode, meter: dagwalk.NewMeter(c, opts, pinset.Progress{}), session: session, exchange: n.swarm.fetcher.NewSession(ctx)}
	if old, err := n.pinOf(ctx, c); err == nil {
		f.readAll = old.Incomplete
		session.IsRepair = old.Incomplete
	}

	err = dagwalk.Walk(ctx, c, maxParallelFetches, session.Protect, f.visit)
	if err == nil {
		err = ctx.Err() // Walk can succeed although the context has ended
	}
	if err == nil && opts.Fetched != nil {
		opts.Fetched()
	}
	if err = cmp.Or(err, session.Flush()); err != nil {
		return fmt.Errorf("pin %s: %w", c, err)
	}
	return n.storePin(session, pinRecord{cid: c, mode: opts.Mode, name: opts.Name})
}

func (n *Node) storePin(session *store.Session, records ...pinRecord) error {
	session.Pinned()
	n.folder.mu.RLock()
	defer n.folder.mu.RUnlock()
	if err := n.pins.put(records...); err != nil {
		return err
	}

	if session.IsRepair {
		n.isPruned.Store(false)
	}
	for _, r := range records {
		n.listLine(n.pins.lineOf(r))
		if b := n.blockage.Load(); b != nil && b.pin == r.cid {
			n.garbage.Add(1) // garbage collection has waited for this repair
		}
		if n.announcer != nil {
			n.announcer.announceSoon(r)
		}
	}
	return nil
}

type dagFetch struct {
	node     *Node
	mode     pinset.Mode
	meter    *dagwalk.Meter
	session  *store.Session
	exchange exchange.Fetcher
	readAll  bool // the pin has lost blocks, so a block on disk counts only if it can be read
}

// visit returns the links in a block. It fetches a missing block.
func (f *dagFetch) visit(ctx context.Context, l pinset.Link) ([]pinset.Link, error) {
	if f.readAll && f.node.store.IsLeaf(l.CID) {
		_, _ = f.node.store.Get(ctx, l.CID) // after an error, localLinks reports the block as missing
	}
	links, size, err := f.node.localLinks(ctx, l.CID)
	fetched := uint64(0)
	if ipld.IsNotFound(err) {
		links, size, err = f.fetch(ctx, l.CID)
		fetched = size
	}
	if err == nil {
		err = f.meter.Announce(l.CID, size, links)
	}
	if err != nil {
		return nil, err
	}

	f.meter.Receive(fetched)
	f.meter.Count(size, fetched)
	if f.mode == pinset.Direct {
		return nil, nil
	}
	return links, nil
}

func (f *dagFetch) fetch(ctx context.Context, c cid.Cid) ([]pinset.Link, uint64, error) {
	if err := checkHash(c); err != nil {
		return nil, 0, err
	}
	b, err := f.exchange.GetBlock(ctx, c)
	if err != nil {
		return nil, 0, err
	}

	size := uint64(len(b.RawData()))
	if err := f.meter.Reserve(size); err != nil {
		return nil, 0, err
	}
	if err := f.session.Put(ctx, b); err != nil {
		return nil, 0, err
	}

	links, err := dagwalk.Links(c, b.RawData())
	return links, size, err
}

func (n *Node) Unpin(ctx context.Context, c cid.Cid, mode pinset.Mode) error {
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("unpin %s: %w", c, err)
	}
	n.folder.mu.RLock()
	defer n.folder.mu.RUnlock()

	if _, err := n.pinOf(ctx, c); err == nil {
		n.listLine(blockdir.Line{CID: c, Removed: true}) // first, so that a crash does not turn the pin into unlisted data
	}
	err := n.pins.remove(c, mode)
	if err != nil || n.pins.isUnlisted(c) { // the list must still have the CID
		n.folder.outdated.Store(true)
	}

	n.garbage.Add(1)
	return err
}

// PinOf implements ipfsclient.Pinner. It confirms no pin while the store does not know which blocks it has.
func (n *Node) PinOf(ctx context.Context, c cid.Cid) (pinset.NodePin, error) {
	if err := n.checkPacks(); err != nil {
		return pinset.NodePin{}, err
	}
	return n.pinOf(ctx, c)
}

func (n *Node) pinOf(ctx context.Context, c cid.Cid) (pin pinset.NodePin, err error) {
	if err := ctx.Err(); err != nil {
		return pinset.NodePin{}, fmt.Errorf("read pin %s: %w", c, err)
	}
	err = n.pins.view(func(tx *bolt.Tx) error {
		r, err := readPin(tx, c)
		pin = r.nodePin()
		return err
	})
	return pin, err
}

func (n *Node) Pins(ctx context.Context) iter.Seq2[pinset.NodePin, error] {
	return func(yield func(pinset.NodePin, error) bool) {
		for r, err := range n.pins.all(ctx) {
			if r.incomplete {
				continue
			}
			if !yield(r.nodePin(), err) || err != nil {
				return
			}
		}
	}
}

// HasOwner implements ipfsclient.Pinner. Only pinfold pins on the embedded node.
func (*Node) HasOwner() bool { return false }
