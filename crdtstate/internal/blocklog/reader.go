package blocklog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/maphash"
	"slices"
	"strings"

	lru "github.com/hashicorp/golang-lru/v2"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/crdtstate/internal/store"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/work/cache"
)

// ErrUnknown means that a block is not in the log.
var ErrUnknown = errors.New("this computer does not have the block")

// Reader reads a log from the store. It is safe for concurrent use.
type Reader struct {
	db         store.DB
	compressor compressor
	snapshot   *snapshot // nil if the log does not begin with a snapshot
	sources    cache.LRU[uint64, Source]
	sizes      cache.LRU[uint64, blockSizes]
	removes    cache.LRU[uint64, bool] // whether a block has tombstones
	changes    *changeCache
}

// cachedSources is enough for the deltas that have published a million sizes.
const cachedSources = 4096

// cachedSizes is the number of deltas whose sizes stay in memory. A full one takes about 20 kB.
const cachedSizes = 512

// NewReader returns a reader of the log in a store.
func NewReader(db store.DB) (*Reader, error) {
	c, err := newCompressor()
	if err != nil {
		return nil, err
	}
	sources, err := lru.New[uint64, Source](cachedSources)
	if err != nil {
		return nil, err
	}
	sizes, err := lru.New[uint64, blockSizes](cachedSizes)
	if err != nil {
		return nil, err
	}
	removes, err := lru.New[uint64, bool](cachedSources)
	if err != nil {
		return nil, err
	}
	changes, err := newChangeCache()
	if err != nil {
		return nil, err
	}

	s, err := readSnapshot(db)
	return &Reader{db: db, compressor: c, snapshot: s, sources: sources, sizes: sizes, removes: removes, changes: changes}, err
}

// Source describes the block that has written a value.
type Source struct {
	CID         cid.Cid
	Author      peer.ID
	Height, Seq uint64 // see Meta
}

// Source describes the block at a position. The block must be merged, because only then is its
// position final. One block often writes hundreds of values, so the results are cached.
func (r *Reader) Source(pos uint64) (Source, error) {
	if s, ok := r.sources.Get(pos); ok {
		return s, nil
	}

	m, err := r.Meta(pos)
	if err != nil {
		return Source{}, err
	}
	author, err := r.AuthorID(m.Author)
	if err != nil {
		return Source{}, err
	}

	s := Source{CID: m.CID, Author: author, Height: m.Height, Seq: m.Seq}
	r.sources.Add(pos, s)
	return s, nil
}

// blockSizes has the sizes that one block has published, in bytes, by a hash of their keys.
type blockSizes map[uint64]uint64

var sizeSeed = maphash.MakeSeed()

// Size returns the size in bytes that the block at a position has published for a CIDv1, or
// ErrUnknown. As with Source, the block must be merged, and the results are cached.
func (r *Reader) Size(pos uint64, c cid.Cid) (uint64, error) {
	sizes, ok := r.sizes.Get(pos)
	if !ok {
		var err error
		if sizes, err = r.readSizes(pos); err != nil {
			return 0, err
		}
		r.sizes.Add(pos, sizes)
	}

	size, ok := sizes[maphash.String(sizeSeed, SizeKey(c))]
	if !ok {
		return 0, fmt.Errorf("find the size of %s in the block at position %d: %w", c, pos, ErrUnknown)
	}
	return size, nil
}

func (r *Reader) readSizes(pos uint64) (blockSizes, error) {
	b, err := r.Block(pos)
	if err != nil {
		return nil, err
	}

	sizes := blockSizes{}
	for _, el := range b.Delta.Elements {
		if !strings.HasPrefix(el.Key, identity.SizePrefix) {
			continue
		}
		if sizes[maphash.String(sizeSeed, el.Key)], err = DecodeSize(el.Value); err != nil {
			return nil, err
		}
	}
	return sizes, nil
}

// Position returns the position of a block, or -1 if it is not in the log.
func (r *Reader) Position(c cid.Cid) (int64, error) {
	b, err := r.db.Get(hashKey(indexPrefix, c))
	if errors.Is(err, store.ErrNotFound) {
		if r.snapshot != nil {
			return r.keptPosition(c)
		}
		return -1, nil
	}
	if err != nil {
		return -1, fmt.Errorf("look up block %s: %w", c, err)
	}

	pos, n := binary.Uvarint(b)
	if n <= 0 {
		return -1, fmt.Errorf("look up block %s: %w", c, errDamaged)
	}
	return int64(pos), nil
}

// Meta returns the CID, author, height and parents of the block at the given position. If
// there is no such block, the error is ErrUnknown.
func (r *Reader) Meta(pos uint64) (m Meta, err error) {
	if pos < r.KeptBlocks() {
		m, err = r.keptMeta(pos)
	} else {
		var b []byte
		if b, err = r.db.Get(positionKey(metaPrefix, pos)); errors.Is(err, store.ErrNotFound) {
			err = ErrUnknown
		}
		if err == nil {
			m, err = decodeMeta(pos, b)
		}
	}
	if err != nil {
		return m, fmt.Errorf("read the block at position %d: %w", pos, err)
	}
	return m, nil
}

// Raw returns the encoded block at a log position. For blocks in the snapshot, the error
// is ErrUnknown.
func (r *Reader) Raw(pos uint64) ([]byte, error) {
	b, err := r.db.Get(positionKey(blockPrefix, pos))
	if errors.Is(err, store.ErrNotFound) {
		err = ErrUnknown
	}
	if err == nil {
		b, err = r.compressor.decompress(b)
	}
	if err != nil {
		return nil, fmt.Errorf("read the block at position %d: %w", pos, err)
	}
	return b, nil
}

// Block returns the block at the given position. For a block in the snapshot, the result
// only contains the values that the snapshot has kept.
func (r *Reader) Block(pos uint64) (*Block, error) {
	if pos < r.KeptBlocks() {
		return r.keptBlock(pos)
	}
	raw, err := r.Raw(pos)
	if err != nil {
		return nil, err
	}
	return Decode(raw)
}

// AuthorID returns the peer ID of an author, given the field Meta.Author.
func (r *Reader) AuthorID(number uint32) (peer.ID, error) {
	b, err := r.db.Get(positionKey(authorPrefix, uint64(number)))
	if err != nil {
		return "", fmt.Errorf("read the author with the index %d: %w", number, err)
	}
	a, err := decodeAuthor(b)
	return a.ID, err
}

// Authors returns the table of authors. The field Meta.Author is an index in this table.
func (r *Reader) Authors() ([]Author, error) {
	var out []Author
	err := r.db.Scan([]byte{authorPrefix}, []byte{authorPrefix + 1}, func(_, v []byte) error {
		a, err := decodeAuthor(v)
		out = append(out, a)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read authors: %w", err)
	}
	return out, nil
}

// Missing returns the log positions of the wanted blocks and their ancestors, parents
// first. It leaves out the received blocks, their ancestors, and blocks in the snapshot.
// The error is ErrUnknown if a wanted block is not in the log.
func (r *Reader) Missing(wanted, received []cid.Cid) ([]uint64, error) {
	w := walk{r: r, first: r.KeptBlocks()}
	for _, c := range received {
		pos, err := r.Position(c)
		if err != nil {
			return nil, err
		}
		if pos >= int64(w.first) {
			w.have.add(uint64(pos))
			w.top = max(w.top, uint64(pos)+1)
		}
	}

	for _, c := range wanted {
		pos, err := r.Position(c)
		if err != nil {
			return nil, err
		}
		if pos < 0 {
			return nil, fmt.Errorf("wanted block %s: %w", c, ErrUnknown)
		}
		w.addWanted(uint64(pos))
		w.top = max(w.top, uint64(pos)+1)
	}
	return w.run()
}

// walk visits the log from the end, so it sees all descendants of a block before the
// block.
type walk struct {
	r          *Reader
	first      uint64 // position of the first block after the snapshot
	want, have bitset
	top        uint64
	open       int // number of missing blocks that were found, but not visited yet
}

func (w *walk) addWanted(pos uint64) {
	if pos >= w.first && w.want.add(pos) && !w.have.has(pos) {
		w.open++
	}
}

func (w *walk) addHad(pos uint64) {
	if pos >= w.first && w.have.add(pos) && w.want.has(pos) {
		w.open--
	}
}

func (w *walk) run() (missing []uint64, err error) {
	for pos := w.top; w.open > 0 && pos > w.first; {
		pos--
		add := w.addWanted
		switch {
		case w.have.has(pos):
			add = w.addHad
		case w.want.has(pos):
			w.open--
			missing = append(missing, pos)
		default:
			continue
		}

		m, err := w.r.Meta(pos)
		if err != nil {
			return nil, err
		}

		for _, p := range m.Parents {
			add(p)
		}
	}

	slices.Reverse(missing)
	return missing, nil
}

type bitset []uint64

func (b bitset) has(i uint64) bool { return i/64 < uint64(len(b)) && b[i/64]&(1<<(i%64)) != 0 }

// add adds a number to the set, and reports whether the number was new.
func (b *bitset) add(i uint64) bool {
	if b.has(i) {
		return false
	}
	for uint64(len(*b)) <= i/64 {
		*b = append(*b, 0)
	}
	(*b)[i/64] |= 1 << (i % 64)
	return true
}
