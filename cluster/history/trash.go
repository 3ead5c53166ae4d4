package history

import (
	"context"
	"errors"
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/cluster/ask"
	"github.com/pinfold/pinfold/cluster/members"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/pinset"
)

// Trash is this peer's trash, which keeps the data of removed pins; see package tracker.
type Trash interface {
	// Removed frees the data of a pin if the member that has removed it had just added it.
	Removed(ctx context.Context, c cid.Cid, by peer.ID) error
	// EmptyTrash frees the data of the given removed pins, or of all if cids is nil.
	EmptyTrash(ctx context.Context, cids []cid.Cid) (pinset.Amount, error)
	// ReleaseSole frees the data of a removed pin, unless another owner has had a pin of it.
	ReleaseSole(ctx context.Context, c cid.Cid, owner string) error
	// TrashedUntil returns until when this peer keeps the data of a removed pin, or zero.
	TrashedUntil(ctx context.Context, c cid.Cid) (time.Time, error)
}

// The requests of this package.
const (
	// trashRequest returns for each CID until when the member keeps its data, in Unix seconds,
	// or 0 if it does not have it.
	trashRequest ask.Kind[ask.Items, []int64] = "trash"

	// emptyRequest deletes data in the member's trash. Only admins may send it.
	emptyRequest ask.Kind[emptyArgs, pinset.Amount] = "empty"

	// unlinkRequest deletes the data of a pin that a linked cluster has removed.
	unlinkRequest ask.Kind[unlinkArgs, ask.None] = "unlinked"
)

type emptyArgs struct {
	ask.Items
	All bool `cbor:"all,omitempty"`

	After   uint64 `cbor:"after,omitempty"` // sequence number of a change by the sender that must have arrived first
	archive string // key of the split pin whose parts the CIDs are; it is not sent
}

type unlinkArgs struct {
	ask.Item
	Owner string `cbor:"o"` // name of the link
}

func (h *History) answerTrash(ctx context.Context, _ peer.ID, items ask.Items) ([]int64, error) {
	out := make([]int64, len(items.CIDs))
	for i, k := range items.CIDs {
		until, err := h.cfg.Trash.TrashedUntil(ctx, k)
		if err != nil {
			return nil, err
		}
		out[i] = max(until.Unix(), 0)
	}
	return out, nil
}

// WithData adds to removed pins which members still have their data. It asks the connected
// members.
func (h *History) WithData(ctx context.Context, list iter.Seq2[Removed, error]) iter.Seq2[Removed, error] {
	return func(yield func(Removed, error) bool) {
		var batch []Removed
		flush := func() bool {
			h.findData(ctx, batch)
			for i := range batch {
				h.findParts(ctx, &batch[i])
			}
			defer func() { batch = nil }()
			return !slices.ContainsFunc(batch, func(r Removed) bool { return !yield(r, nil) })
		}
		for r, err := range list {
			if err != nil {
				yield(r, err)
				return
			}
			if batch = append(batch, r); len(batch) == ask.BatchStatuses && !flush() {
				return
			}
		}
		flush()
	}
}

func (h *History) findData(ctx context.Context, batch []Removed) {
	if len(batch) == 0 {
		return
	}
	var items ask.Items
	for _, r := range batch {
		items.CIDs = append(items.CIDs, r.Pin.CID)
	}
	answers := members.AskConnected(ctx, h.members, trashRequest, items)
	answers[h.self], _ = h.answerTrash(ctx, h.self, items) // after an error, this peer counts as not asked
	for _, id := range h.members.IDs() {
		for i := range batch {
			switch r := &batch[i]; {
			case len(answers[id]) != len(batch):
				r.NotAsked++
			case answers[id][i] > 0:
				r.Holders = append(r.Holders, id)
				if until := time.Unix(min(answers[id][i], r.RestorableUntil.Unix()), 0).UTC(); until.After(r.DataUntil) {
					r.DataUntil = until
				}
			}
		}
	}
}

// EmptyTrash makes all connected members delete the data of the removed pins that a filter
// selects, or everything in their trash if it is nil. Only an admin can empty the trash.
// Members that are offline keep their data until its time is over.
func (h *History) EmptyTrash(ctx context.Context, f *RemovedFilter) (out Emptied, err error) {
	if err := h.members.CheckAdmin(h.self); err != nil {
		return out, err
	}
	requests := []emptyArgs{{All: true}}
	if f != nil {
		if requests, err = h.emptyRequests(ctx, *f); err != nil {
			return out, err
		}
	}
	ofParts, err := h.discardParts(ctx, f)
	if err != nil {
		return out, err
	}
	requests = append(ofParts, requests...)
	ctx, cancel := context.WithTimeout(ctx, members.StreamTimeout)
	defer cancel()
	ids := h.members.IDs()
	out.Members = make([]EmptiedAt, len(ids))
	var asking sync.WaitGroup
	for i, id := range ids {
		asking.Go(func() { out.Members[i] = h.emptyAt(ctx, id, requests) })
	}
	asking.Wait()
	return out, nil
}

func (h *History) emptyRequests(ctx context.Context, f RemovedFilter) (out []emptyArgs, err error) {
	var cids []cid.Cid
	for r, err := range h.Removed(ctx, f) {
		if err != nil {
			return nil, err
		}
		cids = append(cids, r.Pin.CID)
	}
	if len(cids) == 0 {
		return nil, pinset.NotFound("this peer knows no removed pin that matches").WithHint("list them with: pinfold trash")
	}
	for part := range slices.Chunk(cids, ask.BatchStatuses) {
		out = append(out, emptyArgs{Items: ask.Items{CIDs: part}})
	}
	return out, nil
}

func (h *History) emptyAt(ctx context.Context, id peer.ID, requests []emptyArgs) EmptiedAt {
	out := EmptiedAt{Peer: id, Name: h.members.NameOf(id)}
	counted := map[string]bool{}
	for _, r := range requests {
		var freed pinset.Amount
		var err error
		switch {
		case id == h.self:
			freed, err = h.answerEmpty(ctx, id, r)
		case h.members.Connected()[id]:
			freed, err = members.AskSlow(ctx, h.members, id, emptyRequest, r)
		default:
			err = errors.New("it is offline")
		}
		if err != nil {
			out.Error = err.Error()
			break
		}
		if r.archive != "" && freed.Copies > 0 { // all parts together count as one pin
			if freed.Copies = 0; !counted[r.archive] {
				freed.Copies, counted[r.archive] = 1, true
			}
		}
		out.Freed.Copies += freed.Copies
		out.Freed.Bytes += freed.Bytes
	}
	return out
}

func (h *History) answerEmpty(ctx context.Context, from peer.ID, r emptyArgs) (pinset.Amount, error) {
	if a := h.state.Authority(); !a.IsMember(from) || a.Role(from) != identity.RoleAdmin {
		return pinset.Amount{}, pinset.Errorf(pinset.KindForbidden, "%s is not an admin", from)
	}
	if !r.All && len(r.CIDs) == 0 {
		return pinset.Amount{}, nil
	}
	if r.All {
		r.CIDs = nil
	}
	if err := h.awaitChange(ctx, from, r.After); err != nil {
		return pinset.Amount{}, err
	}
	if err := h.readLog(ctx); err != nil {
		return pinset.Amount{}, err
	}
	freed, err := h.cfg.Trash.EmptyTrash(ctx, r.CIDs)
	h.log.Info("an admin has emptied the trash", "peer", from, "items", freed.Copies, "bytes", pinset.FormatSize(freed.Bytes))
	if err == nil {
		h.mass.accept(r.CIDs)
		wait.Signal(h.wake)
	}
	return freed, err
}

// RemovedThroughLink frees the data of a pin that a linked cluster has just removed, here and
// at the connected members. That cluster has a trash of its own. It does nothing if the pin's
// owner is not a link.
func (h *History) RemovedThroughLink(ctx context.Context, p pinset.Pin) {
	if r := (unlinkArgs{ask.Item{CID: p.CID}, p.Owner}); h.isLink(p.Owner) {
		h.tasks.Detach(ctx, members.TaskTimeout, func(ctx context.Context) { members.AskConnected(ctx, h.members, unlinkRequest, r) })
		_, _ = h.answerUnlink(ctx, h.self, r) // after an error, the data stays in the trash
	}
}

func (h *History) isLink(owner string) bool {
	return slices.ContainsFunc(h.state.Authority().Links(), func(l identity.Link) bool { return l.Name == owner })
}

// answerUnlink notes that a link has removed a pin. The request can arrive before or after the
// removal itself.
func (h *History) answerUnlink(ctx context.Context, from peer.ID, r unlinkArgs) (ask.None, error) {
	if !h.isLink(r.Owner) {
		return ask.None{}, pinset.Errorf(pinset.KindForbidden, "%q is not a link", r.Owner)
	}
	h.reading.Lock()
	defer h.reading.Unlock()
	return ask.None{}, h.matchUnlinked(ctx, r.CID, unlinked{pinset.Key(r.CID, r.Owner), from, true})
}

// unlinked is one half of a removal through a link: the request, or the change in the log.
type unlinked struct {
	key       string
	by        peer.ID
	isRequest bool
}

const (
	unlinkTime  = time.Minute // time within which both halves must arrive
	maxUnlinked = 100_000
)

// matchUnlinked frees the data of a link's pin once the same member has both removed the pin
// and said that it did so for the link. h.reading must be held.
func (h *History) matchUnlinked(ctx context.Context, k cid.Cid, half unlinked) error {
	now, other := h.members.Now(), unlinked{half.key, half.by, !half.isRequest}
	if at, ok := h.unlinked[other]; ok && now.Sub(at) < unlinkTime {
		delete(h.unlinked, other)
		h.mass.forget(half.key)
		_, owner, _ := pinset.ParseKey(half.key) // cannot fail, because one half comes from the log
		return h.cfg.Trash.ReleaseSole(ctx, k, owner)
	}
	if len(h.unlinked) >= maxUnlinked {
		clear(h.unlinked)
	}
	h.unlinked[half] = now
	return nil
}

// noteRemovals tells the trash who has removed the pins in a log entry.
func (h *History) noteRemovals(ctx context.Context, e pinset.LogEntry) error {
	for _, key := range e.RemovedParts {
		k, _, _ := pinset.ParseKey(key)
		if err := h.cfg.Trash.Removed(ctx, k, e.Author); err != nil {
			return err
		}
	}
	for _, r := range e.Removed {
		k, owner, _ := pinset.ParseKey(r.Key) // cannot fail, because keys in the log are valid
		var err error
		if h.isLink(owner) {
			err = h.matchUnlinked(ctx, k, unlinked{r.Key, e.Author, false})
		} else {
			err = h.cfg.Trash.Removed(ctx, k, e.Author)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
