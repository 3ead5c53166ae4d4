package crdtstate

import (
	"errors"
	"hash/maphash"
	"slices"
	"sync"

	"github.com/ipfs/go-ds-crdt/pb"

	"github.com/pinfold/pinfold/crdtstate/internal/blocklog"
	"github.com/pinfold/pinfold/crdtstate/internal/epoch"
	"github.com/pinfold/pinfold/crdtstate/internal/merge"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/pinset"
)

// Past returns the state as a peer knew it that had the deltas in a vector. If isExact is false, that peer
// may have had later deltas too. The result remembers what it has read, so keep it.
func (s *State) Past(v pinset.Vector, isExact bool) identity.Past {
	return &past{state: s, vector: v, isExact: isExact}
}

// past implements identity.Past. It calls a delta known if the vector includes it.
//
// A change of a key has tombstones for the values that it replaces, so these lead back to a known value. But
// a known delta that is concurrent with the change can have removed the same value, and is on no such chain.
// So past also collects the tombstones of all known deltas that can be concurrent with it.
type past struct {
	state   *State
	vector  pinset.Vector
	isExact bool

	mu      sync.Mutex
	scanned scannedLog
}

// scannedLog is the end of the log, whose tombstones were collected.
type scannedLog struct {
	epoch     uint64
	from, end uint64          // positions of the first delta, and after the last one; end is 0 before the first scan
	reach     uint64          // lowest position among the heads, and the parents of the scanned deltas
	decoded   int             // number of deltas that were decoded
	removed   map[uint64]bool // see hashOf
}

// maxDecoded limits the work for one vector. Only a long partition, with many changes on its side, needs more.
const maxDecoded = 1 << 14

var errNoPast = errors.New("the earlier state cannot be rebuilt")

var tombstoneSeed = maphash.MakeSeed()

// hashOf identifies the value that a tombstone removes. A collision only makes another value count as
// removed, so that Value leaves it out.
func hashOf(t *pb.Element) uint64 { return maphash.String(tombstoneSeed, t.Id+t.Key) }

func (p *past) knows(b blocklog.Source) bool { return b.Seq <= p.vector[b.Author].Seq }

// isInLog reports whether this peer has all known deltas, and can tell them by their numbers.
func (p *past) isInLog(e *epoch.Epoch) bool {
	merged := p.state.Vector()
	for author, set := range p.vector {
		if upTo, err := e.KnownUpTo(author, set); err != nil || upTo < set.Seq || merged[author].Seq < set.Seq {
			return false
		}
	}
	return true
}

func (p *past) Authority() (a *identity.Authority, err error) {
	err = p.state.read(func(e *epoch.Epoch) error {
		if !p.isInLog(e) {
			return errNoPast
		}
		a, err = e.AuthorityAmong(p.state.Summary().Heads, p.knows)
		return err
	})
	return a, err
}

func (p *past) Value(key string) (value []byte, hasHistory bool) {
	err := p.state.read(func(e *epoch.Epoch) error {
		now, err := merge.ReadKeyState(e.DB(), key)
		if err != nil {
			return err
		}

		hasHistory = len(now.Live) > 1
		if len(now.Live) == 1 {
			replaced, err := e.Reader().Tombstones(now.Live[0], key)
			if err != nil {
				return err
			}
			hasHistory = len(replaced) > 0
		}
		if hasHistory {
			value, err = p.knownValue(e, key, now.Live)
		}
		return err
	})
	if err != nil {
		p.state.log.Debug("cannot read an earlier value, so a status report does not cover it", "key", key, "err", err)
		return nil, true
	}
	return value, hasHistory
}

// knownValue follows the live values of a key back to known ones, and returns the one that wins among them.
func (p *past) knownValue(e *epoch.Epoch, key string, live []uint64) ([]byte, error) {
	r := e.Reader()
	var winner merge.KeyState
	found := slices.Clone(live) // positions of the deltas that have set a value, which can have been current

	for i := 0; i < len(found); i++ {
		pos := found[i]
		b, err := r.Source(pos)
		if err != nil {
			return nil, err
		}
		if p.knows(b) {
			value, err := valueIn(r, pos, key)
			if err != nil {
				return nil, err
			}
			winner.Choose(key, value, b.Height)
			continue
		}

		earlier, err := p.replacedBy(e, pos, key)
		if err != nil {
			return nil, err
		}
		for _, pos := range earlier {
			if !slices.Contains(found, pos) {
				found = append(found, pos)
			}
		}
	}

	if winner.Value != nil && !p.isInLog(e) {
		return nil, errNoPast
	}
	return winner.Value, nil
}

// replacedBy returns the positions of the deltas whose values for a key an unknown delta has replaced. It
// leaves out the values that were gone already for the peer with the vector.
func (p *past) replacedBy(e *epoch.Epoch, change uint64, key string) (earlier []uint64, err error) {
	tombstones, err := e.Reader().Tombstones(change, key)
	if err != nil {
		return nil, err
	}

	for _, t := range tombstones {
		block, err := blocklog.RemovedBlock(t)
		if err != nil {
			return nil, err
		}
		pos, err := e.Reader().Position(block)
		if err != nil {
			return nil, err
		}
		if pos < 0 { // a compaction has dropped it
			return nil, errNoPast
		}

		isRemoved, err := p.isRemovedBeside(e, change, t)
		if err != nil {
			return nil, err
		}
		if !isRemoved {
			earlier = append(earlier, uint64(pos))
		}
	}
	return earlier, nil
}

// isRemovedBeside reports whether a value that the delta at a position removes was also removed by a known one.
func (p *past) isRemovedBeside(e *epoch.Epoch, change uint64, t *pb.Element) (bool, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	r := e.Reader()
	summary := p.state.Summary()
	log := &p.scanned

	if log.end == 0 || log.epoch != p.state.number {
		next := scannedLog{epoch: p.state.number, from: summary.Blocks, end: summary.Blocks, reach: summary.Blocks, removed: map[uint64]bool{}}
		for _, head := range summary.Heads {
			pos, err := r.Position(head)
			if err != nil {
				return false, err
			}
			next.reach = min(next.reach, uint64(max(pos, 0)))
		}
		*log = next
	}

	for ; log.end < max(summary.Blocks, change+1); log.end++ {
		if err := p.scan(r, log.end); err != nil {
			return false, err
		}
	}

	// Extend the scan backwards until it includes the change, and no head or parent of a scanned delta
	// lies before the position from-1. Each scanned delta then descends from all deltas before from.
	// None of those has removed the value, or the change would have no tombstone for it.
	for ; log.from > r.KeptBlocks() && (log.from > change || log.reach < log.from-1); log.from-- {
		if err := p.scan(r, log.from-1); err != nil {
			return false, err
		}
	}
	return log.removed[hashOf(t)], nil
}

// scan adds the delta at a position to p.scanned. p.mu must be held.
func (p *past) scan(r *blocklog.Reader, pos uint64) error {
	log := &p.scanned
	m, err := r.Meta(pos)
	if err != nil {
		return err
	}
	if len(m.Parents) == 0 {
		log.reach = 0
	}
	for _, parent := range m.Parents {
		log.reach = min(log.reach, parent)
	}

	source, err := r.Source(pos)
	if err != nil || p.isExact && !p.knows(source) {
		return err
	}
	if log.decoded == maxDecoded {
		return errNoPast
	}
	log.decoded++
	b, err := r.Block(pos)
	if err != nil {
		return err
	}

	// An unknown delta gets here only if the vector is not exact, so the peer may have had that delta
	// after all. If the delta removes a key and does not set it again, the peer may have had no value.
	// So these tombstones count, too.
	isRewritten := map[string]bool{}
	if !p.knows(source) {
		for _, el := range b.Delta.Elements {
			isRewritten[el.Key] = true
		}
	}
	for _, t := range b.Delta.Tombstones {
		if !isRewritten[t.Key] {
			log.removed[hashOf(t)] = true
		}
	}
	return nil
}
