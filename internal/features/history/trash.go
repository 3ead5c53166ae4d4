package history

import (
	"context"
	"errors"
	"iter"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/ask"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// Trash is this peer's trash, which keeps the data of removed pins; see package tracker.
type Trash interface {
	// EmptyTrash frees the data of the given removed pins, or of all if cids is nil.
	EmptyTrash(ctx context.Context, cids []cid.Cid, choice pinset.TrashChoice) (pinset.EmptiedTrash, error)
	// TrashSize returns what this peer frees if its whole trash is emptied.
	TrashSize(ctx context.Context) (pinset.TrashSize, error)
	// InTrash says what this peer has of the data of a removed pin.
	InTrash(ctx context.Context, c cid.Cid) (pinset.Trashed, error)
	// KeptInTrash confirms a copy in the trash to a member that wants to delete its own.
	KeptInTrash(ctx context.Context, c cid.Cid) (bool, error)
	Usage() pinset.Usage
}

// The requests of this package.
const (
	// trashRequest returns for each CID what the member has of its data.
	trashRequest ask.Kind[ask.Items, []pinset.Trashed] = "trash"

	// keptRequest names one CID, and returns whether the member confirms its copy in the trash.
	keptRequest ask.Kind[ask.Items, bool] = "trash-kept"

	// emptyRequest asks the member to delete data in its trash. Only admins may send it.
	emptyRequest ask.Kind[emptyTrashRequest, pinset.EmptiedTrash] = "empty"
)

// emptyTrashRequest asks a member to delete some CIDs from its trash, or all.
type emptyTrashRequest struct {
	ask.Items
	All bool `cbor:"all,omitempty"`

	// A removal can be anybody's, so the member first waits for all changes that the sender has.
	After  uint64         `cbor:"after,omitempty"`  // sequence number of the sender's own latest change
	Others []latestChange `cbor:"others,omitempty"` // those of the other members

	splitPin string // key of the split pin whose parts the CIDs are; it is not sent
	byOwner  bool   // whether the person at this computer asks; it is not sent
}

type latestChange struct {
	Author peer.ID `cbor:"a"`
	Seq    uint64  `cbor:"n"`
}

func (h *History) answerTrash(ctx context.Context, _ peer.ID, items ask.Items) (out []pinset.Trashed, err error) {
	out = make([]pinset.Trashed, len(items.CIDs))
	for i, k := range items.CIDs {
		if out[i], err = h.cfg.Trash.InTrash(ctx, k); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// WithData adds to removed pins which members still have their data. It asks the connected
// members.
func (h *History) WithData(ctx context.Context, list iter.Seq2[Removed, error]) iter.Seq2[Removed, error] {
	return func(yield func(Removed, error) bool) {
		var batch []Removed
		flush := func() bool {
			h.findAllData(ctx, batch)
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

func (h *History) findAllData(ctx context.Context, batch []Removed) {
	pins := make([]pinset.Pin, len(batch))
	for i := range batch {
		pins[i] = batch[i].Pin
		batch[i].Pin = h.dataPin(ctx, pins[i])
	}

	h.findData(ctx, batch)
	for i := range batch {
		h.findParts(ctx, &batch[i])
		batch[i].Pin = pins[i]
	}
}

// dataPin returns the pin that has kept the data of a removed pin. For an alias, that is its target.
func (h *History) dataPin(ctx context.Context, p pinset.Pin) pinset.Pin {
	k, err := pinset.DataOf(ctx, h.state, p.CID)
	if err != nil || k == p.CID {
		return p
	}

	p.CID = k
	p.Owner = pinset.OwnerOfTargets(p.Owner)
	if shared, err := h.state.Pin(ctx, p.CID, p.Owner); err == nil {
		return shared
	}
	p, _ = p.WithLayout(ctx, h.state) // after an error, it counts as whole
	return p
}

func (h *History) findData(ctx context.Context, batch []Removed) {
	if len(batch) == 0 {
		return
	}
	var items ask.Items
	for _, r := range batch {
		items.CIDs = append(items.CIDs, r.Pin.CID)
	}

	answers := h.members.AskAnswering(ctx, trashRequest, items)
	answers[h.self], _ = h.answerTrash(ctx, h.self, items) // after an error, this peer counts as not asked
	for _, id := range h.members.IDs() {
		for i := range batch {
			switch r := &batch[i]; {
			case !r.WasRemoved(): // the pin still has its holders
			case len(answers[id]) != len(batch):
				r.NotAsked++
			case answers[id][i].Garbage:
				r.Garbage++
			case answers[id][i].Until > 0:
				r.Fresh = answers[id][i].Fresh && (r.Fresh || len(r.Holders) == 0)
				r.Holders = append(r.Holders, id)
				if until := time.Unix(min(answers[id][i].Until, r.RestorableUntil.Unix()), 0).UTC(); until.After(r.DataUntil) {
					r.DataUntil = until
				}
			}
		}
	}
}

func (h *History) answerKept(ctx context.Context, _ peer.ID, items ask.Items) (bool, error) {
	if len(items.CIDs) != 1 {
		return false, pinset.Invalid("the request must name one CID")
	}
	return h.cfg.Trash.KeptInTrash(ctx, items.CIDs[0])
}

// TrashKeepers returns the other members that confirm a copy of a CID in their trash.
func (h *History) TrashKeepers(ctx context.Context, k cid.Cid) (ids []peer.ID) {
	for id, isKept := range h.members.AskConnectedSlow(ctx, keptRequest, ask.Items{CIDs: []cid.Cid{k}}) {
		if isKept && id != h.self {
			ids = append(ids, id)
		}
	}
	return ids
}

// EmptyTrash asks all connected members to delete the data of the removed pins that a filter
// selects, or everything in their trash if it is nil. Only an admin can do that. A member deletes
// the data when its owner accepts, or when its tracker.keep is over. This peer deletes it at once
// if byOwner is true. Members that are offline keep their data until its time is over.
func (h *History) EmptyTrash(ctx context.Context, f *RemovedFilter, byOwner bool) (out Emptied, err error) {
	if err := h.members.CheckAdmin(h.self); err != nil {
		return out, err
	}
	requests := []emptyTrashRequest{{All: true}}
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

	seen := h.state.Vector()
	requests[0].After = seen[h.self].Seq
	for _, id := range h.members.IDs() {
		if id != h.self && seen[id].Seq > 0 {
			requests[0].Others = append(requests[0].Others, latestChange{id, seen[id].Seq})
		}
	}
	ctx, cancel := context.WithTimeout(ctx, members.StreamTimeout)
	defer cancel()
	ids := h.members.IDs()
	out.Members = make([]EmptiedAt, len(ids))
	var asking sync.WaitGroup
	for i, id := range ids {
		asking.Go(func() { out.Members[i] = h.emptyAt(ctx, id, requests, byOwner) })
	}

	asking.Wait()
	return out, nil
}

// dataOfRemoved returns the CIDs that hold the data of some removed pins, by the keys of these.
func (h *History) dataOfRemoved(ctx context.Context, f RemovedFilter) (map[string][]cid.Cid, error) {
	data := map[string][]cid.Cid{}
	for r, err := range h.Removed(ctx, f) {
		if err != nil {
			return nil, err
		}

		cids := []cid.Cid{r.Pin.CID}
		for _, at := range r.Pin.Addresses() {
			found, err := pinset.ResolutionOf(ctx, h.state, at.Alias())
			if err != nil {
				return nil, err
			}
			for _, k := range found.FolderCIDs() {
				cids = append(cids, pinset.BlockCID(k))
			}
			if found.Target != "" {
				cids = append(cids, found.TargetCID())
			}
		}
		data[r.Pin.Key()] = cids
	}
	return data, nil
}

// emptyRequests leaves out the data that another removed pin needs to come back.
func (h *History) emptyRequests(ctx context.Context, f RemovedFilter) (out []emptyTrashRequest, err error) {
	chosen, err := h.dataOfRemoved(ctx, f)
	if err != nil {
		return nil, err
	}
	if len(chosen) == 0 {
		return nil, pinset.NotFound("this computer knows no removed item that matches").WithHint("list them with: %s", pinset.DoTrash)
	}

	all, err := h.dataOfRemoved(ctx, RemovedFilter{})
	if err != nil {
		return nil, err
	}
	needed := map[cid.Cid]bool{}
	for key, cids := range all {
		for _, k := range cids {
			needed[pinset.V1(k)] = needed[pinset.V1(k)] || chosen[key] == nil
		}
	}

	cids := slices.DeleteFunc(slices.Concat(slices.Collect(maps.Values(chosen))...), func(k cid.Cid) bool { return needed[pinset.V1(k)] })
	if len(cids) == 0 {
		return nil, pinset.Errorf(pinset.KindRefused, "another item in the trash has the same data").WithHint("delete all that have it by its CID, or empty the whole trash")
	}
	slices.SortFunc(cids, pinset.CompareCIDs)
	for part := range slices.Chunk(slices.Compact(cids), ask.BatchStatuses) {
		out = append(out, emptyTrashRequest{Items: ask.Items{CIDs: part}})
	}
	return out, nil
}

func (h *History) emptyAt(ctx context.Context, id peer.ID, requests []emptyTrashRequest, byOwner bool) EmptiedAt {
	out := EmptiedAt{Peer: id, Name: h.members.NameOf(id)}
	freed := map[string]bool{}
	waiting := map[string]bool{}
	for _, r := range requests {
		var done pinset.EmptiedTrash
		var err error
		switch {
		case id == h.self:
			r.byOwner = byOwner
			done, err = h.answerEmpty(ctx, id, r)
		case h.members.Connected()[id]:
			done, err = h.members.AskSlow(ctx, id, emptyRequest, r)
		default:
			err = errors.New("it is offline")
		}

		if err != nil {
			out.Error = pinset.Message(err)
			break
		}

		isFirst := out.Freed.Copies == 0
		if done.Freed.Copies > 0 && (isFirst || done.Erasure != pinset.Erased) {
			out.Erasure = done.Erasure
		}
		addEmptied(&out.Freed, done.Freed, r.splitPin, freed)
		addEmptied(&out.Waiting, done.Waiting, r.splitPin, waiting)
	}
	return out
}

// addEmptied adds the answer to one request to a total. counted contains the split pins in the total.
func addEmptied(total *pinset.Amount, more pinset.Amount, splitPin string, counted map[string]bool) {
	total.Bytes += more.Bytes
	switch {
	case splitPin == "":
		total.Copies += more.Copies
	case more.Copies > 0 && !counted[splitPin]: // all parts together count as one pin
		total.Copies++
		counted[splitPin] = true
	}
}

func (h *History) answerEmpty(ctx context.Context, from peer.ID, r emptyTrashRequest) (done pinset.EmptiedTrash, err error) {
	if a := h.state.Authority(); !a.IsMember(from) || a.Role(from) != identity.RoleAdmin {
		return done, pinset.Errorf(pinset.KindForbidden, "%s is not an admin", from)
	}
	if !r.All && len(r.CIDs) == 0 {
		return done, nil
	}
	if r.All {
		r.CIDs = nil
	}
	if err := h.awaitChanges(ctx, append(r.Others, latestChange{from, r.After})); err != nil {
		return done, err
	}
	if err := h.readLog(ctx); err != nil {
		return done, err
	}

	choice := pinset.AdminRequests
	if r.byOwner {
		choice = pinset.OwnerDeletes
	}

	done, err = h.cfg.Trash.EmptyTrash(ctx, r.CIDs, choice)
	if done.Waiting.Copies > 0 {
		h.noteRequest(ctx, r.CIDs, done.Waiting.Copies)
	}
	h.log.Info("an admin has asked to empty the trash", "peer", from, "deleted", pinset.FormatSize(done.Freed.Bytes), "kept", pinset.FormatSize(done.Waiting.Bytes))
	if err == nil && done.Waiting.Copies == 0 { // otherwise the owner must see the warning before deciding
		err = h.endWarnings(ctx, r.CIDs)
	}
	return done, err
}

// changeTime is how long a request waits for the changes that its sender has.
const changeTime = 15 * time.Second

func (h *History) awaitChanges(ctx context.Context, changes []latestChange) error {
	ctx, cancel := context.WithTimeout(ctx, changeTime)
	defer cancel()
	for _, c := range changes {
		for h.state.Vector()[c.Author].Seq < c.Seq {
			if wait.Sleep(ctx, historyPause) != nil {
				return pinset.Errorf(pinset.KindUnavailable, "it has not received the latest changes yet")
			}
		}
	}
	return nil
}

// AcceptEmptying deletes the data in this peer's trash that an admin has asked to delete. Call it
// only for the person at this computer.
func (h *History) AcceptEmptying(ctx context.Context) (Accepted, error) {
	done, err := h.cfg.Trash.EmptyTrash(ctx, nil, pinset.OwnerAccepts)
	if err != nil || done.Freed.Copies == 0 {
		return Accepted{}, err
	}
	h.log.Info("emptied the trash, as an admin had asked", "bytes", pinset.FormatSize(done.Freed.Bytes))
	if h.cfg.Trash.Usage().Trash == 0 {
		err = h.endWarnings(ctx, nil)
	}
	return Accepted{done.Freed, done.Erasure}, err
}

// TrashSize returns what this peer frees if its whole trash is emptied.
func (h *History) TrashSize(ctx context.Context) (pinset.TrashSize, error) {
	return h.cfg.Trash.TrashSize(ctx)
}

// endWarnings ends the warnings about the removal of the given CIDs, or of all if cids is nil.
func (h *History) endWarnings(ctx context.Context, cids []cid.Cid) error {
	h.mass.accept(cids)
	wait.Signal(h.wake)
	return h.notePolicy(ctx, cids == nil)
}
