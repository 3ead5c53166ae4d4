package history

import (
	"context"
	"fmt"
	"hash/maphash"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/storage/stored"
	"github.com/pinfold/pinfold/pinset"
)

const (
	massPeriod = 10 * time.Minute // removals by one member belong together if no pause between them is longer
	massFewest = 5                // fewer items are never a mass removal, however many versions they have
	maxRecent  = 200_000          // when recent has more entries, it is cleared, and more removals count
)

// MassRemoval describes pins that one member has removed within a short time, and that are more
// than the policy's mass_removal allows without force.
type MassRemoval struct {
	By    peer.ID   `json:"by,omitempty"`
	Name  string    `json:"name"`           // name of this member
	Since time.Time `json:"since"`          // when this peer learned of the first removal
	Pins  int       `json:"pins"`           // number of these pins that nobody has restored yet
	Of    uint64    `json:"of"`             // number of pins before the removal
	Done  string    `json:"done,omitempty"` // what the member has done to the pins, such as "removed"

	// OldReplication is set if the policy was changed instead, so that pins need only one copy. To
	// undo that, set the policy's replication to this value. By is then empty.
	OldReplication string `json:"old_replication,omitempty"`
}

// removalRun collects the removals of one member.
type removalRun struct {
	By    peer.ID           `json:"by"`
	First int64             `json:"first"` // in Unix seconds
	Last  int64             `json:"last"`
	Left  uint64            `json:"left"` // number of pins in the pinset after the last removal
	Keys  map[string]Change `json:"keys"` // pins that are still removed, or changed in such a way

	Items map[string]pinset.ItemID `json:"items"` // the item of each pin that is or was in Keys
}

// massRemovals finds mass removals, and remembers them until they are undone or accepted.
type massRemovals struct {
	stored stored.Value[[]*removalRun]

	mu     sync.Mutex
	runs   []*removalRun
	dirty  bool                    // whether runs has changed since it was stored
	recent map[uint64]recentChange // by the hash of the pin's key
	seed   maphash.Seed
}

// recentChange says how a pin was set since this peer started.
type recentChange struct {
	adder   uint64 // hash of the member that has added the pin, or 0
	at      int64  // when it did so, in Unix seconds
	trashed bool   // whether a removal of the pin has counted, so that adding it again only restores it
}

func massKey() ds.Key { return ds.NewKey("/history/mass") }

func openMassRemovals(ctx context.Context, store ds.Datastore) (*massRemovals, error) {
	m := &massRemovals{stored: stored.JSON[[]*removalRun](store, massKey()), recent: map[uint64]recentChange{}, seed: maphash.MakeSeed()}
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
}

// noteRemoved processes the removals of one member. pins is the number of pins now.
func (m *massRemovals) noteRemoved(rec removalRecord, pins uint64) {
	if len(rec.Pins) == 0 {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()

	by, now := peer.ID(rec.Author), time.Unix(rec.At, 0)
	author := maphash.String(m.seed, string(by))
	for _, r := range rec.Pins {
		if p, err := pinset.Check(r.Key, r.Value); err == nil && m.counts(p, r.Key, author, now) {
			m.recent[maphash.String(m.seed, r.Key)] = recentChange{trashed: true}
			m.drop(r.Key) // the change that has made the pin expire can be in an earlier run
			run := m.runOf(by, now)
			run.Keys[r.Key], run.Last, m.dirty = rec.Kind, now.Unix(), true
			run.noteItem(r.Key, p.ID())
		}
	}

	for _, run := range m.runs {
		if run.By == by && run.Last == now.Unix() {
			run.Left = pins
		}
	}
}

// counts reports whether a removal can be part of a mass removal. Pins that have expired as
// planned are not, and neither are a member's own pins of today, which scripts remove all the time.
func (m *massRemovals) counts(p pinset.Pin, key string, author uint64, now time.Time) bool {
	if p.Expired(now) { // if somebody had brought the expiry forward, p would have the old one
		return false
	}

	c := m.recent[maphash.String(m.seed, key)]
	return c.adder != author || now.Sub(time.Unix(c.at, 0)) >= 24*time.Hour
}

func (m *massRemovals) runOf(by peer.ID, now time.Time) *removalRun {
	for _, run := range m.runs {
		if run.By == by && now.Sub(time.Unix(run.Last, 0)) <= massPeriod {
			return run
		}
	}
	run := &removalRun{By: by, First: now.Unix(), Keys: map[string]Change{}}
	m.runs = append(m.runs, run)
	return run
}

// drop takes a pin out of all runs, and reports whether it was in one. m.mu must be held.
func (m *massRemovals) drop(key string) (found bool) {
	for _, run := range m.runs {
		if _, ok := run.Keys[key]; ok {
			delete(run.Keys, key)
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
		maps.DeleteFunc(run.Keys, func(key string, _ Change) bool {
			k, _, _ := pinset.ParseKey(key)
			return cids == nil || accepted[pinset.V1(k)]
		})
	}
	m.dirty = true
}

// isMass reports whether enough pins of a run are still removed for a warning.
func (r *removalRun) isMass(percent uint64) bool {
	return r.hasEnoughItems() && uint64(len(r.Keys))*100 > r.before()*percent
}

func (r *removalRun) noteItem(key string, id pinset.ItemID) {
	if r.Items == nil {
		r.Items = map[string]pinset.ItemID{}
	}
	r.Items[key] = id
}

// hasEnoughItems reports whether the pins that are still removed belong to at least massFewest items.
func (r *removalRun) hasEnoughItems() bool {
	items := map[pinset.ItemID]bool{}
	for key := range r.Keys {
		items[r.Items[key]] = true
		if len(items) == massFewest {
			return true
		}
	}
	return false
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

// before returns the number of pins before the run.
func (r *removalRun) before() uint64 { return max(r.Left+uint64(r.count("")), uint64(len(r.Keys))) }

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
	before := len(m.runs)
	m.runs = slices.DeleteFunc(m.runs, func(r *removalRun) bool {
		age := now.Sub(time.Unix(r.Last, 0))
		return len(r.Keys) == 0 || age > massPeriod && !r.isMass(percent) || age > max(trash, 24*time.Hour)
	})
	if !m.dirty && len(m.runs) == before {
		return nil
	}

	err := m.stored.Save(ctx, m.runs)
	m.dirty = err != nil
	return err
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
	for _, r := range h.mass.runs {
		n := len(r.Keys)
		if r.isMass(h.state.Authority().Policy().MassRemoval) {
			out = append(out, MassRemoval{By: r.By, Name: h.members.LastNameOf(r.By), Since: time.Unix(r.First, 0).UTC(), Pins: n, Of: r.before(), Done: r.done()})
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
				". What was pinned less than a day before can go earlier, if its space is needed"
		}
		if m.OldReplication != "" {
			out = append(out, policyFinding(m, detail))
			continue
		}

		out = append(out, health.Finding{
			Code: MassRemovalCode, Severity: health.Warning, Since: m.Since,
			Title:  fmt.Sprintf("%s has %s %d of %d items", m.Name, m.Done, m.Pins, m.Of),
			Detail: detail,
			Todo: pinset.Advise("to undo this: %s\nIf it was intended, an admin can free the space: %s",
				pinset.DoPinRestore.With("--by", m.By, "--since", m.Since.Format(time.RFC3339)), pinset.DoTrashEmpty),
		})
	}
	return out
}
