package save

import (
	"hash/maphash"
	"math"
	"sync"
	"sync/atomic"

	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

// A few blocks can stand for any number of bytes and files, because they can link to each other many times.
// So a saver looks at the free space before it writes, and skips what cannot fit.

const (
	entryCost = 4 << 10  // what a file or directory takes besides its content
	fewBytes  = 16 << 20 // what a directory may repeat before a saver measures it
)

// room is the free space of a disk, without what running downloads will take.
type room struct{ reserved atomic.Uint64 }

// reserve returns an error if some bytes do not fit into a directory. Otherwise, call release after writing them.
func (r *room) reserve(dir *targetDir, bytes uint64) (release func(), err error) {
	if bytes == 0 {
		return func() {}, nil
	}

	bytes = sum(bytes, entryCost)
	free, err := disk.Free(dir.Name())
	if err == nil && bytes > free-min(free, r.reserved.Load()) { // if the free space is unknown, only trying helps
		return nil, pinset.Errorf(pinset.KindRefused, "it needs %s, and this disk has room for %s",
			pinset.FormatSize(bytes), pinset.FormatSize(free-min(free, r.reserved.Load())))
	}
	r.reserved.Add(bytes)
	return func() { r.reserved.Add(-bytes) }, nil
}

// repeats finds the entries that occur more than once below a directory. It is safe for concurrent use.
type repeats struct {
	check func() error // says whether all of them fit

	mu    sync.Mutex
	seed  maphash.Seed
	seen  map[uint64]bool // hashes of CIDs
	bytes uint64          // taken by the repeated entries so far
}

func (s *saver) newRepeats(top entry) *repeats {
	check := func() error {
		u := unfolding{saver: s, sizes: map[string]uint64{}}
		u.sizeOf(top)
		release, err := s.room.reserve(top.dir, u.repeated)
		if err != nil {
			return pinset.Errorf(pinset.KindRefused, "%q repeats the same data so often that %v", top.name, err)
		}
		release()
		return nil
	}
	return &repeats{check: sync.OnceValue(check), seed: maphash.MakeSeed(), seen: map[uint64]bool{}}
}

// admit returns an error if an entry is a repetition, and the repetitions together do not fit. r can be nil.
func (r *repeats) admit(e entry) error {
	if r == nil || e.CID == "" {
		return nil
	}

	r.mu.Lock()
	hash := maphash.String(r.seed, e.CID)
	isRepeated := r.seen[hash]
	r.seen[hash] = true
	if isRepeated {
		r.bytes = sum(r.bytes, e.cost())
	}
	areMany := r.bytes > fewBytes
	r.mu.Unlock()

	if isRepeated && areMany {
		return r.check()
	}
	return nil
}

// cost returns the bytes that an entry takes on a disk, without those of its own entries.
func (e entry) cost() uint64 {
	if e.Dir {
		return entryCost
	}
	return sum(e.Size, entryCost)
}

// unfolding measures a directory, and lists each of its subdirectories only once.
type unfolding struct {
	*saver
	sizes    map[string]uint64 // by CID
	repeated uint64            // bytes of all occurrences but the first
}

func (u *unfolding) sizeOf(e entry) uint64 {
	if size, isKnown := u.sizes[e.CID]; isKnown {
		u.repeated = sum(u.repeated, size)
		return size
	}

	size := e.cost()
	if e.Dir {
		var children []entry // the peer does not wait long for a reader
		for child, err := range u.entriesOf(e) {
			if err != nil { // saving the directory reports that
				break
			}
			child.Content = nil
			children = append(children, child)
		}
		for _, child := range children {
			size = sum(size, u.sizeOf(child))
		}
	}

	if e.CID != "" {
		u.sizes[e.CID] = size
	}
	return size
}

// sum returns a+b, or the largest number if that is too large.
func sum(a, b uint64) uint64 { return a + min(b, math.MaxUint64-a) }
