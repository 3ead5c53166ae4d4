package repair

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"math/rand/v2"
	"time"

	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	"github.com/ipfs/go-datastore/query"

	"github.com/pinfold/pinfold/internal/storage/stored"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

const (
	readPrefix    = "/read"
	notePrefix    = "/intact"
	othersKey     = "/other-blocks" // the reading of the blocks outside the copies
	generationKey = "/doubt"
	freshTime     = 24 * time.Hour      // how long a complete read allows this peer to confirm a copy
	readInterval  = 30 * 24 * time.Hour // time after which the background check reads a copy again

	// noteTime is how long the background check skips a DAG that it has read as part of another
	// copy. It is shorter than readInterval, so that a copy is not due again right after its check.
	noteTime = 23 * 24 * time.Hour
)

// reading records that this peer has read every block of a copy.
type reading struct {
	At         time.Time   // when it had finished; for a pass, when it had read the first block
	Mode       pinset.Mode `json:",omitzero"`      // whether the copy was the whole DAG
	Epoch      uint64      `json:",omitzero"`      // the value of Node.epoch at that time, or 0 for a pass
	Generation uint64      `json:"Doubt,omitzero"` // the value of Node.generation

	// Root is set only in the record under placementIndexKey. It is the copy that was read.
	Root cid.Cid `json:",omitzero"`

	// Passed is set only in the record under othersKey, while that check is unfinished. It is the number of blocks
	// that the check has read, so that it can go on there after a restart.
	Passed int `json:",omitzero"`
}

// isWithin reports whether a copy was read within the given time. A date in the future comes
// from a wrong clock, and does not count.
func (r reading) isWithin(d time.Duration) bool {
	age := time.Since(r.At)
	return age >= 0 && age < d
}

func readKey(root cid.Cid) ds.Key {
	return ds.RawKey(readPrefix + "/" + pinset.V1(root).String())
}

// noteKey is the key of a reading of a DAG inside a copy. It has the codec, because a walk does
// not follow the links of a block that is linked as raw.
func noteKey(k cid.Cid) ds.Key { return ds.RawKey(notePrefix + "/" + pinset.V1(k).String()) }

// placementIndexKey is the key of the latest reading of a copy with the given placement key.
func placementIndexKey(p pinset.PlacementKey) ds.Key {
	return ds.RawKey(fmt.Sprintf("%s/place/%x", notePrefix, uint64(p)))
}

// forgetOldNotes deletes the notes that no pass would use. After an error, some stay for another week.
func (n *Node) forgetOldNotes(ctx context.Context) {
	for e, err := range ds.QueryIter(ctx, n.cfg.Store, query.Query{Prefix: notePrefix}) {
		if err != nil || ctx.Err() != nil {
			return
		}
		var r reading
		if json.Unmarshal(e.Value, &r) != nil || !r.isWithin(noteTime) {
			_ = n.cfg.Store.Delete(ctx, ds.RawKey(e.Key))
		}
	}
}

// isReadAsCopy reports whether the background check reads the data of a pin as a copy.
func (n *Node) isReadAsCopy(ctx context.Context, root cid.Cid) bool {
	return n.lastReading(ctx, root, pinset.Recursive).isWithin(readInterval + readInterval/2)
}

// LastRead returns when this peer last read every block of its copy of a CID, also before a
// restart. It returns the zero time if it has not done so yet.
func (n *Node) LastRead(ctx context.Context, root cid.Cid) time.Time {
	// With Direct, lastReading accepts a read of either mode.
	return n.lastReading(ctx, root, pinset.Direct).At
}

// lastReading returns the latest read that includes a copy of the given mode. If there is none, or
// if its record is damaged, the result is zero, so that the copy is read again.
func (n *Node) lastReading(ctx context.Context, root cid.Cid, mode pinset.Mode) reading {
	r := n.getReading(ctx, readKey(root))
	if r.Mode == pinset.Direct && mode != pinset.Direct {
		return reading{}
	}
	return r
}

func (n *Node) getReading(ctx context.Context, key ds.Key) reading {
	r, _ := stored.JSON[reading](n.cfg.Store, key).Load(ctx) // after an error, the data is read again
	return r
}

func (n *Node) recordReading(ctx context.Context, root cid.Cid, mode pinset.Mode) error {
	return n.putReading(ctx, readKey(root), reading{At: time.Now(), Mode: mode, Epoch: n.epoch.Load(), Generation: n.generation.Load()})
}

func (n *Node) putReading(ctx context.Context, key ds.Key, r reading) error {
	return stored.JSON[reading](n.cfg.Store, key).Save(ctx, r)
}

func (n *Node) storedGeneration() stored.Value[uint64] {
	return stored.JSON[uint64](n.cfg.Store, ds.RawKey(generationKey))
}

// isFresh reports whether this peer has read all of a copy within a day, and has neither
// restarted nor begun a new generation since.
func (n *Node) isFresh(ctx context.Context, l pinset.Local) bool {
	r := n.lastReading(ctx, l.CID, l.Mode)
	return r.Epoch == n.epoch.Load() && r.isWithin(freshTime)
}

// isDue reports whether the background check should read a copy.
func (n *Node) isDue(r reading) bool {
	return !r.isWithin(readInterval) || r.Generation != n.generation.Load()
}

// nextGeneration invalidates all earlier reads. Each copy is then read again before this peer
// confirms it, and soon by the background check. Copies can share a block, and a disk that has lost
// one block has often lost more.
func (n *Node) nextGeneration() {
	id := rand.Uint64()
	n.epoch.Store(id)
	n.generation.Store(id)
	if err := n.storedGeneration().Save(context.Background(), id); err != nil {
		n.cfg.Log.Warn("cannot record that all copies must be read again", "err", err)
	}
	wait.Signal(n.checkNow)
}

// ReadFailed has all copies checked, because the node has a block that it cannot read, and the
// caller does not know which copies contain it. It does so once for each block, and never blocks.
func (n *Node) ReadFailed(block cid.Cid) {
	n.mu.Lock()
	key := string(block.Hash())
	isNew := !n.failed[key] && len(n.failed) < maxSuspects
	if isNew {
		n.failed[key] = true
	}
	n.mu.Unlock()
	if isNew {
		n.nextGeneration()
	}
}

// GC implements ipfsclient.Storage. A collection reads the pinned blocks, so its failure has the
// copies checked, at most once a day.
func (n *Node) GC(ctx context.Context) iter.Seq2[cid.Cid, error] {
	return func(yield func(cid.Cid, error) bool) {
		if n.cfg.TrustsBlocks && n.hasDamage() {
			yield(cid.Undef, pinset.Errorf(pinset.KindConflict, "a copy is damaged, so a garbage collection could delete its intact blocks").
				WithHint("wait for the repair, or remove the damaged item. To see it: %s", pinset.DoQueue))
			return
		}

		for k, err := range n.Node.GC(ctx) {
			if err != nil && ctx.Err() == nil && pinset.KindOf(err) != pinset.KindUnavailable {
				n.gcFailed.Do(n.nextGeneration)
			}
			if !yield(k, err) {
				return
			}
		}
	}
}
