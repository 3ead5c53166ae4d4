package blocklog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"sync"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/crdtstate/internal/store"
	"github.com/pinfold/pinfold/pinset"
)

// A sequence number does not identify a block: a peer whose directory was restored, or
// exists twice, uses numbers again. So another peer names the blocks that it has of an
// author by the sum of their hashes. The log records each sum that its own blocks of an
// author have had. If it finds the other peer's sum, it knows which blocks that peer has:
// exactly those that the log had at that time.

// Checksum returns what a block adds to Author.Sum.
func Checksum(c cid.Cid) uint64 {
	h := c.Hash()
	return binary.BigEndian.Uint64(h[len(h)-32:])
}

// Late describes an author's late blocks. A block is late if the log already had a block
// of its author with the same or a higher sequence number.
type Late struct {
	Count  uint64
	Lowest uint64 // lowest sequence number of a late block
}

// moment is the state of an author at the time when its blocks had a certain sum.
type moment struct {
	seq  uint64 // Author.Seq
	late uint64 // Author.Late.Count
}

func (m moment) put(b *store.Batch, sum uint64) {
	b.Put(positionKey(sumPrefix, sum), binary.AppendUvarint(binary.AppendUvarint(nil, m.seq), m.late))
}

type authorSum struct {
	author peer.ID
	sum    uint64
}

const maxAsked = 1 << 14

// moments keeps in memory what KnownUpTo needs.
type moments struct {
	mu    sync.RWMutex
	late  map[peer.ID]Late     // includes uncommitted blocks, so it is up to date before anybody can read their values
	asked map[authorSum]moment // sums that KnownUpTo has found; at most maxAsked
}

func (ms *moments) setLate(a Author) {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	ms.late[a.ID] = a.Late
}

// count adds the block at a position to its author's sum, and returns the author.
func (l *Log) count(n uint32, b *Block, pos uint64) Author {
	a := &l.authors[n]
	if pos < a.End {
		return Author{} // an interrupted write has already counted the block
	}
	if b.Seq <= a.Seq {
		a.Late.Count++
		if a.Late.Count == 1 || b.Seq < a.Late.Lowest {
			a.Late.Lowest = b.Seq
		}
		l.moments.setLate(*a)
	}

	a.Seq = max(a.Seq, b.Seq)
	a.Sum += Checksum(b.CID)
	a.End = pos + 1
	return *a
}

// KnownUpTo returns a sequence number up to which a peer with the given deltas has every
// block of an author that this log has. It is 0 if the log has never had the same blocks
// as that peer. Unlike the other methods of Log, it is safe for concurrent use.
func (l *Log) KnownUpTo(author peer.ID, p pinset.DeltaSet) (uint64, error) {
	if p.Seq == 0 {
		return 0, nil
	}
	ms := &l.moments
	key := authorSum{author, p.Sum}
	ms.mu.RLock()
	m, found := ms.asked[key]
	late := ms.late[author]
	ms.mu.RUnlock()
	if found {
		return min(p.Seq, m.upTo(late)), nil
	}

	raw, err := l.db.Get(positionKey(sumPrefix, p.Sum))
	if errors.Is(err, store.ErrNotFound) {
		return 0, nil
	}

	f := fields{b: raw}
	m = (moment{f.uvarint(), f.uvarint()})
	if err == nil && f.bad {
		err = errDamaged
	}
	if err != nil {
		return 0, fmt.Errorf("look up the changes of %s: %w", author, err)
	}

	ms.mu.Lock()
	defer ms.mu.Unlock()
	if len(ms.asked) >= maxAsked {
		clear(ms.asked)
	}

	ms.asked[key] = m
	return min(p.Seq, m.upTo(ms.late[author])), nil
}

// upTo returns the highest sequence number up to which the author's blocks are still the same as at
// the moment m. now describes the author's late blocks at present.
func (m moment) upTo(now Late) uint64 {
	if m.late == now.Count {
		return m.seq
	}
	return min(m.seq, now.Lowest-1)
}

// KeepSums puts the sums that KnownUpTo has found in the log before a compaction into a
// batch. The reports of offline members then stay valid. It leaves out the authors of
// which the two logs have different blocks.
func (l *Log) KeepSums(b *store.Batch, old *Log) {
	old.moments.mu.RLock()
	asked := maps.Clone(old.moments.asked)
	old.moments.mu.RUnlock()
	for key, m := range asked {
		before, now := old.author(key.author), l.author(key.author)
		if before.Sum == now.Sum {
			moment{m.upTo(before.Late), now.Late.Count}.put(b, key.sum)
		}
	}
}

func (l *Log) author(id peer.ID) Author {
	if n, ok := l.numbers[id]; ok {
		return l.authors[n]
	}
	return Author{}
}
