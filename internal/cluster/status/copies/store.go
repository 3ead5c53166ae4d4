package copies

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	ds "github.com/ipfs/go-datastore"
	"github.com/ipfs/go-datastore/query"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/work/wait"
)

// Store keeps the latest status report of each member, and some earlier ones.
type Store struct {
	key       identity.Key
	cluster   identity.ClusterID
	data      ds.Datastore
	history   *history
	isMember  func(peer.ID) bool
	countPins func() uint64

	incomplete chan struct{} // signals that a report has arrived whose exceptions are not known

	version atomic.Uint64 // see Version

	signing sync.Mutex // held while this peer signs and stores a status report

	mu             sync.RWMutex
	latest         map[peer.ID]Signed
	logs           map[peer.ID]exceptionLog
	refusing       map[peer.ID]Exceptions // pins that each member refuses, according to its newest known set; contains only members that refuse pins
	temporary      map[peer.ID]Exceptions // pins that each member holds in place of offline members; contains only members with such pins
	refusalVersion uint64                 // increases each time that a member starts or stops refusing a pin
	lost           Signed                 // this peer's newest status report, if it came back from another member because this store had lost it
	replaced       map[peer.ID]replacedReport
	disputed       map[HeldBy]bool
}

// replacedReport is a report that counts while a newer one names unknown changes or exceptions.
type replacedReport struct {
	*StatusReport
	until time.Time
}

// maxReportLead is how long a report may wait for the changes and the exceptions that it names.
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
func OpenStore(ctx context.Context, data ds.Datastore, k identity.Key, c identity.ClusterID, isMember func(peer.ID) bool, countPins func() uint64) (*Store, error) {
	s := &Store{
		key: k, cluster: c, data: data, isMember: isMember, countPins: countPins, incomplete: make(chan struct{}, 1),
		latest: map[peer.ID]Signed{}, replaced: map[peer.ID]replacedReport{}, logs: map[peer.ID]exceptionLog{},
		refusing: map[peer.ID]Exceptions{}, temporary: map[peer.ID]Exceptions{}, disputed: map[HeldBy]bool{},
	}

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
			s.loadExceptions(ctx, x.Author)
			s.setLatest(Signed{x, row.Value})
		}
	}
	return s, nil
}

// setLatest replaces a member's latest status report in memory. s.mu must be held.
func (s *Store) setLatest(x Signed) {
	known := s.logs[x.Author].newest
	if !s.isOversized(x.Except) {
		x.StatusReport = withExceptions(x.StatusReport, known)
	}

	s.version.Add(1)
	s.latest[x.Author] = x
	if !x.Except.IsKnown() {
		wait.Signal(s.incomplete)
	} else if x.Except.digest != known.digest {
		s.setExceptions(x.Author, x.Except)
	}
}

// setExceptions replaces a member's newest known set. s.mu must be held.
func (s *Store) setExceptions(id peer.ID, x Exceptions) {
	log := s.logs[id]
	log.add(x)
	s.logs[id] = log

	s.temporary[id] = x.only(HeldTemporary)
	if s.temporary[id].size == 0 {
		delete(s.temporary, id)
	}

	refusing := x.only(Refused, RefusedTemporary)
	if !refusing.Equal(s.refusing[id]) {
		s.refusalVersion++
	}
	s.refusing[id] = refusing
	if refusing.size == 0 {
		delete(s.refusing, id)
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

// ReportedAt returns the time of the latest report of a present or former member, or zero.
func (s *Store) ReportedAt(id peer.ID) time.Time {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if x := s.latest[id].StatusReport; x != nil {
		return x.At
	}
	return time.Time{}
}

// ofFormerMembers returns the last reports of the peers that are no longer members.
func (s *Store) ofFormerMembers() (out []*StatusReport) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for id, x := range s.latest {
		if !s.isMember(id) {
			out = append(out, x.StatusReport)
		}
	}
	return out
}

// counted returns a member's latest report, or the one that it has recently replaced if the
// latest one is ahead of this peer, or if its exceptions are not known.
func (s *Store) counted(id peer.ID, isAhead func(*StatusReport) bool) *StatusReport {
	latest := s.Latest(id)
	s.mu.RLock()
	old, waits := s.replaced[id]
	s.mu.RUnlock()
	if !waits || latest == nil {
		return latest
	}
	if time.Now().Before(old.until) && (!latest.Except.IsKnown() || isAhead(latest)) {
		return old.StatusReport
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.latest[id].StatusReport == latest {
		s.version.Add(1)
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
		// This peer's own report has come back. After a restore from a backup, it can be one that this store has lost,
		// and Sign must continue after it. That also holds for a different report with the number of the latest one,
		// because the others ignore a second report with the same number.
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
		s.replaceLatest(Signed{x, raw})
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

// replaceLatest is like setLatest, but lets the previous report count for a while. s.mu must be held.
func (s *Store) replaceLatest(x Signed) {
	old := s.latest[x.Author].StatusReport
	s.setLatest(x)
	if old == nil {
		return
	}

	waitsAlready := time.Now().Before(s.replaced[x.Author].until)
	beginsToLackSet := old.Except.IsKnown() && !s.latest[x.Author].Except.IsKnown()
	if !waitsAlready || beginsToLackSet {
		s.replaced[x.Author] = replacedReport{old, time.Now().Add(maxReportLead)}
	}
}

// Sign signs a status report of this peer, and stores it on disk. If only the history of
// reports cannot be written (see Earlier), Sign returns the signed report together with
// the error.
func (s *Store) Sign(ctx context.Context, x StatusReport) ([]byte, error) {
	s.signing.Lock()
	defer s.signing.Unlock()
	s.mu.RLock()
	previous := s.latest[s.key.ID()]
	known := s.logs[s.key.ID()].newest
	if s.lost.seq() > previous.seq() {
		previous = s.lost
	}

	s.mu.RUnlock()
	x.Author = s.key.ID()
	x.Seq = previous.seq() + 1
	x.PrevHash = nil
	if previous.Raw != nil {
		hash := HashOf(previous.Raw)
		x.PrevHash = hash[:]
	}

	x.describeChanges(known)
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
func (s *Store) Refusing(hash uint64) []peer.ID {
	return s.membersWith(s.refusing, func(_ peer.ID, x Exceptions) bool { return x.Refuses(hash) })
}

// TemporaryHolders returns the members that hold a temporary copy of a pin, sorted by id.
func (s *Store) TemporaryHolders(hash uint64) []peer.ID {
	return s.membersWith(s.temporary, func(id peer.ID, x Exceptions) bool { return x.Has(hash, HeldTemporary) && s.setCounts(id) })
}

// setCounts reports whether a member's newest known set belongs to a report that counts. s.mu must be held.
func (s *Store) setCounts(id peer.ID) bool {
	old := s.replaced[id]
	return s.latest[id].Except.IsKnown() || time.Now().Before(old.until) && old.Except.IsKnown()
}

func (s *Store) membersWith(sets map[peer.ID]Exceptions, matches func(peer.ID, Exceptions) bool) (out []peer.ID) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for id, x := range sets {
		if matches(id, x) && s.isMember(id) {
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

// RefusedAndTemporary returns the pins for which Refusing and TemporaryHolders name a member.
func (s *Store) RefusedAndTemporary(id peer.ID) (refused, temporary Exceptions) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if x, ok := s.temporary[id]; ok && s.setCounts(id) {
		temporary = x
	}
	return s.refusing[id], temporary
}

// Version returns a number that changes when a report arrives or begins to count, and with each dispute.
func (s *Store) Version() uint64 { return s.version.Load() }
