// Package copies determines which members should hold each pin, and which members have
// reported that they hold it.
//
// Each member publishes signed status reports. A report means: "I know all changes in
// Vector. Of the pins that the allocation under View assigns to me, I hold every one except
// the pins in Except." A report is therefore short even if the pinset is large. If a
// member lacks too many pins to list them all, the report contains the digest of the list,
// and what has changed since the previous report.
//
// Each report contains the hash of the same member's previous report, and has a higher
// sequence number. A member can therefore not change an earlier report without others
// noticing.
//
// Store keeps the reports. Coverage compares them with the present pins, and LastKnown with those that
// their authors knew.
package copies

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/text/cbor"
	"github.com/pinfold/pinfold/pinset"
)

const (
	statusReportKind = "statement"

	maxAuthors           = 8192
	maxStatusReportBytes = 512 << 10
	maxUnix              = 253402300799 // last second of the year 9999, because JSON does not support later times
)

// StatusReport is a member's report about the pins that are assigned to it.
type StatusReport struct {
	Author        peer.ID       `cbor:"-"`
	Seq           uint64        `cbor:"seq"`                // sequence number; each new report of the author has a higher one
	At            time.Time     `cbor:"-"`                  // time of the status report according to the author's clock, in whole seconds
	View          [32]byte      `cbor:"-"`                  // digest of the list of members that the author knew
	Vector        pinset.Vector `cbor:"-"`                  // the author had processed these changes of each member
	Items         uint64        `cbor:"items"`              // number of pins that are assigned to the author and held by it
	Bytes         uint64        `cbor:"bytes"`              // total size in bytes of the pins that the author holds
	Trash         uint64        `cbor:"trash,omitempty"`    // total size in bytes of the author's copies of removed pins
	Shared        uint64        `cbor:"shared,omitempty"`   // bytes that Bytes and Trash count more than once, because versions share them
	Overhead      uint64        `cbor:"over,omitempty"`     // disk space that the copies take in addition to their sizes, in bytes
	Missing       uint64        `cbor:"missing,omitempty"`  // number of pins that are assigned to the author but not held by it
	Except        Exceptions    `cbor:"-"`                  // the missing pins, and the unassigned copies that the author holds or refuses
	Refused       uint64        `cbor:"refused,omitempty"`  // number of missing pins that the author refuses, for example for lack of space
	CompleteSince time.Time     `cbor:"-"`                  // time since which the author has held all pins that are assigned to it, zero if any is missing now
	DiskAway      bool          `cbor:"nodisk,omitempty"`   // whether the author's IPFS node or its disk does not work
	Repairs       uint64        `cbor:"repairs,omitempty"`  // number of damaged copies that the author has ever repaired
	Repaired      []byte        `cbor:"repaired,omitempty"` // CID of the latest of them, or nil
	RepairedAt    int64         `cbor:"repairat,omitempty"` // time of that repair in Unix seconds
	Count         uint64        `cbor:"count,omitempty"`    // number of pins in the pinset; valid only if Digest is set
	Digest        []byte        `cbor:"digest,omitempty"`   // digest of the author's pinset at the time of the report, 32 bytes, or nil
	PrevHash      []byte        `cbor:"prev,omitempty"`     // hash of the author's previous status report, 32 bytes, or nil

	ListsSurplus bool `cbor:"surplus,omitempty"` // whether Except has all surplus copies; without it, the member may have any

	// If Except does not fit into the report, it can be described by its difference to an earlier set.
	base [32]byte // digest of that set, or zero
	diff []byte
}

type statusReportRecord struct {
	StatusReport
	At     uint64        `cbor:"at"`
	View   []byte        `cbor:"view"`
	Vector []vectorEntry `cbor:"vector"`
	Set    []byte        `cbor:"set,omitempty"`
	Size   uint64        `cbor:"size,omitempty"`
	Base   []byte        `cbor:"base,omitempty"`
	Diff   []byte        `cbor:"diff,omitempty"`
	Since  uint64        `cbor:"since,omitempty"`
}

type vectorEntry struct {
	Author []byte `cbor:"a"`
	Seq    uint64 `cbor:"s"`
	Sum    uint64 `cbor:"h"`
}

// Log compares the changes that a status report names with those that this peer has.
type Log interface {
	// KnownUpTo returns a sequence number up to which a vector includes every change of an
	// author that this peer has.
	KnownUpTo(v pinset.Vector, author peer.ID) uint64
}

// Knows reports whether the author had processed a change in the log when it made the status
// report.
func (s *StatusReport) Knows(log Log, author peer.ID, seq uint64) bool {
	return s.Vector[author].Seq >= seq && log.KnownUpTo(s.Vector, author) >= seq
}

// Used returns how many bytes of disk space the author's copies take.
func (s *StatusReport) Used() uint64 {
	return s.Bytes + s.Trash - min(s.Bytes+s.Trash, s.Shared) + s.Overhead
}

// Held returns how many pins the author holds, whether or not they are assigned to it. Until the
// entries of Except have arrived, that is an upper bound.
func (s *StatusReport) Held() uint64 {
	if !s.Except.IsKnown() {
		return s.Items + s.Except.Len() - min(s.Except.Len(), s.Missing)
	}

	// A copy can have an entry of both kinds.
	isSamePin := func(a, b uint64) bool { return a&^lastByte == b&^lastByte }
	return s.Items + uint64(len(slices.CompactFunc(s.Except.entriesOf(HeldTemporary, Surplus), isSamePin)))
}

// SameContent compares two reports, except their times and sequence numbers.
func (s *StatusReport) SameContent(o *StatusReport) bool {
	return s.View == o.View && maps.Equal(s.Vector, o.Vector) && s.Items == o.Items && s.Bytes == o.Bytes && s.Trash == o.Trash &&
		s.Shared == o.Shared && s.Overhead == o.Overhead && s.Missing == o.Missing && s.Refused == o.Refused && bytes.Equal(s.Digest, o.Digest) &&
		s.Except.Equal(o.Except) && s.DiskAway == o.DiskAway && s.ListsSurplus == o.ListsSurplus &&
		s.Repairs == o.Repairs && bytes.Equal(s.Repaired, o.Repaired)
}

// Seal signs the status report with its author's key.
func (s *StatusReport) Seal(k identity.Key, c identity.ClusterID) ([]byte, error) {
	r := statusReportRecord{
		StatusReport: *s, At: toUnix(s.At), View: s.View[:], Since: toUnix(s.CompleteSince),
		Size: s.Except.size,
	}
	if s.Except.size > 0 {
		r.Set = s.Except.digest[:]
	}
	if s.Except.FitsInReport() {
		r.Diff = s.Except.Bytes()
	} else if s.base != ([32]byte{}) {
		r.Base, r.Diff = s.base[:], s.diff
	}

	for _, id := range slices.Sorted(maps.Keys(s.Vector)) {
		r.Vector = append(r.Vector, vectorEntry{[]byte(id), s.Vector[id].Seq, s.Vector[id].Sum})
	}

	payload, err := cbor.Marshal(r)
	if err != nil {
		return nil, fmt.Errorf("sign status report: %w", err)
	}

	raw, err := identity.Seal(k, statusReportKind, c, payload)
	if err == nil && len(raw) > maxStatusReportBytes {
		err = fmt.Errorf("sign status report: it has %d bytes, the limit is %d", len(raw), maxStatusReportBytes)
	}
	return raw, err
}

// OpenStatusReport verifies and decodes a signed status report. It ignores unknown fields.
func OpenStatusReport(c identity.ClusterID, raw []byte) (*StatusReport, error) {
	if len(raw) > maxStatusReportBytes {
		return nil, fmt.Errorf("read status report: it has %d bytes, the limit is %d", len(raw), maxStatusReportBytes)
	}
	author, payload, err := identity.Unseal(statusReportKind, c, raw)
	if err != nil {
		return nil, err
	}

	var r statusReportRecord
	if _, err := cbor.UnmarshalWithExtra(payload, &r); err != nil {
		return nil, fmt.Errorf("invalid status report from %s: %w", author, err)
	}

	s, err := r.statusReport()
	if err != nil {
		return nil, fmt.Errorf("invalid status report from %s: %w", author, err)
	}

	s.Author = author
	return s, nil
}

func (r statusReportRecord) statusReport() (*StatusReport, error) {
	s := &r.StatusReport
	s.At = fromUnix(r.At)
	s.CompleteSince = fromUnix(r.Since)
	s.Vector = make(pinset.Vector, len(r.Vector))
	if r.Seq == 0 || r.At > maxUnix || r.Since > maxUnix {
		return nil, fmt.Errorf("status report number %d, or a date in it, is out of range", r.Seq)
	}
	if len(r.View) != len(s.View) || len(r.Digest) != 0 && len(r.Digest) != 32 || len(r.Vector) > maxAuthors {
		return nil, fmt.Errorf("a hash has the wrong length, or the list of known changes has more than %d entries", maxAuthors)
	}
	if n := len(r.PrevHash); n != 0 && (n != 32 || r.Seq == 1) {
		return nil, fmt.Errorf("the hash of the previous status report has %d bytes", n)
	}

	s.View = [32]byte(r.View)
	last := ""
	for _, e := range r.Vector {
		if string(e.Author) <= last {
			return nil, fmt.Errorf("the list of known changes is not sorted")
		}
		last = string(e.Author)
		s.Vector[peer.ID(last)] = pinset.DeltaSet{Seq: e.Seq, Sum: e.Sum}
	}

	if err := r.readExceptions(s); err != nil {
		return nil, fmt.Errorf("missing items: %w", err)
	}
	return s, nil
}

func (r statusReportRecord) readExceptions(s *StatusReport) (err error) {
	hasDigest := len(r.Set) == 32 && r.Size > 0 || len(r.Set) == 0 && r.Size == 0
	if !hasDigest || len(r.Base) != 0 && len(r.Base) != 32 {
		return errors.New("a digest has the wrong length")
	}
	if len(r.Diff) > maxDifference*EntryBytes {
		return fmt.Errorf("the report lists more than %d", maxDifference)
	}

	s.Except.size = r.Size
	copy(s.Except.digest[:], r.Set)
	if s.Except.FitsInReport() {
		s.Except, err = s.Except.Rebuild(Exceptions{}, r.Diff)
		return err
	}

	copy(s.base[:], r.Base)
	if s.base != ([32]byte{}) && len(r.Diff) > 0 {
		s.diff = r.Diff
	}
	_, err = parseEntries(r.Diff)
	return err
}

// describeChanges adds the difference to the author's previous set, if that is useful and short.
func (s *StatusReport) describeChanges(previous Exceptions) {
	s.base = [32]byte{}
	s.diff = nil
	if s.Except.FitsInReport() {
		return
	}
	if diff := difference(previous.entries, s.Except.entries); len(diff) > 0 && len(diff) <= maxDifference {
		s.base = previous.digest
		s.diff = EncodeEntries(diff)
	}
}

func toUnix(t time.Time) uint64 {
	if t.IsZero() {
		return 0
	}
	return uint64(min(max(t.Unix(), 0), maxUnix))
}

func fromUnix(s uint64) time.Time {
	if s == 0 {
		return time.Time{}
	}
	return time.Unix(int64(s), 0).UTC()
}
