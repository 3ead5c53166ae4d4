package copies

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sync"
	"time"

	ds "github.com/ipfs/go-datastore"
	"github.com/ipfs/go-datastore/query"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/identity"
)

// Store keeps the latest status report of each member, and some earlier ones.
type Store struct {
	key      identity.Key
	cluster  identity.ClusterID
	data     ds.Datastore
	history  *history
	isMember func(peer.ID) bool

	signing sync.Mutex // held while this peer signs and stores a status report

	mu             sync.RWMutex
	latest         map[peer.ID]Signed
	refusing       map[peer.ID]HashSet // pins that each member refuses, according to its latest status report; contains only members that refuse pins
	temporary      map[peer.ID]HashSet // pins that each member holds in place of offline members; contains only members with such pins
	refusalVersion uint64              // increases each time that a member starts or stops refusing a pin
	lost           Signed              // this peer's newest status report, if it came back from another member because this store had lost it
	replaced       map[peer.ID]replacedReport
	disputed       map[heldBy]bool
}

// replacedReport is a report that counts while a newer one names unknown changes.
type replacedReport struct {
	*StatusReport
	until time.Time
}

// maxReportLead is how long a report may wait for the changes that it names.
const maxReportLead = time.Minute

// Signed is a status report together with its signed encoding. Both are nil if the member
// has not sent a report yet.
type Signed struct {
	*StatusReport
	Raw []byte
}

func (s Signed) seq() uint64 {
	if s.StatusReport == nil {
		return 0
	}
	return s.Seq
}

const statusReportPrefix = "/statement/"

func statusReportKey(id peer.ID) ds.Key { return ds.RawKey(statusReportPrefix + id.String()) }

// OpenStore reads the stored reports. It skips damaged ones, because there will be new
// ones.
func OpenStore(ctx context.Context, data ds.Datastore, k identity.Key, c identity.ClusterID, isMember func(peer.ID) bool) (*Store, error) {
	s := &Store{key: k, cluster: c, data: data, isMember: isMember, latest: map[peer.ID]Signed{}, replaced: map[peer.ID]replacedReport{}, refusing: map[peer.ID]HashSet{}, temporary: map[peer.ID]HashSet{}}
	s.disputed = map[heldBy]bool{}
	var err error
	if s.history, err = openHistory(ctx, data); err != nil {
		return nil, err
	}

	rows, err := data.Query(ctx, query.Query{Prefix: statusReportPrefix})
	if err != nil {
		return nil, fmt.Errorf("read status reports: %w", err)
	}
	defer rows.Close()

	for row := range rows.Next() {
		if row.Error != nil {
			return nil, fmt.Errorf("read status reports: %w", row.Error)
		}
		if x, err := OpenStatusReport(c, row.Value); err == nil && statusReportKey(x.Author).String() == row.Key {
			s.setLatest(Signed{x, row.Value})
		}
	}
	return s, nil
}

// setLatest replaces a member's latest status report in memory. s.mu must be held.
func (s *Store) setLatest(x Signed) {
	s.latest[x.Author] = x
	s.temporary[x.Author] = x.Temporary
	if x.Temporary.bits == 0 {
		delete(s.temporary, x.Author)
	}
	if x.Refusing.Equal(s.refusing[x.Author]) {
		return
	}

	s.refusalVersion++
	s.refusing[x.Author] = x.Refusing
	if x.Refusing.bits == 0 {
		delete(s.refusing, x.Author)
	}
}

// Seqs returns the sequence number of each member's latest status report.
func (s *Store) Seqs() map[peer.ID]uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	out := make(map[peer.ID]uint64, len(s.latest))
	for id, x := range s.latest {
		if s.isMember(id) {
			out[id] = x.Seq
		}
	}
	return out
}

// Latest returns a member's latest report, or nil. The caller must not change it.
func (s *Store) Latest(id peer.ID) *StatusReport {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if !s.isMember(id) {
		return nil
	}
	return s.latest[id].StatusReport
}

// counted returns a member's latest report, or the one that it has recently replaced if the
// latest one is ahead of this peer.
func (s *Store) counted(id peer.ID, isAhead func(*StatusReport) bool) *StatusReport {
	latest := s.Latest(id)
	s.mu.RLock()
	old, waits := s.replaced[id]
	s.mu.RUnlock()
	if !waits || latest == nil {
		return latest
	}
	if time.Now().Before(old.until) && isAhead(latest) {
		return old.StatusReport
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.latest[id].StatusReport == latest {
		delete(s.replaced, id)
	}
	return latest
}

// LatestRaw returns the signed bytes of the latest report of a present or former member.
func (s *Store) LatestRaw(id peer.ID) []byte {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.latest[id].Raw
}

// ErrNotSaved means that a status report is valid, but could not be written to disk.
var ErrNotSaved = errors.New("cannot save a status report")

// Accept verifies and stores a status report from another member. isNew is true for the
// newest report of its author, even after ErrNotSaved.
func (s *Store) Accept(ctx context.Context, raw []byte) (isNew bool, err error) {
	x, err := OpenStatusReport(s.cluster, raw)
	if err != nil {
		return false, err
	}

	raw = bytes.Clone(raw)
	s.mu.Lock()
	switch {
	case x.Author == s.key.ID():
		// Others ignore a second report with the same number, so that one is lost, too.
		if own := s.latest[x.Author]; x.Seq > s.lost.seq() && x.Seq >= own.seq() && !bytes.Equal(raw, own.Raw) {
			s.lost = Signed{x, raw}
		}
		s.mu.Unlock()
		return false, nil
	case !s.isMember(x.Author):
		s.mu.Unlock()
		return false, nil
	}

	if isNew = x.Seq > s.latest[x.Author].seq(); isNew {
		if old := s.latest[x.Author].StatusReport; old != nil && !time.Now().Before(s.replaced[x.Author].until) {
			s.replaced[x.Author] = replacedReport{old, time.Now().Add(maxReportLead)}
		}
		s.setLatest(Signed{x, raw})
	}

	s.mu.Unlock()
	if isNew {
		if err := s.data.Put(ctx, statusReportKey(x.Author), raw); err != nil {
			return true, fmt.Errorf("%w: %w", ErrNotSaved, err)
		}
	}
	if err := s.history.add(ctx, x.Author, x.Seq, raw); err != nil {
		return isNew, fmt.Errorf("%w: %w", ErrNotSaved, err)
	}
	return isNew, nil
}

// Sign signs a status report of this peer, and stores it on disk. If only the history of
// reports cannot be written (see Earlier), Sign returns the signed report together with
// the error.
func (s *Store) Sign(ctx context.Context, x StatusReport) ([]byte, error) {
	s.signing.Lock()
	defer s.signing.Unlock()
	s.mu.RLock()
	previous := s.latest[s.key.ID()]
	if s.lost.seq() > previous.seq() {
		previous = s.lost
	}

	s.mu.RUnlock()
	x.Author, x.Seq, x.PrevHash = s.key.ID(), previous.seq()+1, nil
	if previous.Raw != nil {
		hash := HashOf(previous.Raw)
		x.PrevHash = hash[:]
	}

	raw, err := x.Seal(s.key, s.cluster)
	if err != nil {
		return nil, err
	}

	key := statusReportKey(x.Author)
	if err := errors.Join(s.data.Put(ctx, key, raw), s.data.Sync(ctx, key)); err != nil {
		return nil, fmt.Errorf("store status report: %w", err)
	}

	s.mu.Lock()
	s.setLatest(Signed{&x, raw})
	s.mu.Unlock()
	return raw, s.history.add(ctx, x.Author, x.Seq, raw)
}

// IsBehind reports whether other members have a newer report of this peer than this
// store. This peer must then sign a new report.
func (s *Store) IsBehind() bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.lost.seq() >= max(1, s.latest[s.key.ID()].seq())
}

// Refusing returns the members that refuse to hold a pin, sorted by id.
func (s *Store) Refusing(hash uint64) []peer.ID { return s.membersWith(s.refusing, hash) }

// TemporaryHolders returns the members that hold a temporary copy of a pin, sorted by id.
func (s *Store) TemporaryHolders(hash uint64) []peer.ID { return s.membersWith(s.temporary, hash) }

func (s *Store) membersWith(sets map[peer.ID]HashSet, hash uint64) (out []peer.ID) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for id, x := range sets {
		if x.Has(hash) && s.isMember(id) {
			out = append(out, id)
		}
	}
	slices.Sort(out)
	return out
}

// RefusalVersion returns a number that changes when a member starts or stops refusing a
// pin.
func (s *Store) RefusalVersion() uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.refusalVersion
}

// MaxHashes is the maximum number of hashes in a HashSet.
const MaxHashes = 4096

// ItemHash returns the short hash of a CID in a HashSet. Different CIDs can share a hash.
func ItemHash(h multihash.Multihash) uint64 {
	sum := sha256.Sum256(append([]byte("pinfold/exception/1"), h...))
	return binary.BigEndian.Uint64(sum[:])
}

// HashSet is a compact set of CID hashes. A large set can also match hashes that were
// never added.
type HashSet struct {
	bits     uint // number of bits that the set keeps of each hash; 64 for complete hashes, 0 for an empty set
	prefixes []uint64
}

// NewHashSet returns a set that contains all of the given hashes.
func NewHashSet(hashes iter.Seq[uint64]) HashSet {
	x := HashSet{bits: 64}
	shrink := func() {
		slices.Sort(x.prefixes)
		x.prefixes = slices.Compact(x.prefixes)
		for len(x.prefixes) > MaxHashes {
			x.bits--
			for i := range x.prefixes {
				x.prefixes[i] &= x.mask()
			}
			x.prefixes = slices.Compact(x.prefixes)
		}
	}

	for h := range hashes {
		if x.prefixes = append(x.prefixes, h&x.mask()); len(x.prefixes) >= 4*MaxHashes {
			shrink()
		}
	}

	shrink()
	if len(x.prefixes) == 0 {
		return HashSet{}
	}
	return x
}

// WithExact returns a copy of the set with the given hashes added, up to MaxHashes.
func (x HashSet) WithExact(hashes iter.Seq[uint64]) HashSet {
	if !x.IsExact() {
		return x
	}
	out := slices.Clone(x.prefixes)
	for h := range hashes {
		if len(out) >= MaxHashes {
			break
		}
		if !x.Has(h) {
			out = append(out, h)
		}
	}

	if len(out) == 0 {
		return HashSet{}
	}
	slices.Sort(out)
	return HashSet{bits: 64, prefixes: slices.Compact(out)}
}

func (x HashSet) mask() uint64 { return ^uint64(0) << (64 - x.bits) }

// Has reports whether the set contains the hash of a CID.
func (x HashSet) Has(hash uint64) bool {
	if x.bits == 0 {
		return false
	}
	_, found := slices.BinarySearch(x.prefixes, hash&x.mask())
	return found
}

// IsExact reports whether the set contains complete hashes. A large set contains only the
// first bits of each.
func (x HashSet) IsExact() bool { return x.bits == 0 || x.bits == 64 }

// Equal reports whether two sets contain the same hashes.
func (x HashSet) Equal(y HashSet) bool {
	return x.bits == y.bits && slices.Equal(x.prefixes, y.prefixes)
}

func (x HashSet) bytes() []byte {
	b := make([]byte, 0, 8*len(x.prefixes))
	for _, p := range x.prefixes {
		b = binary.BigEndian.AppendUint64(b, p)
	}
	return b
}

func parseHashSet(bits uint64, b []byte) (HashSet, error) {
	if bits > 64 || len(b)%8 != 0 || len(b) > 8*MaxHashes || (bits == 0) != (len(b) == 0) {
		return HashSet{}, fmt.Errorf("the list of CID hashes has an invalid length of %d bytes", len(b))
	}
	x := HashSet{bits: uint(bits)}
	for i := 0; i < len(b); i += 8 {
		p := binary.BigEndian.Uint64(b[i:])
		if p&^x.mask() != 0 || i > 0 && p <= x.prefixes[len(x.prefixes)-1] {
			return HashSet{}, fmt.Errorf("the CID hashes are not sorted, or longer than %d bits", bits)
		}
		x.prefixes = append(x.prefixes, p)
	}
	return x, nil
}
