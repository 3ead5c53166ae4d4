package volunteer

import (
	"context"
	"encoding/binary"
	"errors"
	"time"

	ds "github.com/ipfs/go-datastore"
	"github.com/ipfs/go-datastore/query"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/storage/stored"
	"github.com/pinfold/pinfold/internal/text/cbor"
	"github.com/pinfold/pinfold/pinset"
)

const (
	maxVolunteers = 2000
	maxTallyBytes = 200_000_000 // for the bits of all volunteers; above 400,000 units, it allows fewer volunteers

	// maxSilence is the time without a check-in after which a volunteer's claims end. It is several
	// times checkInInterval, so that a volunteer can miss some.
	maxSilence = 7 * 24 * time.Hour
)

const (
	tallyPrefix   = "/tally"
	recordsPrefix = tallyPrefix + "/volunteers"
)

// tally is the publisher's count of what volunteers claim. The last check-in of each one is on
// this peer's disk, and never in the replicated state. Memory has only the totals of each unit.
// A tally is not safe for concurrent use.
type tally struct {
	store      ds.Datastore
	uptime     time.Duration // total time for which volunteers could reach this peer
	numbering  numbering
	rows       []int       // the number of the unit in each row of the newest list
	totals     []unitTotal // by number
	volunteers map[peer.ID]lastSeen
}

// unitTotal adds up the check-ins for one unit.
type unitTotal struct {
	claims   uint16
	copies   uint16
	hasFirst bool
}

// lastSeen describes a volunteer's last check-in.
type lastSeen struct {
	Nickname string        `cbor:"name,omitempty"`
	Sent     int64         `cbor:"sent"`   // the time in the request
	At       int64         `cbor:"at"`     // by this peer's clock, in Unix seconds
	Uptime   time.Duration `cbor:"uptime"` // of the tally
}

// checkInRecord is a check-in on the disk. It names units by their numbers.
type checkInRecord struct {
	Seen       lastSeen `cbor:"seen"`
	Generation uint32   `cbor:"generation"` // of the numbering
	Claim      bitset   `cbor:"claim"`
	Have       bitset   `cbor:"have"`
	First      []byte   `cbor:"first"` // four bytes for each unit of which the volunteer is the first
}

func (r checkInRecord) firsts(yield func(int) bool) {
	for rest := r.First; len(rest) >= 4; rest = rest[4:] {
		if !yield(int(binary.BigEndian.Uint32(rest))) {
			return
		}
	}
}

func recordKey(id peer.ID) ds.Key { return ds.RawKey(recordsPrefix + "/" + id.String()) }

func storedRecord(store ds.Datastore, id peer.ID) stored.Value[checkInRecord] {
	return stored.CBOR[checkInRecord](store, recordKey(id))
}

func (t *tally) storedNumbering() stored.Value[savedNumbering] {
	return stored.CBOR[savedNumbering](t.store, ds.NewKey(tallyPrefix+"/numbering"))
}

func (t *tally) storedUptime() stored.Value[time.Duration] {
	return stored.CBOR[time.Duration](t.store, ds.NewKey(tallyPrefix+"/uptime"))
}

// loadTally reads the stored check-ins. It deletes damaged ones, which the volunteers replace
// within a day. Call setUnits before record.
func loadTally(ctx context.Context, store ds.Datastore) (*tally, error) {
	t := &tally{store: store, volunteers: map[peer.ID]lastSeen{}}
	saved, err := t.storedNumbering().Load(ctx)
	if err != nil {
		return nil, err
	}
	t.numbering = saved.decode()
	t.totals = make([]unitTotal, len(t.numbering.slots))
	if t.uptime, err = t.storedUptime().Load(ctx); err != nil {
		return nil, err
	}

	for e, err := range ds.QueryIter(ctx, store, query.Query{Prefix: recordsPrefix}) {
		if err != nil {
			return nil, err
		}

		var r checkInRecord
		key := ds.RawKey(e.Key)
		id, err := peer.Decode(key.BaseNamespace())
		if errors.Join(err, cbor.Unmarshal(e.Value, &r)) != nil || r.Generation > t.numbering.generation {
			if err := store.Delete(ctx, key); err != nil {
				return nil, err
			}
			continue
		}

		t.volunteers[id] = r.Seen
		t.uptime = max(t.uptime, r.Seen.Uptime)
		t.count(r, +1)
	}
	return t, nil
}

// eraseTally deletes all that a tally has stored.
func eraseTally(ctx context.Context, store ds.Datastore) error {
	for e, err := range ds.QueryIter(ctx, store, query.Query{Prefix: tallyPrefix, KeysOnly: true}) {
		if err == nil {
			err = store.Delete(ctx, ds.RawKey(e.Key))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// setUnits makes the bits of later check-ins follow the table of a new list.
func (t *tally) setUnits(ctx context.Context, placementKeys []pinset.PlacementKey) error {
	next := t.numbering.next(placementKeys)
	if next.generation != t.numbering.generation {
		if err := t.storedNumbering().SaveAndSync(ctx, next.encode()); err != nil {
			return err
		}
	}

	totals := make([]unitTotal, len(next.slots))
	t.rows = make([]int, len(placementKeys))
	for row, p := range placementKeys {
		number := next.numbers[p]
		t.rows[row] = number
		if next.isUnchanged(number, t.numbering.generation) {
			totals[number] = t.totals[number]
		}
	}

	t.numbering = next
	t.totals = totals
	return nil
}

// count adds a check-in to the totals if sign is +1, and takes it out if sign is -1.
func (t *tally) count(r checkInRecord, sign int) {
	for number := range r.Claim.all() {
		if !t.numbering.isUnchanged(number, r.Generation) {
			continue
		}
		t.totals[number].claims += uint16(sign)
		if r.Have.has(number) {
			t.totals[number].copies += uint16(sign)
		}
	}

	for number := range r.firsts {
		if t.numbering.isUnchanged(number, r.Generation) {
			t.totals[number].hasFirst = sign > 0
		}
	}
}

// capacity returns how many volunteers the tally can count.
func (t *tally) capacity() int {
	return min(maxVolunteers, maxTallyBytes/max(1, 2*bitsetSize(len(t.totals))))
}

// record replaces a volunteer's claims. It returns the rows that are gaps, or of which the
// volunteer is the first. It returns none unless it has stored the claims, because all volunteers
// would otherwise take the same gaps.
func (t *tally) record(ctx context.Context, id peer.ID, told claims, now time.Time) (needed bitset, err error) {
	others := len(t.volunteers)
	if last, known := t.volunteers[id]; known {
		others--
		if told.time <= last.Sent {
			return nil, refusedOld
		}
	}
	if others >= t.capacity() { // a known volunteer loses its place if the list has outgrown the disk limit
		return nil, errors.Join(refusedFull, t.forget(ctx, id))
	}

	onDisk := storedRecord(t.store, id)
	old, err := onDisk.Load(ctx)
	if err != nil {
		return nil, err
	}
	t.count(old, -1)

	r := checkInRecord{
		Seen:       lastSeen{Nickname: told.nickname, Sent: told.time, At: now.Unix(), Uptime: t.uptime},
		Generation: t.numbering.generation, Claim: newBitset(len(t.totals)), Have: newBitset(len(t.totals)),
	}
	needed = newBitset(len(t.rows))
	for row := range told.claim.all() {
		number := t.rows[row]
		r.Claim.add(number)
		if told.have.has(row) {
			r.Have.add(number)
		}
		if !t.totals[number].hasFirst {
			r.First = binary.BigEndian.AppendUint32(r.First, uint32(number))
			needed.add(row)
		}
	}

	if err := onDisk.Save(ctx, r); err != nil {
		t.count(old, +1)
		return nil, err
	}
	t.count(r, +1)
	t.volunteers[id] = r.Seen

	for row, number := range t.rows {
		if t.totals[number].claims == 0 {
			needed.add(row)
		}
	}
	return needed, nil
}

// advance counts time in which volunteers could reach this peer, and ends the claims of those
// who have been silent for too long.
func (t *tally) advance(ctx context.Context, reachable time.Duration) error {
	t.uptime += reachable
	for id, last := range t.volunteers {
		if t.uptime-last.Uptime <= maxSilence {
			continue
		}
		if err := t.forget(ctx, id); err != nil {
			return err
		}
	}
	return t.storedUptime().Save(ctx, t.uptime)
}

// forget ends a volunteer's claims, if it has any.
func (t *tally) forget(ctx context.Context, id peer.ID) error {
	if _, known := t.volunteers[id]; !known {
		return nil
	}

	old, err := storedRecord(t.store, id).Load(ctx)
	if err != nil {
		return err
	}
	if err := t.store.Delete(ctx, recordKey(id)); err != nil {
		return err
	}

	t.count(old, -1)
	delete(t.volunteers, id)
	return nil
}

// copiesOf returns how many volunteers say that they have a unit.
func (t *tally) copiesOf(p pinset.PlacementKey) int {
	if number, ok := t.numbering.numbers[p]; ok {
		return int(t.totals[number].copies)
	}
	return 0
}
