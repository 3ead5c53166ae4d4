package ipfsnode

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"path/filepath"
	"slices"
	"sync"

	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	bolt "go.etcd.io/bbolt"

	"github.com/pinfold/pinfold/internal/dag/batch"
	"github.com/pinfold/pinfold/internal/dag/blockdir"
	"github.com/pinfold/pinfold/internal/ipfsnode/store"
	"github.com/pinfold/pinfold/pinset"
)

// Unlisted data was in the block folder when the node started, but the database had no pin of it.
// It is not pinned, because it can be incomplete. But garbage collection keeps it until somebody
// calls ForgetUnlisted.

// searchKey is a key in stateBucket. It exists while the node still has to find the blocks that
// no pin lists. Until then, it does not know what is garbage.
var searchKey = []byte("search")

func (p *pins) orderSearch() error {
	return p.change(func(tx *bolt.Tx) error { return tx.Bucket(stateBucket).Put(searchKey, []byte{1}) })
}

func (p *pins) mustSearch() (must bool, err error) {
	err = p.view(func(tx *bolt.Tx) error {
		must = tx.Bucket(stateBucket).Get(searchKey) != nil
		return nil
	})
	return must, err
}

// isRecorded reports whether the database has a CID as a pin or as unlisted data.
func isRecorded(tx *bolt.Tx, c cid.Cid) bool {
	return tx.Bucket(pinsBucket).Get(c.Bytes()) != nil || tx.Bucket(unlistedBucket).Get(c.Bytes()) != nil
}

func (p *pins) addUnlisted(found map[cid.Cid]pinRecord) error {
	sorted := slices.SortedFunc(maps.Keys(found), compareKeys) // bbolt v1.5.1 is very slow with many keys in random order
	return p.change(func(tx *bolt.Tx) error {
		for _, c := range sorted {
			if err := tx.Bucket(unlistedBucket).Put(c.Bytes(), found[c].encode()); err != nil {
				return err
			}
		}
		return nil
	})
}

func compareKeys(a, b cid.Cid) int { return slices.Compare(a.Bytes(), b.Bytes()) }

func (p *pins) isUnlisted(c cid.Cid) (found bool) {
	_ = p.view(func(tx *bolt.Tx) error { // fails only after Close or damage
		found = tx.Bucket(unlistedBucket).Get(c.Bytes()) != nil
		return nil
	})
	return found
}

// disownPins turns all pins into unlisted data, because another peer has made them.
func (p *pins) disownPins() error {
	return p.change(func(tx *bolt.Tx) error {
		err := tx.Bucket(pinsBucket).ForEach(func(key, value []byte) error {
			r, err := decodePin(key, value)
			if err != nil {
				return err
			}
			return tx.Bucket(unlistedBucket).Put(r.cid.Bytes(), pinRecord{mode: r.mode, name: r.line(tx).Name}.encode())
		})

		for _, name := range [][]byte{pinsBucket, labelsBucket} {
			if err == nil {
				err = tx.DeleteBucket(name)
			}
			if err == nil {
				_, err = tx.CreateBucket(name)
			}
		}
		return err
	})
}

// Unlisted yields the roots of the unlisted data, with the names that their pins had, if these are
// known. While the node is still searching, it can find more.
func (n *Node) Unlisted(ctx context.Context) iter.Seq2[pinset.NodePin, error] {
	return func(yield func(pinset.NodePin, error) bool) {
		for r, err := range n.pins.allIn(ctx, unlistedBucket) {
			if !yield(r.nodePin(), err) {
				return
			}
		}
		for c, path := range n.unlistedPacks() {
			if !yield(pinset.NodePin{CID: c, Name: filepath.Base(path), Incomplete: true}, nil) {
				return
			}
		}
	}
}

// ForgetUnlisted ends the protection of unlisted data, and ignores other CIDs. Call it only if a copy
// of the cluster keeps the data from now on, or at the request of the person at this computer.
func (n *Node) ForgetUnlisted(ctx context.Context, roots []cid.Cid) error {
	if err := n.searchUnlisted(ctx); err != nil { // a later search would find the blocks again
		return err
	}
	for c, path := range n.unlistedPacks() {
		if slices.Contains(roots, c) {
			n.store.Packs().GiveUp(path)
		}
	}
	return n.forget(roots)
}

func (n *Node) forget(roots []cid.Cid) error {
	err := n.pins.change(func(tx *bolt.Tx) error {
		for _, c := range roots {
			if err := tx.Bucket(unlistedBucket).Delete(c.Bytes()); err != nil {
				return err
			}
		}
		return nil
	})

	n.garbage.Add(1)
	n.folder.outdated.Store(true)
	_ = n.renewList() // Run tries again
	return err
}

// pruneUnlisted forgets the nameless roots that do not exist, or lie inside a complete pin. A search takes the
// blocks below a gap for roots, and the pin's repair takes them back.
func (n *Node) pruneUnlisted(ctx context.Context) (err error) {
	if n.checkPacks() != nil || n.isPruned.Swap(true) {
		return nil
	}
	defer func() {
		if err != nil {
			n.isPruned.Store(false)
		}
	}()

	inPins := sync.OnceValue(func() *store.BlockSet { return n.blocksOfCompletePins(ctx) })
	var needless []cid.Cid
	for r, err := range n.pins.allIn(ctx, unlistedBucket) {
		if err != nil {
			return err
		}
		if _, err := n.pinOf(ctx, r.cid); r.name != "" || err == nil { // the tracker decides about a pin
			continue
		}
		if n.store.IsGone(r.cid) || !inPins().Add(r.cid) {
			needless = append(needless, r.cid)
		}
	}

	if len(needless) == 0 {
		return nil
	}
	if err := n.CheckOwnerFile(); err != nil { // a disk that is away seems to have no blocks
		return err
	}
	return n.forget(needless)
}

// blocksOfCompletePins returns none if it cannot read them all.
func (n *Node) blocksOfCompletePins(ctx context.Context) *store.BlockSet {
	blocks := store.NewBlockSet()
	for r, err := range n.pins.all(ctx) {
		if err == nil && !r.incomplete {
			_, err = n.markPin(ctx, blocks, r)
		}
		if err != nil {
			return store.NewBlockSet()
		}
	}
	return blocks
}

// searchUnlisted records the blocks that no pin lists as unlisted data, if that was ordered.
func (n *Node) searchUnlisted(ctx context.Context) error {
	select {
	case n.searching <- struct{}{}:
		defer func() { <-n.searching }()
	case <-ctx.Done():
		return ctx.Err()
	}

	if must, err := n.pins.mustSearch(); err != nil || !must {
		return err
	}
	unlisted, err := n.store.Unneeded(ctx, func(ctx context.Context) (*store.BlockSet, error) {
		listed, _, err := n.listedBlocks(ctx, true, nil)
		return listed, err
	})
	if err != nil {
		return fmt.Errorf("look for data that no pin lists: %w", err)
	}

	roots, err := n.rootsOf(ctx, slices.DeleteFunc(unlisted, n.store.NeverPinned))
	if err != nil {
		return err
	}
	if err := n.pins.addUnlisted(roots); err != nil {
		return err
	}

	n.folder.outdated.Store(true)
	gaps, _ := n.gapsInUnlisted(ctx)           // a gap that is not recorded only leads to another search
	if err := n.CheckOwnerFile(); err != nil { // a disk that is away seems to have no blocks
		return err
	}
	return n.pins.endSearch(gaps)
}

// rootsOf returns roots whose DAGs together contain all the given blocks.
func (n *Node) rootsOf(ctx context.Context, blocks []cid.Cid) (map[cid.Cid]pinRecord, error) {
	roots := map[cid.Cid]pinRecord{}
	linked, followed := store.NewBlockSet(), store.NewBlockSet() // a walk does not follow the links in a block that is linked as raw
	hasLinks := map[cid.Cid]bool{}
	for _, c := range blocks {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		var links []*ipld.Link
		if b, err := n.store.Get(ctx, c); err == nil { // a block that cannot be read stays as it is
			if batch.IsList(b.RawData()) {
				continue
			}
			c, links = blockdir.Identify(c.Hash(), b.RawData())
		}

		hasLinks[c] = len(links) > 0
		for _, l := range links {
			linked.Add(l.Cid)
			if l.Cid.Type() != cid.Raw {
				followed.Add(l.Cid)
			}
		}
	}

	for c, isInner := range hasLinks {
		if !linked.Has(c.Hash()) || isInner && !followed.Has(c.Hash()) {
			roots[c] = pinRecord{cid: c}
		}
	}
	return roots, nil
}
