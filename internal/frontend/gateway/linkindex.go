package gateway

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"iter"
	"slices"
	"strconv"
	"strings"

	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	"github.com/ipfs/go-datastore/query"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/work/cache"
)

// The keys of a linkIndex begin with these prefixes, and go on with a blockID.
const (
	rootPrefix     = "/links/root/" // the value is the CID
	parentPrefix   = "/links/up/"   // the ID of a parent follows
	childrenPrefix = "/links/down/" // the value lists the IDs of the children
	completePrefix = "/links/done/" // the index has all links below the block
)

const recentParents = 4096 // size of linkIndex.recent

// blockID is a short name for a block in a DAG: "HASH/CODEC". It has the codec, because a DAG
// that links to a block as raw does not contain what is below that block.
type blockID string

func idOf(k cid.Cid) blockID { return blockID(shortHash(k) + "/" + strconv.FormatUint(k.Type(), 36)) }

func shortHash(k cid.Cid) string {
	sum := sha256.Sum256(k.Hash())
	return base64.RawURLEncoding.EncodeToString(sum[:15])
}

func (id blockID) key(prefix string) ds.Key { return ds.RawKey(prefix + string(id)) }

func linkKey(parent, child blockID) ds.Key { return (child + "/" + parent).key(parentPrefix) }

// linkIndex finds the DAGs that contain a block, without reading any. It keeps the parents of each
// block on disk. DAGs share their entries as they share their blocks, so adding or removing a version
// costs only what is its own.
//
// A link follows from its parent's hash, so no entry ever becomes false, and none is synced.
// An interrupted add or remove can be followed by either. Only one of them may run at a time.
type linkIndex struct {
	store ds.Batching

	// read returns the children of a block: those that can have links, and the others.
	read func(context.Context, cid.Cid) (inner, leaves []dagwalk.Ref, err error)

	recent cache.LRU[blockID, cid.Cid] // a root above a block, which shortens the next search
}

// add records the links of a DAG.
func (x *linkIndex) add(ctx context.Context, root cid.Cid) error {
	if err := x.store.Put(ctx, idOf(root).key(rootPrefix), root.Bytes()); err != nil {
		return err
	}

	type step struct {
		cid    cid.Cid
		opened bool // the steps for its children have come before this one
	}
	var limit dagwalk.Limit
	for todo := []step{{cid: root}}; len(todo) > 0 && ctx.Err() == nil; {
		next := todo[len(todo)-1]
		todo = todo[:len(todo)-1]
		if next.opened {
			if err := x.store.Put(ctx, idOf(next.cid).key(completePrefix), []byte{1}); err != nil {
				return err
			}
			continue
		}
		if complete, _ := x.store.Has(ctx, idOf(next.cid).key(completePrefix)); complete { // after an error, the block is read again
			continue
		}

		inner, leaves, err := x.read(ctx, next.cid)
		if err != nil {
			return err
		}
		children := slices.Concat(inner, leaves)
		if err := limit.Check(children, len(todo)+len(inner)); err != nil {
			return err
		}
		if err := x.putLinks(ctx, idOf(next.cid), children); err != nil {
			return err
		}

		todo = append(todo, step{cid: next.cid, opened: true})
		for _, child := range inner {
			todo = append(todo, step{cid: child.CID})
		}
	}
	return ctx.Err()
}

func (x *linkIndex) putLinks(ctx context.Context, parent blockID, children []dagwalk.Ref) error {
	if len(children) == 0 {
		return nil
	}
	batch, err := x.store.Batch(ctx)
	if err != nil {
		return err
	}

	var list []byte
	for _, child := range children {
		id := idOf(child.CID)
		list = append(list, id+" "...)
		if err := batch.Put(ctx, linkKey(parent, id), []byte{1}); err != nil {
			return err
		}
	}
	if err := batch.Put(ctx, parent.key(childrenPrefix), list); err != nil {
		return err
	}
	return batch.Commit(ctx)
}

// remove deletes the links of a DAG that no other one has. It deletes the link to a block after all
// that is below, so that it finds the rest after an interruption.
func (x *linkIndex) remove(ctx context.Context, root cid.Cid) error {
	type step struct {
		id     blockID
		via    ds.Key // the entry that leads to the block
		opened bool   // the steps for its children have come before this one
	}
	for todo := []step{{id: idOf(root), via: idOf(root).key(rootPrefix)}}; len(todo) > 0 && ctx.Err() == nil; {
		next := todo[len(todo)-1]
		todo = todo[:len(todo)-1]

		var children []string
		var err error
		if next.opened {
			err = x.store.Delete(ctx, next.id.key(childrenPrefix))
		} else {
			children, err = x.release(ctx, next.id, next.via)
		}
		if err != nil {
			return err
		}
		if len(children) == 0 {
			if err := x.store.Delete(ctx, next.via); err != nil {
				return err
			}
			continue
		}

		next.opened = true
		todo = append(todo, next)
		for _, child := range children {
			todo = append(todo, step{id: blockID(child), via: linkKey(next.id, blockID(child))})
		}
	}
	return ctx.Err()
}

// release marks a block as incomplete and returns its children, unless another entry than via leads to it.
func (x *linkIndex) release(ctx context.Context, id blockID, via ds.Key) (children []string, err error) {
	if key := id.key(rootPrefix); key != via {
		if isRoot, err := x.store.Has(ctx, key); err != nil || isRoot {
			return nil, err
		}
	}
	for parent, err := range x.parents(ctx, string(id)) {
		if err != nil || linkKey(parent, id) != via {
			return nil, err
		}
	}

	list, err := x.store.Get(ctx, id.key(childrenPrefix))
	if err != nil && !errors.Is(err, ds.ErrNotFound) {
		return nil, err
	}
	return strings.Fields(string(list)), x.store.Delete(ctx, id.key(completePrefix))
}

// parents yields the blocks that link to a blockID, or to a short hash under any codec.
func (x *linkIndex) parents(ctx context.Context, child string) iter.Seq2[blockID, error] {
	return func(yield func(blockID, error) bool) {
		for e, err := range ds.QueryIter(ctx, x.store, query.Query{Prefix: parentPrefix + child, KeysOnly: true}) {
			fields := strings.SplitN(strings.TrimPrefix(e.Key, parentPrefix), "/", 3)
			if !yield(blockID(fields[len(fields)-1]), err) {
				return
			}
		}
	}
}

// roots yields the roots with a short hash, or all if that is empty.
func (x *linkIndex) roots(ctx context.Context, hash string) iter.Seq2[cid.Cid, error] {
	return func(yield func(cid.Cid, error) bool) {
		for e, err := range ds.QueryIter(ctx, x.store, query.Query{Prefix: rootPrefix + hash}) {
			var root cid.Cid
			if err == nil {
				root, err = cid.Cast(e.Value)
			}
			if !yield(root, err) {
				return
			}
		}
	}
}

// contains reports whether a block, under any codec, is in a DAG whose root is accepted. An entry
// that cannot be read counts as missing.
func (x *linkIndex) contains(ctx context.Context, k cid.Cid, accept func(root cid.Cid) bool) bool {
	seen := map[blockID]bool{}
	for parent, err := range x.parents(ctx, shortHash(k)) {
		if err != nil {
			break
		}
		if root, ok := x.rootAbove(ctx, parent, accept, seen); ok {
			x.recent.Add(parent, root)
			return true
		}
	}

	for root, err := range x.roots(ctx, shortHash(k)) {
		if err == nil && accept(root) {
			return true
		}
	}
	return false
}

// rootAbove returns an accepted root at or above a block. It skips the blocks in seen, and adds to them.
func (x *linkIndex) rootAbove(ctx context.Context, start blockID, accept func(cid.Cid) bool, seen map[blockID]bool) (cid.Cid, bool) {
	for todo := []blockID{start}; len(todo) > 0 && ctx.Err() == nil; {
		id := todo[len(todo)-1]
		todo = todo[:len(todo)-1]
		if seen[id] {
			continue
		}
		seen[id] = true

		if root, ok := x.recent.Get(id); ok && accept(root) {
			return root, true
		}
		value, _ := x.store.Get(ctx, id.key(rootPrefix)) // after an error, this is no CID
		if root, err := cid.Cast(value); err == nil && accept(root) {
			return root, true
		}

		for parent, err := range x.parents(ctx, string(id)) {
			if err == nil {
				todo = append(todo, parent)
			}
		}
	}
	return cid.Undef, false
}
