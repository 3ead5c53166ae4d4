package status

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/status/copies"
	"github.com/pinfold/pinfold/internal/work/stream"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// An eviction needs a witness. Data is at risk unless a member who stays has confirmed it by the strict
// reading and answers now, or the leavers lack it. The leavers are read generously: in doubt, they have the
// data. Only data that no member has ever had needs a sign that a leaver has it.

// dueTime is how long OnlyOn waits for status reports that are due.
const dueTime = 6 * time.Second

// OnlyOn returns the items that can be lost without some members. If there are any while reports are due, it
// waits a few seconds for those.
func (rp *Reporter) OnlyOn(ctx context.Context, leavers []peer.ID) (pinset.OnlyCopies, error) {
	found, err := rp.findOnlyOn(ctx, leavers)
	if err != nil || len(found.CIDs) == 0 || len(rp.members.LateReports()) == 0 {
		return found, err
	}

	due, cancel := context.WithTimeout(ctx, dueTime)
	defer cancel()
	for len(rp.members.LateReports()) > 0 && wait.Sleep(due, freshInterval/5) == nil {
		rp.FetchReports(due)
	}
	return rp.findOnlyOn(ctx, leavers)
}

func (rp *Reporter) findOnlyOn(ctx context.Context, leavers []peer.ID) (out pinset.OnlyCopies, err error) {
	e := eviction{Reporter: rp, leavers: leavers, answering: rp.askForReports(ctx), parts: map[cid.Cid]risk{}, pinned: map[peer.ID]map[uint64]bool{}}
	var all risk
	lists := pinset.Counter{}
	isCounted := map[pinset.ItemKey]bool{} // an item counts once, however many of its versions are at risk
	for pins, err := range stream.GroupByCID(rp.state.SizedPins(ctx, "")) {
		if err != nil {
			return out, err
		}
		i := slices.IndexFunc(pins, func(p pinset.Pin) bool { return p.Type().Listed() && p.Type().Purpose != pinset.PurposeList })
		if i < 0 { // a list must not hide an item
			i = slices.IndexFunc(pins, func(p pinset.Pin) bool { return p.Type().Listed() })
		}
		if i < 0 {
			continue
		}

		r, err := e.ofItem(ctx, pins[i].CID)
		if err != nil {
			return out, err
		}
		if len(r.holders) == 0 {
			continue
		}
		all.add(r)
		if item := pins[i].ItemKey(); !isCounted[item] {
			isCounted[item] = true
			out.Add(pins[i], lists)
		}
	}

	out.Holders = all.holders
	out.Unconfirmed = all.unconfirmed
	out.Silent = all.silent
	out.IsCertain = !all.isUnsure && len(all.silent) == 0
	return out, ctx.Err() // a lookup that was cancelled finds no copies
}

// askForReports brings the status reports up to date, and returns the members that have answered, with this peer.
// A member that has lost its state answers too, but cannot replace its old report yet.
func (rp *Reporter) askForReports(ctx context.Context) map[peer.ID]bool {
	answering := map[peer.ID]bool{rp.self: true}
	_ = rp.publishOnRequest(ctx) // the last report counts, and Run reports the error
	answers := rp.members.AskAnswering(ctx, reportRequest, reportArgs{})
	states := rp.members.States()
	for id, raw := range answers {
		answering[id] = !states[id].LacksPinset
		if len(raw) > 0 { // a large report arrives in the usual way
			_, err := rp.reports.Accept(ctx, raw)
			answering[id] = answering[id] && err == nil
		}
	}
	return answering
}

// eviction is one search for the data that depends on some members.
type eviction struct {
	*Reporter
	leavers   []peer.ID
	answering map[peer.ID]bool
	parts     map[cid.Cid]risk // versions share most of their parts

	// These are read when they are first needed. Their keys are results of copies.ItemHash.
	removed map[uint64]dataHistory
	pinned  map[peer.ID]map[uint64]bool // see hasPinned
}

// dataHistory is what the present and the removed pins of a CID say about its data.
type dataHistory struct {
	had         bool      // whether any member has ever had the data
	firstPinned time.Time // when the oldest of the removed pins was made; zero if there is none
}

// risk says what becomes of some data. It is at risk if it has holders.
type risk struct {
	hasWitness  bool
	holders     []peer.ID // the leavers who may have it
	unconfirmed []peer.ID // those who stay and may have it
	silent      []peer.ID // those who stay and would be witnesses if they answered
	isUnsure    bool      // whether the reports do not prove that the holders have it, and nobody else
}

// add takes the risk of further data that is needed, too.
func (r *risk) add(o risk) {
	r.hasWitness = r.hasWitness && o.hasWitness
	r.silent = union(r.silent, o.silent) // their shards can rebuild those of the leavers
	if len(o.holders) > 0 {
		r.holders = union(r.holders, o.holders)
		r.unconfirmed = union(r.unconfirmed, o.unconfirmed)
		r.isUnsure = r.isUnsure || o.isUnsure
	}
}

func union(a, b []peer.ID) []peer.ID {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

// ofItem is like ofData, and includes the target and the folders of an alias.
func (e *eviction) ofItem(ctx context.Context, k cid.Cid) (r risk, err error) {
	if !pinset.IsAliasCID(k) {
		return e.ofData(ctx, k)
	}

	s, err := e.ReportedCopies(ctx, k)
	if err != nil || s.Path == nil {
		return r, err
	}
	for _, needed := range s.Path.Pins {
		if len(needed.Pins) == 0 {
			continue
		}
		more, err := e.ofData(ctx, needed.CID)
		if err != nil {
			return r, err
		}
		r.add(more)
	}
	return r, nil
}

// ofData returns the risk of a CID. Without a witness of a whole copy, its parts and remnants count.
func (e *eviction) ofData(ctx context.Context, k cid.Cid) (risk, error) {
	s, err := e.reportedCopies(ctx, k)
	if err != nil || len(s.Pins) == 0 {
		return risk{}, err
	}
	r, err := e.ofCopies(ctx, s)
	if err != nil || r.hasWitness {
		return r, err
	}

	for _, p := range s.Pins {
		if !p.IsSplit() {
			continue
		}
		parts, err := e.ofParts(ctx, p)
		if err != nil || parts.hasWitness {
			return parts, err
		}
		r.add(parts)
	}

	remnants, err := e.RemnantsOf(ctx, s.Pins)
	for _, remnant := range remnants {
		kept, err := e.ofCopies(ctx, remnant)
		if err != nil {
			return r, err
		}
		r.add(kept)
	}
	return r, err
}

// ofParts returns the risk of a split pin. A shard needs no witness if those of its stripe can rebuild it.
func (e *eviction) ofParts(ctx context.Context, parent pinset.Pin) (risk, error) {
	cids, err := e.PartsOf(ctx, parent)
	if err != nil {
		return risk{}, err
	}

	var parts []copies.Part
	for _, k := range cids {
		pin, err := e.state.Pin(ctx, k, parent.OwnerOfParts())
		if _, isKnown := e.parts[k]; !isKnown && err == nil {
			e.parts[k], err = e.ofData(ctx, k)
		}
		if err == nil {
			parts = append(parts, copies.Part{Pin: pin})
		} else if pinset.KindOf(err) != pinset.KindNotFound { // otherwise the part was removed a moment ago
			return risk{}, err
		}
	}

	isExact := parent.PartSet == "" || e.manifests.get(ctx, parent) != nil
	all := risk{hasWitness: isExact && parent.Parts > 0 && len(parts) >= int(parent.Parts)}
	hasWitness := func(p pinset.Pin) bool { return e.parts[pinset.V1(p.CID)].hasWitness }
	for _, p := range copies.LostParts(parts, parent.Raid, hasWitness) {
		all.add(e.parts[pinset.V1(p.CID)])
	}
	return all, nil
}

// ofCopies returns the risk of the whole copies in a result of reportedCopies.
func (e *eviction) ofCopies(ctx context.Context, s pinset.Summary) (r risk, err error) {
	for _, h := range copies.HoldersOf(s.Pins, s.Holdings, nil) {
		switch {
		case slices.Contains(e.leavers, h.Member):
		case e.answering[h.Member]:
			return risk{hasWitness: true}, nil
		default:
			r.silent = append(r.silent, h.Member)
		}
	}

	a, err := e.reports.AssignmentOf(ctx, s.CID)
	if err != nil || len(a.Pins) == 0 {
		return r, err
	}
	past, err := e.historyOf(ctx, s)
	for _, id := range e.leavers {
		if mayHave, isSure := e.mayHold(ctx, a, past, id); mayHave {
			r.holders = append(r.holders, id)
			r.isUnsure = r.isUnsure || !isSure
		}
	}
	if len(r.holders) == 0 {
		return r, err
	}

	for _, id := range e.members.IDs() {
		if slices.Contains(e.leavers, id) || slices.Contains(r.silent, id) {
			continue
		}
		if mayHave, _ := e.mayHold(ctx, a, past, id); mayHave {
			r.unconfirmed = append(r.unconfirmed, id)
			r.isUnsure = true
		}
	}
	return r, err
}

// historyOf includes the removed pins, because a CID that is pinned again gets a new time, and loses its size.
func (e *eviction) historyOf(ctx context.Context, s pinset.Summary) (dataHistory, error) {
	if e.removed == nil {
		e.removed = map[uint64]dataHistory{}
		for p, err := range e.formerPins(ctx) {
			if err != nil {
				return dataHistory{}, err
			}
			hash := copies.ItemHash(p.CID)
			h := e.removed[hash]
			h.had = h.had || p.IsMeasured() || p.IsUploaded()
			if h.firstPinned.IsZero() || p.Created.Before(h.firstPinned) {
				h.firstPinned = p.Created
			}
			e.removed[hash] = h
		}
	}

	h := e.removed[copies.ItemHash(s.CID)]
	had, err := pinset.EverHad(ctx, e.state, s.CID, s.Pins...)
	h.had = h.had || had
	return h, err
}

// mayHold reads a member's last report generously, however old it is.
func (e *eviction) mayHold(ctx context.Context, a copies.Assignment, past dataHistory, id peer.ID) (mayHave, isSure bool) {
	k := a.Pins[0].CID
	hash := copies.ItemHash(k)
	report := e.reports.Latest(id)
	heard := cmp.Or(e.members.LastSeen(id), e.reports.ReportedAt(id)) // of a former member, only a report may be left

	var isNews, hasAdded, hasUploaded, isNewerThanReport bool
	mayKnowRemovedPin := !past.firstPinned.IsZero() && !heard.Before(past.firstPinned)
	wasGoneBefore := !heard.IsZero() && !e.members.Answering()[id] && !mayKnowRemovedPin
	for _, p := range a.Pins {
		knows := report != nil && e.reports.Knows(ctx, report, p.Key())
		isAdder := p.By.Overlaps(pinset.AddersOf(id))
		isNews = isNews || !knows
		hasAdded = hasAdded || !knows && isAdder
		hasUploaded = hasUploaded || isAdder && p.IsUploaded()
		isNewerThanReport = isNewerThanReport || !knows && report != nil && !p.Created.Before(report.At)
		wasGoneBefore = wasGoneBefore && !knows && heard.Before(p.Created)
	}

	// Of data that nobody has ever had, a member holds only what it says now, or else what its report shows.
	if !past.had {
		if has, answers := e.hasPinned(ctx, id, hash); answers {
			return has, has
		}
		// A member without its disk cannot tell, so for its share a search by another one must have failed.
		cannotTell := e.members.DiskAway(id) && a.Includes(id) && !e.reports.Searched([]cid.Cid{k}, nil)[0]
		if !hasUploaded && !cannotTell {
			isListed := report != nil && report.Except.HasUnassigned(hash)
			return isListed || e.reports.LastKnown(ctx).MayHave(ctx, a, id), !isNews
		}
	}

	switch {
	case hasAdded:
		return true, false
	case wasGoneBefore:
		return false, false
	case report == nil, report.DiskAway, !report.Except.IsKnown(): // without its disk, a member lists all as missing
		return true, false
	case report.Except.HasUnassigned(hash):
		return true, true
	case report.Except.Has(hash, copies.NotFound), report.Except.Has(hash, copies.Refused):
		return false, false
	case report.Except.Lacks(hash): // the fetch can have ended since
		return true, false
	case e.reports.LastKnown(ctx).MayHave(ctx, a, id):
		return true, !isNews
	case a.Includes(id) && (isNews || e.reports.Disputed(id, hash)), isNewerThanReport, isNews && mayKnowRemovedPin:
		return true, false
	}
	return !report.ListsSurplus, false
}

// hasPinned asks a leaver whether it has a CID. It asks for all CIDs at once, because a list can have a
// million that nobody has found.
func (e *eviction) hasPinned(ctx context.Context, id peer.ID, hash uint64) (has, answers bool) {
	if !e.answering[id] || !slices.Contains(e.leavers, id) || e.members.DiskAway(id) {
		return false, false
	}

	if e.pinned[id] == nil {
		list := e.listOf(ctx, id)
		if id == e.self {
			list = e.tracker.All(ctx)
		}
		e.pinned[id] = map[uint64]bool{}
		for l, err := range list {
			if err != nil {
				delete(e.answering, id)
				return false, false
			}
			if l.Status == pinset.StatusPinned {
				e.pinned[id][copies.ItemHash(l.CID)] = true
			}
		}
	}
	return e.pinned[id][hash], true
}
