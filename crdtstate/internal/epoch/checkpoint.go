package epoch

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"math"

	"lukechampine.com/blake3/guts"

	"github.com/pinfold/pinfold/crdtstate/internal/blocklog"
	"github.com/pinfold/pinfold/crdtstate/internal/store"
)

// Prefixes of the keys in the store, in addition to the keys of packages blocklog and
// merge. The rest of each key is the index that the comment names.
const (
	checkpointKey = 'c'
	hashKey       = 'd' // number of the last commit, and the hash of all current keys and values; written by SaveHash
	controlKey    = 'a' // sets of control blocks (blocks that change members, roles or the policy), indexed by SetID; a set contains the positions of its blocks
	unsignedKey   = 'q' // deltas that this peer must sign again (see KeepUnsent), indexed by number
	downloadKey   = 'w' // see Epoch.LastDownload

	// Do not use the prefix 'j'. Existing stores can have other data under it.
)

var errDamaged = errors.New("damaged record")

// checkpoint describes the state after the last complete commit. After a crash, the store
// can contain more blocks.
type checkpoint struct {
	Blocks    uint64 // number of blocks in the log
	Commit    uint64 // number of the commit, counted from 1
	Pins      uint64
	Set       blocklog.SetID // identifies the set of all control blocks (blocks that change members, roles or the policy)
	Heads     []Head         // sorted by CID; only Pos and Height are stored
	Changes   uint64         // how many values were set or removed since the snapshot
	Uncounted bool           // true if Open has to compute Pins and the hash of the state; SaveHash sets it to false
}

const checkpointVersion = 1

func (c checkpoint) encode() []byte {
	b := append(make([]byte, 0, 64), checkpointVersion)
	b = append(b, c.Set[:]...)
	flags := uint64(0)
	if c.Uncounted {
		flags = 1
	}

	for _, v := range []uint64{flags, c.Blocks, c.Commit, c.Pins, uint64(len(c.Heads))} {
		b = binary.AppendUvarint(b, v)
	}
	for _, h := range c.Heads {
		b = binary.AppendUvarint(b, h.Pos)
		b = binary.AppendUvarint(b, h.Height)
	}
	return binary.AppendUvarint(b, c.Changes)
}

func decodeCheckpoint(b []byte) (c checkpoint, err error) {
	if len(b) < 1+len(c.Set) || b[0] != checkpointVersion {
		return c, errDamaged
	}
	c.Set = blocklog.SetID(b[1:])
	b = b[1+len(c.Set):]
	next := func() uint64 {
		v, n := binary.Uvarint(b)
		if n <= 0 {
			err = errDamaged
			return 0
		}
		b = b[n:]
		return v
	}

	c.Uncounted = next() == 1
	c.Blocks = next()
	c.Commit = next()
	c.Pins = next()
	for n := next(); n > 0 && err == nil; n-- {
		c.Heads = append(c.Heads, Head{Pos: next(), Height: next()})
	}

	c.Changes = next()
	return c, err
}

func readCheckpoint(db store.DB) (checkpoint, error) {
	b, err := db.Get([]byte{checkpointKey})
	if errors.Is(err, store.ErrNotFound) {
		return checkpoint{}, nil
	}
	if err != nil {
		return checkpoint{}, err
	}
	return decodeCheckpoint(b)
}

// readHash returns the hash of the state that SaveHash has stored. After a crash, this hash can be
// missing or outdated. Then found is false, and the caller must compute the hash.
func readHash(db store.DB, c checkpoint) (h SetHash, found bool, err error) {
	if c.Commit == 0 {
		return h, true, nil
	}
	b, err := db.Get([]byte{hashKey})
	if errors.Is(err, store.ErrNotFound) {
		return h, false, nil
	}
	found = err == nil && !c.Uncounted && len(b) == 8+len(h) && binary.BigEndian.Uint64(b) == c.Commit
	if found {
		copy(h[:], b[8:])
	}
	return h, found, err
}

// SetHash is a hash of a set. It does not depend on the order in which entries are added
// and removed. The algorithm is LtHash16 with 1,024 lanes over BLAKE3 (Bellare and
// Micciancio 1997; Lewi, Kim, Maykov, Weis 2019, https://eprint.iacr.org/2019/227). The
// zero SetHash is the hash of the empty set.
type SetHash [2048]byte

// EntryHash is the hash of a key with its value.
type EntryHash [32]byte

// HashEntry returns the hash of a key with its value.
func HashEntry(key string, value []byte) EntryHash {
	b := make([]byte, 0, 512)
	b = binary.LittleEndian.AppendUint32(b, uint32(len(key)))
	b = append(b, key...)
	b = append(b, value...)
	return sha256.Sum256(b)
}

// Add adds an entry to the hashed set, which must not contain the entry yet.
func (s *SetHash) Add(e EntryHash) { s.addMultiple(e, 1) }

// Remove removes an entry from the hashed set, which must contain the entry.
func (s *SetHash) Remove(e EntryHash) { s.addMultiple(e, math.MaxUint16) } // in uint16 arithmetic, this is the factor -1

func (s *SetHash) addMultiple(e EntryHash, factor uint16) {
	var lanes SetHash
	e.expand(&lanes)
	for i := 0; i < len(s); i += 2 {
		sum := binary.LittleEndian.Uint16(s[i:]) + factor*binary.LittleEndian.Uint16(lanes[i:])
		binary.LittleEndian.PutUint16(s[i:], sum)
	}
}

// Digest returns the SHA-256 hash of s.
func (s *SetHash) Digest() [32]byte { return sha256.Sum256(s[:]) }

// expand computes 2 KiB of BLAKE3 output for an entry. A blake3.Hasher would give the same
// result, but take much longer, because it allocates 16 KiB.
func (e EntryHash) expand(out *SetHash) {
	n := guts.CompressSlice(e[:], &guts.IV, 0, 0)
	n.Flags |= guts.FlagRoot
	const step = guts.MaxSIMD * guts.BlockSize
	for i := 0; i < len(out); i += step {
		n.Counter = uint64(i / guts.BlockSize)
		guts.CompressBlocks((*[step]byte)(out[i:]), n)
	}
}
