package status

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/status/copies"
	"github.com/pinfold/pinfold/internal/stream"
	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/pinset"
)

// An eviction needs a witness. Data is at risk unless a member who stays has confirmed it by the strict
// reading, or the leavers lack it. The leavers are read generously: in doubt, they have the data.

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
	e := eviction{Reporter: rp, leavers: leavers, parts: map[cid.Cid]risk{}}
	var all risk
	for pins, err := range stream.GroupByCID(rp.state.SizedPins(ctx, "")) {
		if err != nil {
			return out, err
		}
		i := slices.IndexFunc(pins, func(p pinset.Pin) bool { return p.Type().Listed() })
		if i < 0 {
			continue
		}

		r, err := e.ofItem(ctx, pins[i].CID)
		if err != nil {
			return out, err
		}
		if len(r.holders) > 0 {
			all.add(r)
			out.Add(pins[i].CID, cmp.Or(pins[i].Title(), pins[i].CID.String()))
		}
	}

	out.Holders = all.holders
	out.Unconfirmed = all.unconfirmed
	out.IsCertain = !all.isUnsure
	return out, ctx.Err() // a lookup that was cancelled finds no copies
}

// eviction is one search for the data that depends on some members.
type eviction struct {
	*Reporter
	leavers []peer.ID
	parts   map[cid.Cid]risk // versions share most of their parts
}

// risk says what becomes of some data. It is at risk if it has holders.
type risk struct {
	hasWitness  bool
	holders     []peer.ID // the leavers who may have it
	unconfirmed []peer.ID // those who stay and may have it
	isUnsure    bool      // whether the reports do not prove that the holders have it, and nobody else
}

// add takes the risk of further data that is needed, too.
func (r *risk) add(o risk) {
	r.hasWitness = r.hasWitness && o.hasWitness
	if len(o.holders) > 0 {
		r.holders = slices.Compact(slices.Sorted(slices.Values(slices.Concat(r.holders, o.holders))))
		r.unconfirmed = slices.Compact(slices.Sorted(slices.Values(slices.Concat(r.unconfirmed, o.unconfirmed))))
		r.isUnsure = r.isUnsure || o.isUnsure
	}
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
	stays := func(h copies.Holder) bool { return !slices.Contains(e.leavers, h.Member) }
	if slices.ContainsFunc(copies.HoldersOf(s.Pins, s.Holdings, nil), stays) {
		return risk{hasWitness: true}, nil
	}

	a, err := e.reports.AssignmentOf(ctx, s.CID)
	if err != nil || len(a.Pins) == 0 {
		return r, err
	}
	had, err := pinset.EverHad(ctx, e.state, s.CID, s.Pins...)
	for _, id := range e.leavers {
		if mayHave, isSure := e.mayHold(ctx, a, had, id); mayHave {
			r.holders = append(r.holders, id)
			r.isUnsure = r.isUnsure || !isSure
		}
	}
	if len(r.holders) == 0 {
		return r, err
	}

	for _, id := range e.members.IDs() {
		if slices.Contains(e.leavers, id) {
			continue
		}
		if mayHave, _ := e.mayHold(ctx, a, had, id); mayHave {
			r.unconfirmed = append(r.unconfirmed, id)
			r.isUnsure = true
		}
	}
	return r, err
}

// mayHold reads a member's last report generously, however old it is. had says whether any member has ever had the data.
func (rp *Reporter) mayHold(ctx context.Context, a copies.Assignment, had bool, id peer.ID) (mayHave, isSure bool) {
	k := a.Pins[0].CID
	hash := copies.ItemHash(k)
	report := rp.reports.Latest(id)
	heard := rp.members.LastSeen(id)

	var isNews, hasAdded, isNewerThanReport bool
	wasGoneBefore := !heard.IsZero() && !rp.members.Answering()[id]
	for _, p := range a.Pins {
		knows := report != nil && rp.reports.Knows(ctx, report, p.Key())
		isNews = isNews || !knows
		hasAdded = hasAdded || !knows && p.By.Overlaps(pinset.AddersOf(id))
		isNewerThanReport = isNewerThanReport || !knows && report != nil && !p.Created.Before(report.At)
		wasGoneBefore = wasGoneBefore && !knows && heard.Before(p.Created)
	}

	switch {
	case hasAdded:
		return true, false
	case wasGoneBefore:
		return false, false
	case report == nil, report.DiskAway, !report.Except.IsKnown(): // without its disk, a member lists all as missing
		return had || a.Includes(id), false
	case report.Except.HasUnassigned(hash):
		return true, true
	case report.Except.Has(hash, copies.NotFound), report.Except.Has(hash, copies.Refused):
		return false, false
	case report.Except.Lacks(hash): // the fetch can have ended since
		return true, false
	case rp.reports.LastKnown(ctx).MayHave(ctx, a, id):
		return true, !isNews
	case a.Includes(id) && (isNews || rp.reports.Disputed(id, hash)), had && isNewerThanReport:
		return true, false
	}
	return had && !report.ListsSurplus && !rp.deniesLostCopy(ctx, k, id), false
}

// deniesLostCopy reports whether a holder has searched for a CID in vain, and a member says now that it
// has no copy either. An older build says that in no report, so a lost item would keep it from retiring.
func (rp *Reporter) deniesLostCopy(ctx context.Context, k cid.Cid, id peer.ID) bool {
	if !rp.reports.Searched([]cid.Cid{k}, nil)[0] || !rp.members.Answering()[id] {
		return false
	}
	l, err := rp.askItem(ctx, k, id, nil)
	return err == nil && (l.Status == pinset.StatusRemote || l.Status == pinset.StatusUnpinned)
}
