package blocklog

import (
	"encoding/binary"
	"fmt"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/crdtstate/internal/store"
)

// Log is a log to which blocks are added. For each commit, call Append for each block,
// then Write to put the blocks into a batch of the store, and MarkCommitted after the
// batch was applied. Log is not safe for concurrent use.
type Log struct {
	*Reader
	committed uint64 // number of committed blocks; after a crash, the store can contain more

	uncommitted []appended
	index       map[cid.Cid]uint64 // positions of the blocks that are not committed yet
	bytes       int                // total size of the uncommitted blocks, in bytes
	changes     int                // number of values that these blocks add or remove

	authors []Author
	numbers map[peer.ID]uint32
	touched map[uint32]struct{} // authors of the uncommitted blocks; the keys are indexes in Log.authors
	moments moments
}

type appended struct {
	block  *Block
	meta   Meta
	author Author // the author after this block; zero if the store already has it
}

// NewLog returns a Log that begins with the first n blocks of a Reader.
func NewLog(r *Reader, n uint64) (*Log, error) {
	l := &Log{
		Reader: r, committed: n, index: map[cid.Cid]uint64{}, numbers: map[peer.ID]uint32{},
		touched: map[uint32]struct{}{}, moments: moments{late: map[peer.ID]Late{}, asked: map[authorSum]moment{}},
	}
	var err error
	if l.authors, err = r.Authors(); err != nil {
		return nil, err
	}

	for i, a := range l.authors {
		l.numbers[a.ID] = uint32(i)
		l.moments.setLate(a)
	}
	return l, nil
}

// Len returns the number of blocks, including those that are not committed yet.
func (l *Log) Len() uint64 { return l.committed + uint64(len(l.uncommitted)) }

// Uncommitted returns the CIDs of the blocks that are not committed yet.
func (l *Log) Uncommitted() []cid.Cid {
	out := make([]cid.Cid, len(l.uncommitted))
	for i, a := range l.uncommitted {
		out[i] = a.block.CID
	}
	return out
}

// UncommittedBytes returns the total size of the blocks that are not committed yet.
func (l *Log) UncommittedBytes() int { return l.bytes }

// UncommittedChanges returns how many values were set or removed since the last commit.
func (l *Log) UncommittedChanges() int { return l.changes }

// Seq returns the highest sequence number of an author's blocks.
func (l *Log) Seq(id peer.ID) uint64 {
	if n, ok := l.numbers[id]; ok {
		return l.authors[n].Seq
	}
	return 0
}

// RaiseSeq raises an author's highest sequence number to at least the given one.
func (l *Log) RaiseSeq(b *store.Batch, id peer.ID, seq uint64) {
	n := l.number(id)
	l.authors[n].Seq = max(l.authors[n].Seq, seq)
	b.Put(positionKey(authorPrefix, uint64(n)), l.authors[n].encode())
}

// AllAuthors returns all authors of blocks in the log. The caller must not change the
// slice.
func (l *Log) AllAuthors() []Author { return l.authors }

func (l *Log) number(id peer.ID) uint32 {
	n, ok := l.numbers[id]
	if !ok {
		n = uint32(len(l.authors))
		l.numbers[id] = n
		l.authors = append(l.authors, Author{ID: id})
	}
	return n
}

// Append adds a block to the log, which must already contain its parents. The caller need
// not set the fields CID, Author and Seq of the Meta.
func (l *Log) Append(b *Block, m Meta) {
	n := l.number(b.Author)
	m.CID = b.CID
	m.Author = n
	m.Seq = b.Seq
	author := l.count(n, b, l.Len())
	l.touched[n] = struct{}{}
	l.index[b.CID] = l.Len()
	l.uncommitted = append(l.uncommitted, appended{b, m, author})
	l.bytes += len(b.Raw)
	l.changes += len(b.Delta.Elements) + len(b.Delta.Tombstones)
}

// Position returns the position of a block, or -1 if it is not in the log.
func (l *Log) Position(c cid.Cid) (int64, error) {
	if pos, ok := l.index[c]; ok {
		return int64(pos), nil
	}
	pos, err := l.Reader.Position(c)
	if err == nil && pos >= int64(l.committed) {
		pos = -1 // the block is left over from an interrupted write
	}
	return pos, err
}

// Meta is like Reader.Meta, but also works for blocks that are not committed yet.
func (l *Log) Meta(pos uint64) (Meta, error) {
	if pos >= l.committed {
		if pos >= l.Len() {
			return Meta{}, fmt.Errorf("read the block at position %d: %w", pos, ErrUnknown)
		}
		return l.uncommitted[pos-l.committed].meta, nil
	}
	return l.Reader.Meta(pos)
}

// CID returns the CID of the block at the given position.
func (l *Log) CID(pos uint64) (cid.Cid, error) {
	m, err := l.Meta(pos)
	return m.CID, err
}

// Block returns the block at the given position.
func (l *Log) Block(pos uint64) (*Block, error) {
	if pos >= l.committed && pos < l.Len() {
		return l.uncommitted[pos-l.committed].block, nil
	}
	return l.Reader.Block(pos)
}

// Write puts the blocks that are not committed yet into a batch.
func (l *Log) Write(b *store.Batch) {
	for i, a := range l.uncommitted {
		pos := l.committed + uint64(i)
		b.Put(positionKey(blockPrefix, pos), l.compressor.compress(a.block.Raw))
		b.Put(positionKey(metaPrefix, pos), a.meta.encode(pos))
		b.Put(hashKey(indexPrefix, a.block.CID), binary.AppendUvarint(nil, pos))
		if a.author.ID != "" {
			moment{a.author.Seq, a.author.Late.Count}.put(b, a.author.Sum)
		}
	}
	for n := range l.touched {
		b.Put(positionKey(authorPrefix, uint64(n)), l.authors[n].encode())
	}
}

// MarkCommitted removes the uncommitted blocks from memory. The caller must first apply
// the batch from Write.
func (l *Log) MarkCommitted() {
	l.committed = l.Len()
	clear(l.uncommitted) // free the memory of the blocks
	clear(l.index)
	clear(l.touched)
	l.uncommitted = l.uncommitted[:0]
	l.bytes = 0
	l.changes = 0
}
