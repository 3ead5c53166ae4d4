package epoch

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/crdtstate/internal/blocklog"
	"github.com/pinfold/pinfold/crdtstate/internal/merge"
	"github.com/pinfold/pinfold/crdtstate/internal/store"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/pinset"
)

// DB returns the store. It only contains committed changes.
func (e *Epoch) DB() store.DB { return e.db }

// Reader returns a reader of the committed blocks.
func (e *Epoch) Reader() *blocklog.Reader { return e.reader }

// Heads returns the heads of the committed blocks, sorted by CID.
func (e *Epoch) Heads() []Head { return e.checkpoint.Heads }

// Parents returns the heads that the next block must have as its parents. If there are
// too many, it returns those with the greatest height.
func (e *Epoch) Parents() []Head {
	if len(e.Heads()) <= blocklog.MaxParents {
		return e.Heads()
	}
	parents := slices.Clone(e.Heads())
	slices.SortStableFunc(parents, func(a, b Head) int { return cmp.Compare(b.Height, a.Height) })
	return parents[:blocklog.MaxParents]
}

// Blocks returns the number of blocks in the log.
func (e *Epoch) Blocks() uint64 { return e.checkpoint.Blocks }

// Pins returns the number of pins. A CID with two owners counts twice.
func (e *Epoch) Pins() uint64 { return e.checkpoint.Pins }

// Changes returns how many values were set or removed since the snapshot.
func (e *Epoch) Changes() uint64 { return e.checkpoint.Changes }

// Digest returns a hash that identifies the set of all current keys and values.
func (e *Epoch) Digest() [32]byte { return e.hash.Digest() }

// Authority returns the members and their permissions, according to all admitted blocks.
func (e *Epoch) Authority() (*identity.Authority, error) { return e.controls.now() }

// Seq returns the highest sequence number of an author's blocks.
func (e *Epoch) Seq(id peer.ID) uint64 { return e.log.Seq(id) }

// Authors returns all authors. The caller must not change them.
func (e *Epoch) Authors() []blocklog.Author { return e.log.AllAuthors() }

// Live returns the current value of a key, or nil, and the blocks that have set it. There
// are several blocks if members have set the key at the same time.
func (e *Epoch) Live(key string) (value []byte, blocks []cid.Cid, err error) {
	c, err := e.merger.KeyState(key)
	if err != nil {
		return nil, nil, err
	}
	for _, pos := range c.Live {
		id, err := e.log.CID(pos)
		if err != nil {
			return nil, nil, err
		}
		blocks = append(blocks, id)
	}
	return c.Value, blocks, nil
}

// Origin returns the author and sequence number of the block that has set a key's value.
// Several blocks can set the same value at the same height. Each peer has them in another order,
// so the one with the lowest author and sequence number counts.
func (e *Epoch) Origin(key string, c merge.KeyState) (origin peer.ID, seq uint64, err error) {
	for _, pos := range c.Live {
		m, err := e.reader.Source(pos)
		if err != nil {
			return "", 0, err
		}
		if m.Height != c.Priority {
			continue
		}
		if len(c.Live) > 1 {
			if ok, err := e.setsValue(pos, key, c.Value); err != nil {
				return "", 0, err
			} else if !ok {
				continue
			}
		}

		if origin == "" || cmp.Or(cmp.Compare(m.Author, origin), cmp.Compare(m.Seq, seq)) < 0 {
			origin = m.Author
			seq = m.Seq
		}
	}

	if origin == "" {
		return "", 0, fmt.Errorf("find the author of %s: %w", key, blocklog.ErrUnknown)
	}
	return origin, seq, nil
}

func (e *Epoch) setsValue(pos uint64, key string, value []byte) (bool, error) {
	changes, err := e.reader.Changes(pos)
	set, found := changes.Values[key]
	return found && bytes.Equal(set, value), err
}

// AuthorityAmong returns the members and their permissions according to some of the control blocks below
// the given heads. It is safe for concurrent use.
func (e *Epoch) AuthorityAmong(heads []cid.Cid, includes func(blocklog.Source) bool) (*identity.Authority, error) {
	var positions []uint64
	for _, head := range heads {
		set, err := e.controlsBelow(head)
		if err != nil {
			return nil, err
		}
		positions = append(positions, set...)
	}
	slices.Sort(positions)

	var entries []identity.Entry
	for _, pos := range slices.Compact(positions) {
		source, err := e.reader.Source(pos)
		if err != nil {
			return nil, err
		}
		if !includes(source) {
			continue
		}
		b, err := e.reader.Block(pos)
		if err != nil {
			return nil, err
		}
		entries = append(entries, b.ControlEntries()...)
	}
	return e.controls.founding.With(entries...), nil
}

// controlsBelow returns the positions of the control blocks among a committed block and its ancestors.
func (e *Epoch) controlsBelow(block cid.Cid) ([]uint64, error) {
	pos, err := e.reader.Position(block)
	if err != nil {
		return nil, err
	}
	if pos < 0 {
		return nil, fmt.Errorf("find the block %s: %w", block, blocklog.ErrUnknown)
	}
	m, err := e.reader.Meta(uint64(pos))
	if err != nil {
		return nil, err
	}
	return readSet(e.db, e.reader.Snapshot(), m.Set)
}

// KnownUpTo returns a sequence number up to which a peer with the given deltas has every
// block of an author that this epoch has. It is safe for concurrent use.
func (e *Epoch) KnownUpTo(author peer.ID, p pinset.DeltaSet) (uint64, error) {
	return e.log.KnownUpTo(author, p)
}
