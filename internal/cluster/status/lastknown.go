package status

import (
	"context"
	"iter"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/status/copies"
	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/pinset"
)

// reading says how a Reporter reads status reports.
type reading uint8

const (
	upToDate  reading = iota // a report proves a copy only if its author knew the present pins and policy
	lastKnown                // see copies.LastKnown
	lasting                  // like lastKnown, without the copies that are to go
	numReadings
)

// LastKnown counts copies for the views that people see: a copy counts until its holder takes it back. Its
// methods are those of Reporter and Answers. Nothing that deletes, or lets others delete, may use it.
type LastKnown struct{ rp, lasting *Reporter }

// LastKnown returns the counter for people.
func (rp *Reporter) LastKnown() LastKnown { return rp.forPeople }

// Copies counts the copies of a CID according to the latest status reports; see Reporter.ReportedCopies.
func (l LastKnown) Copies(ctx context.Context, k cid.Cid) (pinset.Summary, error) {
	return l.rp.ReportedCopies(ctx, k)
}

// Status asks the members that are online, and reads the reports of the others; see Answers.Status.
func (l LastKnown) Status(ctx context.Context, k cid.Cid, local bool) (pinset.Summary, error) {
	return Answers{l.rp}.Status(ctx, k, local)
}

// StatusAll is like Status, for all CIDs; see Answers.StatusAll.
func (l LastKnown) StatusAll(ctx context.Context, local bool) iter.Seq2[pinset.Summary, error] {
	return Answers{l.rp}.StatusAll(ctx, local)
}

// Recover is like Status, after the members have been told to try again; see Answers.Recover.
func (l LastKnown) Recover(ctx context.Context, k cid.Cid) (pinset.Summary, error) {
	return Answers{l.rp}.Recover(ctx, k)
}

// Facts adds to a result of Copies or Status all else that the judge needs.
func (l LastKnown) Facts(ctx context.Context, s pinset.Summary, offline map[peer.ID]time.Time) (*judge.Facts, error) {
	return l.rp.Facts(ctx, s, offline)
}

// LastingFacts is like Copies and Facts without the copies that are to go; see IsLasting. It returns nil if
// the CID is not pinned.
func (l LastKnown) LastingFacts(ctx context.Context, k cid.Cid, offline map[peer.ID]time.Time) (*judge.Facts, error) {
	s, err := l.lasting.ReportedCopies(ctx, k)
	if err != nil || len(s.Pins) == 0 {
		return nil, err
	}
	return l.lasting.Facts(ctx, s, offline)
}

// IsLasting reports whether a member's copy is to stay: it is assigned to the member, or stands in for an
// assigned one. The others are surplus, as are all copies of a member that drains.
func (l LastKnown) IsLasting(a copies.Assignment, id peer.ID) bool {
	record, _ := l.rp.state.Authority().Member(id)
	return a.Includes(id) || record.State != identity.Draining && slices.Contains(l.rp.reports.Temporary(a.Pins[0].CID), id)
}

// FormerHolders returns the former members whose last reports show data that a CID needs, and that no member has.
func (l LastKnown) FormerHolders(ctx context.Context, f *judge.Facts) (ids []peer.ID) {
	if f.Copies > 0 {
		return nil
	}

	var missing []cid.Cid
	if f.Had {
		missing = append(missing, f.CID)
	}
	if f.Split != nil && f.Split.Complete {
		for k, n := range f.Split.Thin {
			if n == 0 {
				missing = append(missing, k)
			}
		}
	}

	for _, k := range missing {
		if a, err := l.rp.reports.AssignmentOf(ctx, k); err == nil && len(a.Pins) > 0 { // after an error, the alarm only lacks a name
			ids = union(ids, l.rp.reports.LastKnown(ctx).FormerHolders(ctx, a))
		}
	}
	for _, needed := range slices.Concat(f.Remnants, f.PathPins) {
		ids = union(ids, l.FormerHolders(ctx, needed))
	}
	return ids
}

// Judge returns the answer for a result of Status.
func (l LastKnown) Judge(ctx context.Context, s pinset.Summary, c judge.Circumstances) (judge.Answer, error) {
	return l.rp.Judge(ctx, s, c)
}

// proofs returns the copies of a CID that the reports show. Those of members that no longer count are left out.
func (rp *Reporter) proofs(ctx context.Context, a copies.Assignment) (found copies.Proofs) {
	away, uncounted, _ := rp.members.Away()
	if rp.reading != upToDate {
		found = rp.reports.LastKnown(ctx).Proofs(ctx, a)
		found.Copies = slices.DeleteFunc(found.Copies, func(c copies.Proof) bool {
			return uncounted[c.Member] || rp.reading == lasting && !rp.forPeople.IsLasting(a, c.Member)
		})
		return found
	}

	covers := rp.reports.Covering(ctx, a, a.Holders...)
	for _, id := range a.Holders {
		if covers[id] && !uncounted[id] {
			found.Copies = append(found.Copies, copies.Proof{Member: id, Mode: a.Mode})
		}
	}
	for _, id := range rp.reports.Temporary(a.Pins[0].CID) {
		s := rp.reports.Latest(id)
		outdated := s == nil || slices.ContainsFunc(a.Pins, func(p pinset.Pin) bool { return !rp.reports.Knows(ctx, s, p.Key()) })
		if !outdated && !a.Includes(id) && !away[id] {
			found.Copies = append(found.Copies, copies.Proof{Member: id, Mode: a.Mode})
		}
	}
	return found
}

// proven returns the status of a copy that a report shows.
func (rp *Reporter) proven(k cid.Cid, a copies.Assignment, c copies.Proof) pinset.Holding {
	h := rp.newHolding(a, c.Member)
	h.Local = pinset.Local{CID: k, Mode: c.Mode, Status: pinset.StatusPinned, Temporary: !h.Assigned}
	return h
}

// withLastKnown adds to the answers of the members the copies that the others have last reported. hasAnswered has
// the members whose own word counts. With the other reading, it changes nothing.
func (rp *Reporter) withLastKnown(ctx context.Context, k cid.Cid, a copies.Assignment, holdings []pinset.Holding, hasAnswered func(peer.ID) bool) []pinset.Holding {
	if rp.reading != lastKnown {
		return holdings
	}

	for _, c := range rp.proofs(ctx, a).Copies {
		if hasAnswered(c.Member) {
			continue
		}
		h := rp.proven(k, a, c)
		rp.explain(&h, a, false)

		if i := slices.IndexFunc(holdings, func(o pinset.Holding) bool { return o.Peer == c.Member }); i >= 0 {
			holdings[i].Local = h.Local
		} else {
			h.Silent = !rp.members.Answering()[c.Member]
			holdings = append(holdings, h)
		}
	}
	return holdings
}
