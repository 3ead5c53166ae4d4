package history

import (
	"context"
	"fmt"
	"slices"
	"time"

	ds "github.com/ipfs/go-datastore"
	"github.com/ipfs/go-datastore/query"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/deletion"
	"github.com/pinfold/pinfold/internal/storage/stored"
	"github.com/pinfold/pinfold/internal/text/cbor"
	"github.com/pinfold/pinfold/pinset"
)

// Two changes of a pin can cost its data without removing it: an earlier expiry, and options that
// leave only one holder. The history keeps the pin as it was before such a change. So it can
// name the member that is responsible, and a restore brings back the old options.

const weakenedPrefix = "/history/weakened"

// weakened is a pin as it was before the first of some recent changes of these kinds.
type weakened struct {
	Value     []byte `cbor:"v"`
	At        int64  `cbor:"at"`               // time of the latest change, in Unix seconds
	Shortener []byte `cbor:"by,omitempty"`     // member that has last brought the expiry forward
	BySource  bool   `cbor:"source,omitempty"` // whether only the pin's source has changed it; see isRoutine
}

func weakenedKey(pinKey string) ds.Key { return ds.RawKey(weakenedPrefix + pinKey) }

// hasOneHolder reports whether a pin can end up with fewer holders than are safe.
func hasOneHolder(view *allocation.View, p pinset.Pin) bool {
	need := view.CopiesOf(allocation.ItemOf(p, 0)).Min
	return need > 0 && max(need, len(p.Include)) < deletion.SafeHolders
}

// isCut reports whether a change of options takes copies away, and leaves only one holder.
func isCut(view *allocation.View, old, p pinset.Pin) bool {
	if !hasOneHolder(view, p) {
		return false
	}
	fewer := view.CopiesOf(allocation.ItemOf(p, 0)).Max < view.CopiesOf(allocation.ItemOf(old, 0)).Max
	moved := !slices.Equal(old.Include, p.Include) || !slices.Equal(old.Tags, p.Tags)
	leftPolicy := old.Replication.IsDefault() && !p.Replication.IsDefault() // it would not get more copies again with the policy
	return fewer || moved || leftPolicy || !hasOneHolder(view, old)
}

// isRoutine reports whether a change is a source letting one of its own versions expire.
func isRoutine(p pinset.Pin, r pinset.ReplacedKey, author peer.ID) bool {
	bySource := p.Type().Purpose == pinset.PurposeSource || p.Type().Purpose == pinset.PurposeState
	return bySource && r.OldBy == author
}

// trashTime is how long data stays in the trash of a member whose peer runs all the time.
func (h *History) trashTime() time.Duration {
	return max(h.state.Authority().Policy().Trash, h.cfg.Keep)
}

// retention is how long removed pins are remembered.
func (h *History) retention() time.Duration {
	return max(h.state.Authority().Policy().Retention, h.cfg.Keep)
}

func (h *History) storedWeakened(key string) stored.Value[weakened] {
	return stored.CBOR[weakened](h.cfg.Store, weakenedKey(key))
}

// readWeakened returns the record of a pin, or the zero value if it has no recent one.
func (h *History) readWeakened(ctx context.Context, key string) (w weakened, err error) {
	w, err = h.storedWeakened(key).Load(ctx)
	if err != nil {
		return w, fmt.Errorf("read the record of removed and changed items: %w", err)
	}
	if h.isOld(w) {
		return weakened{}, nil
	}
	return w, nil
}

func (h *History) isOld(w weakened) bool {
	return h.cfg.Clock.Now().Sub(time.Unix(w.At, 0)) >= h.trashTime()
}

// noteReplaced records the changes in a log entry that weaken a pin. It returns the old values of
// the pins that now have only one holder, and of those that now expire earlier.
func (h *History) noteReplaced(ctx context.Context, e pinset.LogEntry) (cut, expiring []pinset.RemovedKey, err error) {
	view := h.reports.View()
	for _, r := range e.Replaced {
		old, oldErr := pinset.Check(r.Key, r.Old)
		p, newErr := pinset.Check(r.Key, r.New)
		if oldErr != nil || newErr != nil {
			continue
		}

		w, err := h.readWeakened(ctx, r.Key)
		if err != nil {
			return nil, nil, err
		}
		if !isCut(view, old, p) && !p.ExpiresBefore(old) {
			err = h.forgetIfUndone(ctx, w, p)
		} else {
			w.BySource = (w.Value == nil || w.BySource) && isRoutine(p, r, e.Author)
			w, err = h.putWeakened(ctx, w, r, e.Author, p.ExpiresBefore(old))
		}

		switch before := (pinset.RemovedKey{Key: r.Key, Value: w.Value}); {
		case err != nil:
			return nil, nil, fmt.Errorf("write the record of removed and changed items: %w", err)
		case p.ExpiresBefore(old) && !isRoutine(p, r, e.Author):
			expiring = append(expiring, before)
		case isCut(view, old, p):
			cut = append(cut, before)
		}
	}
	return cut, expiring, nil
}

func (h *History) putWeakened(ctx context.Context, w weakened, r pinset.ReplacedKey, by peer.ID, shortened bool) (weakened, error) {
	if w.Value == nil {
		w.Value = r.Old
	}
	if shortened {
		w.Shortener = []byte(by)
	}
	w.At = h.cfg.Clock.Now().Unix()
	return w, h.storedWeakened(r.Key).Save(ctx, w)
}

// forgetIfUndone deletes the record of a pin that is as strong as it was.
func (h *History) forgetIfUndone(ctx context.Context, w weakened, p pinset.Pin) error {
	if w.Value == nil {
		return nil
	}
	first, err := pinset.Check(p.Key(), w.Value)
	if err == nil && (isCut(h.reports.View(), first, p) || p.ExpiresBefore(first)) {
		return nil
	}
	h.mass.forget(p.Key())
	return h.cfg.Store.Delete(ctx, weakenedKey(p.Key()))
}

// removalsOf returns the removals in a log entry, by the member that is responsible. Any member
// removes an expired pin, so the one that has brought the expiry forward counts instead. A pin
// that was weakened a short time ago has its earlier value. bySource has the keys of the pins that
// their source has let expire.
func (h *History) removalsOf(ctx context.Context, e pinset.LogEntry) (byMember map[peer.ID][]pinset.RemovedKey, bySource map[string]bool, err error) {
	byMember = map[peer.ID][]pinset.RemovedKey{}
	bySource = map[string]bool{}
	for _, r := range e.Removed {
		w, err := h.readWeakened(ctx, r.Key)
		if err != nil {
			return nil, nil, err
		}

		by := e.Author
		if w.Value != nil {
			if p, err := pinset.Check(r.Key, r.Value); err == nil && w.Shortener != nil && p.Expired(h.cfg.Clock.Now().Add(clockSlack)) {
				by = peer.ID(w.Shortener)
				bySource[r.Key] = w.BySource
			}
			r.Value = w.Value
			r.SetBy = nil
			if err := h.cfg.Store.Delete(ctx, weakenedKey(r.Key)); err != nil {
				return nil, nil, fmt.Errorf("write the record of removed and changed items: %w", err)
			}
		}
		byMember[by] = append(byMember[by], r)
	}
	return byMember, bySource, nil
}

// clockSlack is how much the clocks of two members may differ.
const clockSlack = 10 * time.Minute

// pruneWeakened deletes the records of old changes.
func (h *History) pruneWeakened(ctx context.Context) error {
	var old []ds.Key
	for row, err := range ds.QueryIter(ctx, h.cfg.Store, query.Query{Prefix: weakenedPrefix}) {
		if err != nil {
			return fmt.Errorf("read the record of removed and changed items: %w", err)
		}
		var w weakened
		if cbor.Unmarshal(row.Value, &w) != nil || h.isOld(w) {
			old = append(old, ds.RawKey(row.Key))
		}
	}

	for _, key := range old {
		if err := h.cfg.Store.Delete(ctx, key); err != nil {
			return fmt.Errorf("write the record of removed and changed items: %w", err)
		}
	}
	return nil
}
