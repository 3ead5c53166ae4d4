package copies

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	ds "github.com/ipfs/go-datastore"
	"github.com/libp2p/go-libp2p/core/peer"
)

const (
	maxDifference = 512              // number of entries that a status report can contain
	maxRevisions  = 64               // number of earlier sets of a member that this peer can rebuild
	saveInterval  = 10 * time.Minute // minimum time between two writes of a member's set

	// spareEntries is how many entries a set may have beyond two for each pin. The number of pins
	// leaves out parts and other derived pins, and a member may know pins that this peer does not.
	spareEntries = 1 << 21
)

// exceptionLog contains the newest set of one member that this peer knows, and the way back
// to some earlier ones. The zero value contains the empty set.
type exceptionLog struct {
	newest  Exceptions
	earlier []revision // the oldest first

	saved   [32]byte // digest of the set on disk
	savedAt time.Time
}

// revision is an earlier set, described by its difference to the next one.
type revision struct {
	digest [32]byte
	diff   []uint64
}

// add makes a known set the newest one.
func (l *exceptionLog) add(x Exceptions) {
	if x.digest == l.newest.digest {
		return
	}
	l.earlier = append(l.earlier, revision{l.newest.digest, difference(l.newest.entries, x.entries)})
	l.newest = x

	// The last revision always stays, because a member may be about to ask for it. The others
	// may take as much memory as the set itself.
	first := len(l.earlier) - 1
	entries := uint64(0)
	for first > 0 && len(l.earlier)-first < maxRevisions {
		entries += uint64(len(l.earlier[first-1].diff))
		if entries > x.size {
			break
		}
		first--
	}
	l.earlier = slices.Clone(l.earlier[first:])
}

// find returns the entries of the set with a digest.
func (l *exceptionLog) find(digest [32]byte) (entries []uint64, ok bool) {
	if digest == l.newest.digest {
		return l.newest.entries, true
	}

	var diff []uint64
	for _, r := range slices.Backward(l.earlier) {
		diff = difference(diff, r.diff)
		if r.digest == digest {
			return difference(l.newest.entries, diff), true
		}
	}
	return nil, false
}

// withExceptions returns a report with the entries of its set, if these follow from a known set.
// Otherwise, it returns r itself.
func withExceptions(r *StatusReport, known Exceptions) *StatusReport {
	if r.Except.IsKnown() || !known.IsKnown() {
		return r
	}

	out := *r
	if known.digest == r.Except.digest && known.size == r.Except.size {
		out.Except = known
		return &out
	}
	if r.base != known.digest {
		return r
	}

	var err error
	if out.Except, err = r.Except.Rebuild(known, r.diff); err != nil {
		return r
	}
	return &out
}

// isOversized reports whether a set is far larger than the pinset.
func (s *Store) isOversized(x Exceptions) bool { return x.size > 2*s.countPins()+spareEntries }

// Incomplete is a member's latest status report, of which this peer does not know the exceptions.
type Incomplete struct {
	*StatusReport
	Base Exceptions // the member's newest set that this peer knows
}

// Incomplete returns the reports whose exceptions this peer has to fetch. It leaves out oversized sets.
func (s *Store) Incomplete() (out []Incomplete) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for id, x := range s.latest {
		if !x.Except.IsKnown() && s.isMember(id) && !s.isOversized(x.Except) {
			out = append(out, Incomplete{x.StatusReport, s.logs[id].newest})
		}
	}
	return out
}

// NewlyIncomplete returns a channel that gets a value when a report arrives whose exceptions are not known.
func (s *Store) NewlyIncomplete() <-chan struct{} { return s.incomplete }

// Complete stores the exceptions of a report that Incomplete has returned. They must be the result
// of Rebuild.
func (s *Store) Complete(r *StatusReport, x Exceptions) {
	complete := withExceptions(r, x)
	s.mu.Lock()
	defer s.mu.Unlock()
	latest := s.latest[r.Author]
	if latest.Except.IsKnown() {
		return
	}

	// A busy member has already sent its next report. This one then counts meanwhile.
	if latest.Seq > r.Seq {
		s.replaced[r.Author] = replacedReport{complete, time.Now().Add(maxReportLead)}
	}
	s.setExceptions(r.Author, x)
	s.setLatest(latest)
}

// Difference returns what turns the set with the digest have into a member's set with the digest
// want. If isWhole is true, the result is that set itself. ok is false if this peer does not know it.
func (s *Store) Difference(id peer.ID, have, want [32]byte) (entries []uint64, isWhole, ok bool) {
	s.mu.RLock()
	log := s.logs[id]
	s.mu.RUnlock()

	wanted, ok := log.find(want)
	if !ok {
		return nil, false, false
	}
	if base, ok := log.find(have); ok {
		if diff := difference(base, wanted); len(diff) < len(wanted) {
			return diff, false, true
		}
	}
	return wanted, true, true
}

func exceptionsKey(id peer.ID) ds.Key { return ds.RawKey("/exceptions/" + id.String()) }

// loadExceptions reads a member's saved set. It ignores a damaged one, which can be fetched again.
func (s *Store) loadExceptions(ctx context.Context, id peer.ID) {
	b, err := s.data.Get(ctx, exceptionsKey(id))
	if err != nil {
		return
	}
	if entries, err := parseEntries(b); err == nil {
		x := exceptionsOf(entries)
		s.logs[id] = exceptionLog{newest: x, saved: x.digest}
		s.setExceptions(id, x)
	}
}

// SaveExceptions writes the sets that have changed to disk, so that the copies of an offline member
// still count after a restart. Unless all is true, it skips those that it has written recently.
func (s *Store) SaveExceptions(ctx context.Context, all bool) error {
	due := map[peer.ID]Exceptions{}
	s.mu.RLock()
	for id, log := range s.logs {
		x := log.newest

		// A small set is saved as a part of its report, and that of a former member is not needed. The empty set then
		// replaces what is on the disk.
		if x.FitsInReport() || !s.isMember(id) {
			x = Exceptions{}
		}
		if x.digest != log.saved && (all || time.Since(log.savedAt) >= saveInterval) {
			due[id] = x
		}
	}
	s.mu.RUnlock()

	var errs []error
	for id, x := range due {
		errs = append(errs, s.saveExceptions(ctx, id, x))
	}
	return errors.Join(errs...)
}

func (s *Store) saveExceptions(ctx context.Context, id peer.ID, x Exceptions) error {
	if err := s.data.Put(ctx, exceptionsKey(id), x.Bytes()); err != nil {
		return fmt.Errorf("save the list of missing items: %w", err)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	log := s.logs[id]
	log.saved = x.digest
	log.savedAt = time.Now()
	s.logs[id] = log
	return nil
}
