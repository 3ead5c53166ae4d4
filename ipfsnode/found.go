package ipfsnode

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	bolt "go.etcd.io/bbolt"

	"github.com/pinfold/pinfold/internal/blockdir"
	"github.com/pinfold/pinfold/ipfsnode/store"
	"github.com/pinfold/pinfold/pinset"
)

// Found data was in the block folder when the node started, but the database had no pin of it.
// It is not pinned, because it can be incomplete. But garbage collection keeps it until somebody
// pins it, or calls DeleteFound.

// searchKey is a key in stateBucket. It exists while the node still has to find the blocks that
// no pin lists. Until then, it does not know what is garbage.
var searchKey = []byte("search")

func (p *pins) orderSearch() error {
	return p.change(func(tx *bolt.Tx) error { return tx.Bucket(stateBucket).Put(searchKey, []byte{1}) })
}

func (p *pins) mustSearch() (must bool, err error) {
	err = p.db.View(func(tx *bolt.Tx) error {
		must = tx.Bucket(stateBucket).Get(searchKey) != nil
		return nil
	})
	return must, err
}

// isRecorded reports whether the database has a CID as a pin or as found data.
func isRecorded(tx *bolt.Tx, c cid.Cid) bool {
	return tx.Bucket(pinsBucket).Get(c.Bytes()) != nil || tx.Bucket(foundBucket).Get(c.Bytes()) != nil
}

func (p *pins) addFound(found map[cid.Cid]pinRecord) error {
	sorted := slices.SortedFunc(maps.Keys(found), compareKeys) // bbolt is very slow with many keys in random order
	return p.change(func(tx *bolt.Tx) error {
		for _, c := range sorted {
			if err := tx.Bucket(foundBucket).Put(c.Bytes(), found[c].encode()); err != nil {
				return err
			}
		}
		return nil
	})
}

func compareKeys(a, b cid.Cid) int { return slices.Compare(a.Bytes(), b.Bytes()) }

// replaceFound deletes the record of the found data that a new pin keeps, in either CID version.
func replaceFound(tx *bolt.Tx, pin pinRecord) (replaced []cid.Cid, err error) {
	bucket := tx.Bucket(foundBucket)
	versions := []cid.Cid{pinset.V1(pin.cid)}
	if v0, err := cid.Cast(pin.cid.Hash()); err == nil && pin.cid.Type() == cid.DagProtobuf {
		versions = append(versions, v0)
	}
	for _, c := range versions {
		found, err := decodePin(c.Bytes(), bucket.Get(c.Bytes()))
		if err != nil || pin.mode == pinset.Direct && found.mode == pinset.Recursive {
			continue
		}
		if err := bucket.Delete(c.Bytes()); err != nil {
			return nil, err
		}
		replaced = append(replaced, c)
	}
	return replaced, nil
}

// Found yields the roots of the found data, with the names that their pins had, if these are
// known. While the node is still searching, it can find more.
func (n *Node) Found(ctx context.Context) iter.Seq2[pinset.NodePin, error] {
	return func(yield func(pinset.NodePin, error) bool) {
		for r, err := range n.pins.allIn(ctx, foundBucket) {
			if !yield(r.nodePin(), err) {
				return
			}
		}
	}
}

// DeleteFound lets garbage collection delete found data. Call it only at the request of the
// person at this computer. It ignores other CIDs.
func (n *Node) DeleteFound(ctx context.Context, roots []cid.Cid) error {
	if err := n.searchUnlisted(ctx); err != nil { // a later search would find the blocks again
		return err
	}
	err := n.pins.change(func(tx *bolt.Tx) error {
		for _, c := range roots {
			if err := tx.Bucket(foundBucket).Delete(c.Bytes()); err != nil {
				return err
			}
		}
		return nil
	})
	n.garbage.Add(1)
	n.folder.outdated.Store(true)
	return err
}

// searchUnlisted records the blocks that no pin lists as found data, if that was ordered.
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
	unlisted, err := n.store.Unneeded(ctx, func(ctx context.Context) (*store.BlockSet, error) { return n.listedBlocks(ctx, true) })
	if err != nil {
		return fmt.Errorf("look for data that no pin lists: %w", err)
	}
	roots, err := n.rootsOf(ctx, unlisted)
	if err != nil {
		return err
	}
	if err := n.pins.addFound(roots); err != nil {
		return err
	}
	n.folder.outdated.Store(true)
	if err := n.CheckMark(); err != nil { // a disk that is away seems to have no blocks
		return err
	}
	return n.pins.change(func(tx *bolt.Tx) error { return tx.Bucket(stateBucket).Delete(searchKey) })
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
