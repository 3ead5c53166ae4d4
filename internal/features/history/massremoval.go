package history

import (
	"cmp"
	"context"
	"fmt"
	"hash/maphash"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/dustin/go-humanize/english"
	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/storage/stored"
	"github.com/pinfold/pinfold/pinset"
)

// A member's removals within the time of the trash add up. They are a mass removal if they take more items
// or more bytes than the policy mass_removal allows, or for the member who makes a backup, any version of that.
// Sources drop items all the time, and have a guard of their own, so what they drop adds up only while it comes without a pause.

const (
	fewestRemoved = 3                // fewer items are no mass removal, unless they are all, or large
	fewestDropped = 5                // the same for what sources drop
	dropPause     = 10 * time.Minute // after a longer pause, what sources drop no longer adds up
	maxRecent     = 200_000          // when recent has more entries, it is cleared, and more removals count
)

// MassRemoval describes items that one member has removed, and that are more than the policy's
// mass_removal allows.
type MassRemoval struct {
	By    peer.ID   `json:"by,omitempty"`
	Name  string    `json:"name"`           // name of this member
	Since time.Time `json:"since"`          // when this peer learned of the first removal
	Pins  int       `json:"pins"`           // number of these items that nobody has restored yet
	Of    uint64    `json:"of"`             // number of items without the removal
	Done  string    `json:"done,omitempty"` // what the member has done to the items, such as "removed"

	Bytes   uint64 `json:"bytes,omitempty"`    // size of these items
	OfBytes uint64 `json:"of_bytes,omitempty"` // size of all items without the removal; 0 if it is not known yet

	// OldReplication is set if the policy was changed instead, so that pins need only one copy. To
	// undo that, set the policy's replication to this value. By is then empty.
	OldReplication string `json:"old_replication,omitempty"`

	isConfirmed bool // see health.Finding.IsConfirmed
}

// removalRun collects the removals of one member.
type removalRun struct {
	By    peer.ID           `json:"by"`
	First int64             `json:"first"` // in Unix seconds
	Last  int64             `json:"last"`
	Left  uint64            `json:"left"` // number of items after the last removal; until IsMeasured, of pins
	Keys  map[string]Change `json:"keys"` // pins that are still removed, or changed in such a way

	// These maps describe the pins in Keys. A stored record can have only the first.
	Items map[string]pinset.ItemID `json:"items"`
	Sizes map[string]uint64        `json:"sizes,omitempty"` // in bytes
	Times map[string]int64         `json:"times,omitempty"` // in Unix seconds

	Confirmed map[string]bool `json:"confirmed,omitempty"` // the removals that the person at this computer has confirmed
	Backups   map[string]bool `json:"backups,omitempty"`   // the versions of this member's backups

	LeftBytes  uint64 `json:"left_bytes,omitempty"` // size of the items in Left
	IsMeasured bool   `json:"measured,omitempty"`
	BySource   bool   `json:"by_source,omitempty"` // whether the member's sources have dropped the pins
}

// takenPin is a pin that a member has removed or put at risk.
type takenPin struct {
	pinset.Pin
	setBy    peer.ID // who has stored the pin; "" if not known
	bytes    uint64
	bySource bool // whether its source has let it expire

	isReplaced  bool // whether a later version, or a replacement, makes its removal no loss
	mayEndItem  bool // whether it is replaced, but the rest of its item may follow in further deltas
	endsItem    bool // whether its item has no version left
	isOwnBackup bool // whether another member has taken it from a backup of this one
	isConfirmed bool
}

// massRemovals finds mass removals, and remembers them until they are undone or accepted.
type massRemovals struct {
	stored stored.Value[[]*removalRun]

	mu     sync.Mutex
	runs   []*removalRun
	dirty  bool                    // whether runs has changed since it was stored
	recent map[uint64]recentChange // by the hash of the key of a pin, or of an item that has lost a version
	seed   maphash.Seed

	// Members with an older version remove an item version by version, so the older ones count only afterwards.
	older map[pinset.ItemKey]olderVersions

	hasCleared bool // whether recent has lost entries
}

// olderVersions are replaced versions that a member has just removed without a mark.
type olderVersions struct {
	by    peer.ID
	at    time.Time
	taken []takenPin
}

// recentChange says how a pin was set since this peer started.
type recentChange struct {
	adder   uint64 // hash of the member that has added the pin, or 0
	at      int64  // when it did so, in Unix seconds
	trashed bool   // whether a removal of the pin has counted, so that adding it again only restores it
}

func massKey() ds.Key { return ds.NewKey("/history/mass") }

func openMassRemovals(ctx context.Context, store ds.Datastore) (*massRemovals, error) {
	m := &massRemovals{stored: stored.JSON[[]*removalRun](store, massKey()), recent: map[uint64]recentChange{}, older: map[pinset.ItemKey]olderVersions{}, seed: maphash.MakeSeed()}
	var err error
	m.runs, err = m.stored.Load(ctx) // if the record is damaged, the removed pins can still be restored
	return m, err
}

// noteAdded processes the pins that a log entry adds.
func (m *massRemovals) noteAdded(e pinset.LogEntry, now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.recent) > maxRecent {
		clear(m.recent)
		m.hasCleared = true
	}

	author := maphash.String(m.seed, string(e.Author))
	for _, key := range e.Added {
		hash := maphash.String(m.seed, key)
		if m.drop(key) || m.recent[hash].trashed {
			m.recent[hash] = recentChange{trashed: true}
		} else {
			m.recent[hash] = recentChange{adder: author, at: now.Unix()}
		}
	}
	for _, r := range e.Replaced {
		hash := maphash.String(m.seed, r.Key)
		if _, isKnown := m.recent[hash]; !isKnown {
			m.recent[hash] = recentChange{}
		}
	}
}

// noteRemoved processes the removals of one member. pins is the number of pins now.
func (m *massRemovals) noteRemoved(by peer.ID, kind Change, taken []takenPin, pins uint64, now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, p := range m.withOlder(by, taken, now) {
		// A member must not get rid of an old item by first giving it a version of today.
		item := maphash.Comparable(m.seed, p.ItemKey())
		counts := m.counts(p, by, now)
		if p.isReplaced {
			if counts {
				m.recent[item] = recentChange{trashed: true}
			}
			continue
		}
		if !counts && (!m.recent[item].trashed || p.Expired(now)) {
			continue
		}

		key := p.Key()
		m.recent[maphash.String(m.seed, key)] = recentChange{trashed: true}
		m.drop(key) // the change that has made the pin expire can be in an earlier run
		run := m.runOf(by, p.bySource, now)
		run.add(p, kind, now)
		run.Left = pins
		run.IsMeasured = false
		m.dirty = true
	}
}

// withOlder adds the versions that a member has removed just before the last one of their item.
func (m *massRemovals) withOlder(by peer.ID, taken []takenPin, now time.Time) []takenPin {
	maps.DeleteFunc(m.older, func(_ pinset.ItemKey, o olderVersions) bool { return now.Sub(o.at) > actTime })
	for _, p := range taken {
		older := m.older[p.ItemKey()]
		if older.by != by {
			older = olderVersions{by: by, at: now}
		}

		switch {
		case p.endsItem:
			taken = append(taken, older.taken...)
			delete(m.older, p.ItemKey())
		case p.mayEndItem:
			p.isReplaced = false
			older.taken = append(older.taken, p)
			m.older[p.ItemKey()] = older
		}
	}
	return taken
}

// counts reports whether a removal can be part of a mass removal. Pins that have expired as
// planned are not, and neither are a member's own pins of today, which scripts remove all the time.
func (m *massRemovals) counts(p takenPin, by peer.ID, now time.Time) bool {
	if p.Expired(now) { // if somebody had brought the expiry forward, p would have the old one
		return false
	}

	if now.Sub(p.Created).Abs() >= 24*time.Hour { // an import stores old pins today
		return true
	}

	c, isKnown := m.recent[maphash.String(m.seed, p.Key())]
	if !isKnown && !m.hasCleared { // the pin was stored before this peer started, so it has to speak for itself
		return p.setBy != by
	}
	return c.adder != maphash.String(m.seed, string(by)) || now.Sub(time.Unix(c.at, 0)) >= 24*time.Hour
}

func (m *massRemovals) runOf(by peer.ID, bySource bool, now time.Time) *removalRun {
	for _, run := range m.runs {
		if run.By == by && run.BySource == bySource && run.isOpen(now) {
			return run
		}
	}
	run := &removalRun{By: by, BySource: bySource, First: now.Unix()}
	m.runs = append(m.runs, run)
	return run
}

// isUnsaved reports whether a crash would forget a change.
func (m *massRemovals) isUnsaved() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.dirty
}

// measure notes what is left after the latest removals. It calls totals only if there are any.
func (m *massRemovals) measure(totals func() (pinset.Totals, bool)) {
	m.mu.Lock()
	isDue := slices.ContainsFunc(m.runs, func(r *removalRun) bool { return !r.IsMeasured })
	m.mu.Unlock()
	if !isDue {
		return
	}
	left, isKnown := totals()
	if !isKnown {
		return
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	for _, run := range m.runs {
		if !run.IsMeasured {
			run.Left = uint64(left.Items)
			run.LeftBytes = left.Bytes
			run.IsMeasured = true
			m.dirty = true
		}
	}
}

// drop takes a pin out of all runs, and reports whether it was in one. m.mu must be held.
func (m *massRemovals) drop(key string) (found bool) {
	for _, run := range m.runs {
		if _, ok := run.Keys[key]; ok {
			run.remove(key)
			m.dirty, found = true, true
		}
	}
	return found
}

func (m *massRemovals) forget(key string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.drop(key)
	delete(m.recent, maphash.String(m.seed, key))
}

// dropPinned takes the pins out of the runs that have come back without a log entry, as after
// `pinfold join --again`. To stay cheap, it leaves a run at the first pin that is still removed.
func (m *massRemovals) dropPinned(ctx context.Context, state State) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, run := range m.runs {
		for key, kind := range run.Keys {
			if kind != "" { // the pin was only changed
				continue
			}
			k, owner, _ := pinset.ParseKey(key)
			if _, err := state.Pin(ctx, k, owner); err != nil {
				break
			}
			m.drop(key)
		}
	}
}

// accept ends the warning for the given CIDs, or for all if cids is nil.
func (m *massRemovals) accept(cids []cid.Cid) {
	accepted := map[cid.Cid]bool{}
	for _, k := range cids {
		accepted[pinset.V1(k)] = true
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	for _, run := range m.runs {
		for key := range run.Keys {
			if k, _, _ := pinset.ParseKey(key); cids == nil || accepted[pinset.V1(k)] {
				run.remove(key)
			}
		}
	}
	m.dirty = true
}

// isOpen reports whether further removals add to a run.
func (r *removalRun) isOpen(now time.Time) bool {
	return !r.BySource || now.Sub(time.Unix(r.Last, 0)) <= dropPause
}

func (r *removalRun) add(p takenPin, kind Change, now time.Time) {
	key := p.Key()
	set(&r.Keys, key, kind)
	set(&r.Items, key, p.ID())
	set(&r.Sizes, key, p.bytes)
	set(&r.Times, key, now.Unix())
	if p.isConfirmed {
		set(&r.Confirmed, key, true)
	}
	if p.isOwnBackup {
		set(&r.Backups, key, true)
	}
	r.Last = now.Unix()
}

// set stores a value in a map that can be nil.
func set[V any](m *map[string]V, key string, value V) {
	if *m == nil {
		*m = map[string]V{}
	}
	(*m)[key] = value
}

func (r *removalRun) remove(key string) {
	delete(r.Keys, key)
	delete(r.Items, key)
	delete(r.Sizes, key)
	delete(r.Times, key)
	delete(r.Confirmed, key)
	delete(r.Backups, key)
}

// forgetBefore takes the older removals out of a run, and reports whether there were any.
func (r *removalRun) forgetBefore(limit time.Time) (found bool) {
	for key := range r.Keys {
		if cmp.Or(r.Times[key], r.Last) < limit.Unix() {
			r.remove(key)
			found = true
		}
	}
	return found
}

// summary describes the items of a run, without the member's name. An item has the size of its largest version.
func (r *removalRun) summary() MassRemoval {
	sizes := map[pinset.ItemID]uint64{}
	isGone := map[pinset.ItemID]bool{}
	first := r.Last
	for key, kind := range r.Keys {
		item := r.Items[key]
		sizes[item] = max(sizes[item], r.Sizes[key])
		isGone[item] = isGone[item] || kind == ""
		first = min(first, cmp.Or(r.Times[key], r.First))
	}

	m := MassRemoval{By: r.By, Since: time.Unix(first, 0).UTC(), Done: r.done(), Pins: len(sizes), Of: r.Left, OfBytes: r.LeftBytes}
	for item, size := range sizes {
		m.Bytes += size
		if isGone[item] {
			m.Of++
			m.OfBytes += size
		}
	}
	m.Of = max(m.Of, uint64(m.Pins))
	if !r.IsMeasured {
		m.OfBytes = 0
	}
	return m
}

// isMass reports whether enough items of a run are still removed for a warning.
func (r *removalRun) isMass(percent uint64) bool {
	m := r.summary()
	items := uint64(m.Pins)
	hasManyItems := items*100 > m.Of*percent
	if r.BySource {
		return items >= fewestDropped && hasManyItems
	}
	hasManyBytes := m.OfBytes > 0 && float64(min(m.Bytes, m.OfBytes))*100 > float64(m.OfBytes)*float64(percent)
	return len(r.Backups) > 0 || hasManyBytes || hasManyItems && items >= min(fewestRemoved, m.Of)
}

// isConfirmed reports whether a run is a mass removal only through what the person at this computer has confirmed.
func (r *removalRun) isConfirmed(percent uint64) bool {
	rest := *r
	rest.Keys = maps.Clone(r.Keys)
	maps.DeleteFunc(rest.Keys, func(key string, _ Change) bool { return r.Confirmed[key] })
	return !rest.isMass(percent)
}

// count returns how many pins of a run have had a kind of change. The kind "" is a removal.
func (r *removalRun) count(kind Change) (n int) {
	for _, k := range r.Keys {
		if k == kind {
			n++
		}
	}
	return n
}

// done returns the verb for MassRemoval.Done.
func (r *removalRun) done() string {
	switch len(r.Keys) {
	case r.count(""):
		return "removed"
	case r.count(OneCopy):
		return "left only one copy of"
	case r.count(EarlierExpiry):
		return "brought forward the expiry of"
	}
	return "removed or put at risk"
}

// save forgets the runs that are over, and stores the others if they have changed.
func (m *massRemovals) save(ctx context.Context, now time.Time, percent uint64, trash time.Duration) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, r := range m.runs {
		m.dirty = r.forgetBefore(now.Add(-max(trash, 24*time.Hour))) || m.dirty
	}
	before := len(m.runs)
	m.runs = slices.DeleteFunc(m.runs, func(r *removalRun) bool { return len(r.Keys) == 0 || !r.isOpen(now) && !r.isMass(percent) })
	if !m.dirty && len(m.runs) == before {
		return nil
	}

	err := m.stored.Save(ctx, m.runs)
	m.dirty = err != nil
	return err
}

// takenPins describes the pins of a record. bySource has the keys of those that their source has let expire.
// isWhole says that their items had no version left, although they may have new ones by now.
func (h *History) takenPins(ctx context.Context, rec removalRecord, bySource map[string]bool, isWhole bool) (taken []takenPin, err error) {
	items := map[pinset.ItemKey]pinset.Item{}
	by := peer.ID(rec.Author)
	for _, r := range rec.Pins {
		p, err := pinset.Check(r.Key, r.Value)
		if err != nil || by == h.self && bySource[r.Key] { // here, the source's guard has judged that
			continue
		}
		if h.isDoneWith(ctx, p, by) {
			continue
		}

		item, isKnown := items[p.ItemKey()]
		if !isKnown {
			if item, err = pinset.FindItem(ctx, h.state, p.ItemKey()); err != nil {
				return nil, err
			}
			items[p.ItemKey()] = item
		}
		source, _, err := h.cfg.Items.KeeperOf(ctx, append(slices.Clip(item.Versions), p)...)
		size, sizeErr := h.state.Size(ctx, p.CID)
		if err := cmp.Or(err, sizeErr); err != nil {
			return nil, err
		}

		t := takenPin{
			Pin: p, setBy: peer.ID(r.SetBy), bytes: cmp.Or(size, p.Size), bySource: bySource[r.Key], endsItem: isWhole || len(item.Versions) == 0,
			isConfirmed: by == h.self && h.members.Confirmations().Take(r.Key),
		}
		maker := cmp.Or(source.Maker, source.Follower)
		isByOther := maker != "" && !t.bySource && !h.members.AreOneMember(pinset.AddersOf(by, maker))
		isOlder := item.Newest().Number > p.Number && p.Noted().Locked == ""
		t.isReplaced = p.ReplacedBy() != "" || isOlder && !t.endsItem && !isByOther
		t.mayEndItem = t.isReplaced && p.ReplacedBy() == "" && !rec.IsAct && rec.Kind == "" && !t.bySource
		t.isOwnBackup = isByOther && maker == h.self && rec.Kind != OneCopy
		taken = append(taken, t)
	}
	return taken, nil
}

// isDoneWith reports whether a pin is a drop, and a member is the follower who accepts or declines it.
func (h *History) isDoneWith(ctx context.Context, p pinset.Pin, by peer.ID) bool {
	if p.Drop().For == 0 {
		return false
	}
	folder, _ := pinset.FindItem(ctx, h.state, pinset.ItemKey{ID: p.Drop().For}) // after an error, the removal counts
	source, _, _ := h.cfg.Items.KeeperOf(ctx, folder.Versions...)
	return source.Follower == by
}

// MassRemovals returns the mass removals that nobody has undone, and whose data no admin has
// deleted from the trash. The oldest comes first.
func (h *History) MassRemovals(context.Context) ([]MassRemoval, error) {
	out := []MassRemoval{}
	if m, ok := h.loweredPolicy(); ok {
		out = append(out, m)
	}

	h.mass.mu.Lock()
	defer h.mass.mu.Unlock()
	percent := h.state.Authority().Policy().MassRemoval
	for _, r := range h.mass.runs {
		if r.isMass(percent) {
			m := r.summary()
			m.isConfirmed = r.isConfirmed(percent)
			m.Name = h.members.LastNameOf(r.By)
			out = append(out, m)
		}
	}
	return out, nil
}

// MassRemovalCode is the code of the health finding about a mass removal.
const MassRemovalCode = "mass-removal"

func (h *History) checkMassRemovals() (out []health.Finding) {
	all, _ := h.MassRemovals(context.Background()) // cannot fail
	for _, m := range all {
		detail := "the policy's trash is 0, so only members with their own tracker.keep have kept the data"
		if trash := h.trashTime(); trash > 0 {
			detail = "the members keep the data in the trash until " + m.Since.Add(trash).Local().Format("2006-01-02 15:04") +
				". What its own adder has removed within a day can go earlier, if its space is needed"
		}

		f := m.finding().From(m.Since).Because(detail)
		f.IsConfirmed = m.isConfirmed
		out = append(out, f)
	}
	return out
}

// policySubject is the subject of a mass removal by a change of the policy.
const policySubject = "the policy"

func (m MassRemoval) finding() health.Finding {
	if m.OldReplication != "" {
		return kindPolicyLowered.Found(health.Args{"copies": m.OldReplication}).About(policySubject)
	}

	items := english.Plural(int(m.Of), "item", "")
	if m.Bytes > 0 && m.OfBytes >= m.Bytes {
		items += fmt.Sprintf(" (%s of %s)", pinset.FormatSize(m.Bytes), pinset.FormatSize(m.OfBytes))
	}
	args := health.Args{"member": m.Name, "removed": m.Done, "number": m.Pins, "items": items, "id": m.By, "time": m.Since.Format(time.RFC3339)}
	return kindMassRemoval.Found(args).About(m.Name).Counting(m.Pins)
}
