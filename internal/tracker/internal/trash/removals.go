package trash

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	"github.com/ipfs/go-datastore/query"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/storage/stored"
	"github.com/pinfold/pinfold/internal/text/cbor"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/tracker/internal/retention"
	"github.com/pinfold/pinfold/pinset"
)

// Trash can be fresh only if nobody has lost data through another member: each removed pin of the CID had
// expired, or nobody but the author of the removal had added it. The pinset no longer shows that, so this
// file reads it from the log. What a person has added from files is never fresh.
//
// Any member can remove the pins of parts and targets, and long after their item. So the removal of an item
// leaves a verdict for them, too, and theirs hands it on to their own CIDs.

const (
	verdictTime = 2 * retention.FreshTime // of running time; after that, no copy that a verdict is about is fresh
	expirySlack = time.Minute             // the member who removes an expired pin can have a clock that is ahead
)

// verdict sums up the recent removals of a subject: a CID, a set of parts, or a family of aliases.
type verdict struct {
	IsOwn bool          `cbor:"own,omitempty"` // see retention.Judged
	At    time.Duration `cbor:"at"`            // uptime at the last removal
}

// removals is the state of the log's reader.
type removals struct {
	mu       sync.Mutex
	position pinset.LogPosition // of the next delta to read
	pruned   time.Duration      // uptime at which old verdicts were last deleted
}

func (t *Trash) storedPosition() stored.Value[pinset.LogPosition] {
	return stored.CBOR[pinset.LogPosition](t.cfg.Store, ds.NewKey("/tracker/removals-read/"+t.cfg.Cluster))
}

func (t *Trash) verdictPrefix() string { return "/tracker/removals/" + t.cfg.Cluster }

func (t *Trash) storedVerdict(subject string) stored.Value[*verdict] {
	return stored.CBOR[*verdict](t.cfg.Store, ds.NewKey(fmt.Sprintf("%s/%.16x", t.verdictPrefix(), sha256.Sum256([]byte(subject)))))
}

// NoteRemoval records in the ledger entry of the CID k whether its removal was a member's own. For a
// remnant, that of its item counts. It does not change an entry that the pins still need.
func (t *Trash) NoteRemoval(ctx context.Context, k cid.Cid, e *ledger.Entry, pins []pinset.Pin) error {
	if !e.Exists() || !IsRemoved(e, usingTrash(pins)) || !e.Retention.CouldBecomeFresh(t.uptime.now()) {
		return nil
	}
	if err := t.catchUp(ctx); err != nil {
		return err
	}

	v, err := t.storedVerdict(e.Family(pinset.V1(k)).KeyString()).Load(ctx)
	if v != nil {
		e.Apply(retention.Judged{IsOwn: v.IsOwn})
	}
	return err
}

// ReadRemovals judges the new removals before a compaction drops them, and forgets old verdicts. It must not
// be called concurrently.
func (t *Trash) ReadRemovals(ctx context.Context) error {
	now := t.uptime.now()
	if err := t.catchUp(ctx); err != nil || now-t.removals.pruned < retention.FreshTime {
		return err
	}

	t.removals.mu.Lock()
	defer t.removals.mu.Unlock()
	var old []ds.Key
	for row, err := range ds.QueryIter(ctx, t.cfg.Store, query.Query{Prefix: t.verdictPrefix()}) {
		if err != nil {
			return err
		}
		var v verdict
		if cbor.Unmarshal(row.Value, &v) != nil || now-v.At > verdictTime {
			old = append(old, ds.RawKey(row.Key))
		}
	}

	for _, key := range old {
		if err := t.cfg.Store.Delete(ctx, key); err != nil {
			return err
		}
	}
	t.removals.pruned = now
	return nil
}

// catchUp judges the removals in all deltas that it has not read yet.
func (t *Trash) catchUp(ctx context.Context) error {
	r := &t.removals
	r.mu.Lock()
	defer r.mu.Unlock()

	before := r.position
	for entry, err := range t.cfg.State.Removals(ctx, before) {
		if err == nil {
			err = t.judgeDelta(ctx, entry)
		}
		if err != nil {
			return fmt.Errorf("read who has removed pins: %w", err)
		}
		r.position = entry.Next
	}

	if r.position.Epoch == before.Epoch && r.position.Block == before.Block {
		return nil
	}
	return t.storedPosition().Save(ctx, r.position)
}

func (t *Trash) judgeDelta(ctx context.Context, entry pinset.LogEntry) error {
	var items, derived []pinset.Pin
	for _, removed := range entry.Removed {
		switch p, err := pinset.Check(removed.Key, removed.Value); {
		case err != nil, !p.Type().UsesTrash(), p.IsRemnant():
		case p.IsDerived():
			derived = append(derived, p)
		default:
			items = append(items, p)
		}
	}

	for _, p := range items {
		if err := t.record(ctx, p, t.isOwnRemoval(p, entry.Author)); err != nil {
			return err
		}
	}
	for _, p := range derived {
		subject := pinset.FamilyOf(p.Owner)
		if p.IsPart() {
			subject, _ = pinset.SetOfOwner(p.Owner)
		}

		v, err := t.storedVerdict(subject).Load(ctx)
		if v != nil {
			err = t.record(ctx, p, v.IsOwn)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (t *Trash) isOwnRemoval(p pinset.Pin, author peer.ID) bool {
	if isOriginal(p) {
		return false
	}
	if p.Expired(time.Now().Add(expirySlack)) {
		return true
	}
	isBackup := p.IsFollowedFolder() && !p.IsPlaceholder() // a source ends its versions by their expiry
	return !isBackup && len(p.By) > 0 && t.cfg.AreOneMember(p.By.With(pinset.AddersOf(author)))
}

// record adds a removal to the verdicts on all that a pin has kept. A later removal never makes up for one
// that was not a member's own, because both can be about the same data.
func (t *Trash) record(ctx context.Context, p pinset.Pin, isOwn bool) error {
	subjects := []string{pinset.V1(p.CID).KeyString()}
	if p.IsSplit() {
		set, _ := pinset.SetOfOwner(p.OwnerOfParts())
		subjects = append(subjects, set)
	}
	if p.Address != "" && !p.IsDerived() {
		subjects = append(subjects, pinset.FamilyOf(p.Owner))
	}

	for _, subject := range subjects {
		at := t.storedVerdict(subject)
		earlier, err := at.Load(ctx)
		if err != nil {
			return err
		}
		if err := at.Save(ctx, &verdict{IsOwn: isOwn && (earlier == nil || earlier.IsOwn), At: t.uptime.now()}); err != nil {
			return err
		}
	}
	return nil
}

// haveOneAdder reports whether one member has added all of some pins. Whoever changes a pin becomes one of its adders.
func (t *Trash) haveOneAdder(pins []pinset.Pin) bool {
	var all pinset.Adders
	for _, p := range pins {
		all = all.With(p.By)
	}
	isUnknown := func(p pinset.Pin) bool { return len(p.By) == 0 }
	return !slices.ContainsFunc(pins, isUnknown) && t.cfg.AreOneMember(all)
}
