package holders

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	"github.com/ipfs/go-datastore/query"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/storage/stored"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/pinset"
)

// MaxBatch is the maximum number of CIDs in one request for confirmations.
const MaxBatch = 256

// Each of these must be shorter than the next. Otherwise a confirmation could expire while its member
// is not asked again, or be recent without counting.
const (
	confirmFresh  = time.Minute        // a member is not asked again for this long after it has confirmed a copy
	confirmRecent = 24 * time.Hour     // maximum age of the latest confirmation of a CID
	confirmValid  = 7 * 24 * time.Hour // time for which the confirmation of a member that is offline counts
)

// Confirmations contains the members that have confirmed their copies of one CID, by the
// text of their IDs.
type Confirmations map[string]Confirmation

// Confirmation is a member's answer that it keeps a copy.
type Confirmation struct {
	Depth ledger.Depth `cbor:"have"`
	At    int64        `cbor:"at"` // in Unix milliseconds
}

// has reports whether a member has confirmed a pin within the given time.
func (c Confirmations) has(p pinset.Pin, id peer.ID, within time.Duration) bool {
	answer := c[id.String()]
	return answer.Depth >= ledger.DepthOf(p.Mode) && time.Since(time.UnixMilli(answer.At)).Abs() < within
}

// IsConfirmed reports whether enough holders have confirmed their copies. They can do so on
// different days, but for each pin one answer must be recent.
func (h *Holders) IsConfirmed(ctx context.Context, required []Requirement, got Confirmations) bool {
	for _, r := range required {
		isRecent := func(id peer.ID) bool { return got.has(r.Pin, id, confirmRecent) && h.Confirms(ctx, &r, id, got) }
		if !slices.ContainsFunc(r.Among, isRecent) {
			return false
		}
	}
	return allMet(required, func(r *Requirement, id peer.ID) bool { return h.Confirms(ctx, r, id, got) })
}

// Confirms reports whether a holder's confirmation counts. Its report must still cover the copy,
// and it must be neither absent nor presumed replaced, because it may then be gone for good.
func (h *Holders) Confirms(ctx context.Context, r *Requirement, id peer.ID, got Confirmations) bool {
	_, uncounted, _ := h.cfg.Absence.Away()
	return !uncounted[id] && got.has(r.Pin, id, confirmValid) && h.cfg.Coverage.Covered(ctx, r.Pin, id)
}

// ConfirmedNow asks the holders, and returns the CIDs whose requirements their answers meet. Earlier
// answers do not count, because other members may be deleting their copies, too.
func (h *Holders) ConfirmedNow(ctx context.Context, required map[cid.Cid][]Requirement) map[cid.Cid]bool {
	got := map[cid.Cid]Confirmations{}
	h.request(ctx, required, got)

	confirmed := map[cid.Cid]bool{}
	for k, list := range required {
		confirmed[k] = allMet(list, func(r *Requirement, id peer.ID) bool { return got[k].has(r.Pin, id, confirmFresh) })
	}
	return confirmed
}

// request asks the members in the requirements for their copies, and updates the
// confirmations of each CID. If a member does not answer, its earlier confirmation stays.
func (h *Holders) request(ctx context.Context, required map[cid.Cid][]Requirement, got map[cid.Cid]Confirmations) {
	questions := map[peer.ID][]cid.Cid{}
	for k, list := range required {
		if got[k] == nil {
			got[k] = Confirmations{}
		}
		for _, r := range list {
			for _, id := range r.Among {
				if asked := questions[id]; !got[k].has(r.Pin, id, confirmFresh) && (len(asked) == 0 || asked[len(asked)-1] != k) {
					questions[id] = append(asked, k)
				}
			}
		}
	}

	var mu sync.Mutex
	var asking sync.WaitGroup
	for id, cids := range questions {
		asking.Go(func() {
			for part := range slices.Chunk(cids, MaxBatch) {
				kept, err := h.cfg.Members.Confirm(ctx, id, part)
				if err != nil {
					return // the caller asks again later
				}
				mu.Lock()
				recordAnswer(got, id, part, kept)
				mu.Unlock()
				h.noteReading(part, kept)
			}
		})
	}
	asking.Wait()
}

func recordAnswer(got map[cid.Cid]Confirmations, id peer.ID, asked []cid.Cid, kept []pinset.Local) {
	for _, k := range asked {
		delete(got[k], id.String())
	}
	for _, l := range kept {
		if k := pinset.V1(l.CID); slices.Contains(asked, k) && l.Status == pinset.StatusPinned {
			got[k][id.String()] = Confirmation{ledger.DepthOf(l.Mode), time.Now().UnixMilli()}
		}
	}
}

// noteReading remembers the CIDs whose copies a holder is still reading, so that it is asked again soon.
func (h *Holders) noteReading(asked []cid.Cid, kept []pinset.Local) {
	for _, l := range kept {
		if k := pinset.V1(l.CID); l.Status == pinset.StatusQueued && slices.Contains(asked, k) {
			h.beingRead.Store(k, true)
		}
	}
}

// WasBeingRead reports whether a holder has said since the last call that it is reading its copy of a CID.
func (h *Holders) WasBeingRead(k cid.Cid) bool {
	_, ok := h.beingRead.LoadAndDelete(k)
	return ok
}

func (h *Holders) confirmationsKey() ds.Key { return ds.NewKey("/tracker/confirmed/" + h.cfg.Cluster) }

func (h *Holders) storedConfirmations(k cid.Cid) stored.Value[Confirmations] {
	return stored.CBOR[Confirmations](h.cfg.Store, h.confirmationsKey().ChildString(pinset.CIDText(k)))
}

// CollectConfirmations returns the stored confirmations of some CIDs. If ask is set, it first
// asks the holders. The answers are stored, because the holders may be online on different days.
func (h *Holders) CollectConfirmations(ctx context.Context, required map[cid.Cid][]Requirement, ask bool) (map[cid.Cid]Confirmations, error) {
	got := map[cid.Cid]Confirmations{}
	before := map[cid.Cid]Confirmations{}
	for k := range required {
		list, err := h.storedConfirmations(k).Load(ctx) // if the record is damaged, the members are asked again
		if err != nil {
			return nil, fmt.Errorf("read confirmations: %w", err)
		}
		if list != nil {
			got[k] = list
			before[k] = maps.Clone(list)
		}
	}

	if !ask {
		return got, nil
	}
	h.request(ctx, required, got)
	for k, list := range got {
		if maps.Equal(list, before[k]) {
			continue
		}
		if err := h.storedConfirmations(k).Save(ctx, list); err != nil {
			return nil, fmt.Errorf("store confirmations: %w", err)
		}
	}
	return got, nil
}

// ForgetConfirmations deletes the confirmations of CIDs that this peer no longer holds.
func (h *Holders) ForgetConfirmations(ctx context.Context, entryOf func(context.Context, cid.Cid) (ledger.Entry, error)) error {
	aliases, err := h.cfg.Store.Query(ctx, query.Query{Prefix: h.confirmationsKey().String(), KeysOnly: true})
	if err != nil {
		return err
	}

	all, err := aliases.Rest()
	for _, alias := range all {
		key := ds.RawKey(alias.Key)
		var e ledger.Entry
		if k, invalid := pinset.ParseCID(key.BaseNamespace()); invalid == nil && err == nil {
			e, err = entryOf(ctx, pinset.V1(k))
		}
		if err == nil && e.Actual == ledger.Nothing {
			err = h.cfg.Store.Delete(ctx, key)
		}
	}
	return err
}

// DropConfirmations deletes the confirmations of a CID before this peer confirms its own copy.
// The member that asks may then delete its copy, so its earlier answer is no longer true.
func (h *Holders) DropConfirmations(ctx context.Context, k cid.Cid) error {
	key := h.confirmationsKey().ChildString(pinset.CIDText(k))
	if has, err := h.cfg.Store.Has(ctx, key); err != nil || !has {
		return err
	}
	return errors.Join(h.cfg.Store.Delete(ctx, key), h.cfg.Store.Sync(ctx, key))
}
