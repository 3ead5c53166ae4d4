package status

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/internal/cluster/status/copies"
	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/pinset"
)

// IsCutOff reports whether this peer lacks news from the others, so that it must call nothing safe.
// That includes a state that can lack items, as after a restore from a backup.
func (rp *Reporter) IsCutOff() bool {
	return rp.members.IsAlone() || rp.members.IsOut() || rp.state.SigningPaused() != nil
}

// CircumstancesNow describes the members for the judge.
func (rp *Reporter) CircumstancesNow() judge.Circumstances {
	a := rp.state.Authority()
	c := judge.Circumstances{
		Now: rp.clock.Now(), CutOff: rp.IsCutOff(), CannotWrite: rp.members.CannotWrite(),
		Silent: rp.members.LateReports(), DiskAway: map[peer.ID]bool{}, Busy: rp.KnownFetches().Busy(),
		KeyPlaces: a.KeyPlaces(nil), Name: func(id peer.ID) string { return membership.Name(a, id) },
	}
	c.Offline, _ = rp.members.OfflineSince()
	_, c.Uncounted, _ = rp.members.Away()

	maps.DeleteFunc(c.Silent, func(_ peer.ID, since time.Time) bool { return c.Now.Sub(since) < judge.MaxFailing })
	for _, m := range a.Members() {
		if rp.members.DiskAway(m.Peer) {
			c.DiskAway[m.Peer] = true
		}
	}
	return c
}

// Facts adds to the status of a CID all else that the judge needs. offline is Circumstances.Offline.
func (rp *Reporter) Facts(ctx context.Context, s pinset.Summary, offline map[peer.ID]time.Time) (*judge.Facts, error) {
	size, err := rp.state.Size(ctx, s.CID)
	if err != nil {
		return nil, err
	}

	f := &judge.Facts{Summary: s, Size: size}
	for _, p := range s.Pins {
		f.Size = max(f.Size, p.Size)
	}

	if s.Path != nil {
		return f, rp.addPathFacts(ctx, f, offline)
	}
	if s.Split != nil {
		f.Size = cmp.Or(f.Size, s.Split.Bytes)
		return f, rp.addRemnantFacts(ctx, f, offline)
	}
	if s.Short > 0 {
		f.Holdings = rp.withSearches(s)
		f.Spares = rp.Spares(s, f.Size, offline)
	}
	if s.Copies == 0 {
		f.AbsentHolders = rp.absentHolders(ctx, s, size, offline)
	}
	return f, rp.addRemnantFacts(ctx, f, offline)
}

// Spares returns the number of temporary copies that members still have to make.
func (rp *Reporter) Spares(s pinset.Summary, size uint64, offline map[peer.ID]time.Time) int {
	without := map[peer.ID]bool{}
	for id := range offline {
		without[id] = true
	}

	for _, id := range rp.reports.Declined(s.CID) {
		without[id] = true
	}

	cannotWrite := rp.members.CannotWrite()
	most := 0
	for _, p := range s.Pins {
		n := 0
		for _, id := range rp.reports.View().TemporaryHolders(allocation.ItemOf(p, size), without) {
			hasIt := slices.ContainsFunc(s.Holdings, func(h pinset.Holding) bool { return h.Peer == id && h.Status == pinset.StatusPinned })
			if !hasIt && !rp.members.DiskAway(id) && cannotWrite[id] == pinset.NoReason {
				n++
			}
		}
		most = max(most, n)
	}
	return most
}

// absentHolders returns the offline members that have had the item, although their copies no longer count.
// They have been away for too long, or their last report cannot be read with certainty. Or they are presumed replaced,
// and their namesake may have taken the item from their share. Or they have uploaded it, and were switched off
// before their next report.
func (rp *Reporter) absentHolders(ctx context.Context, s pinset.Summary, size uint64, offline map[peer.ID]time.Time) (out []peer.ID) {
	presumedReplaced := rp.members.PresumedReplaced()
	_, uncounted, _ := rp.members.Away()
	for _, id := range rp.members.IDs() {
		if _, isOffline := offline[id]; !isOffline && !uncounted[id] { // a peer that hears nobody calls nobody offline
			continue
		}

		isAssigned := slices.ContainsFunc(s.Holdings, func(h pinset.Holding) bool { return h.Peer == id && h.Assigned })
		hasHad := func(p pinset.Pin) bool { return rp.reports.CoveredEarlier(ctx, p, id) }
		hasJustUploaded := func(p pinset.Pin) bool {
			r := rp.reports.Latest(id)
			isUploader := p.Size > 0 && p.By.Overlaps(pinset.AddersOf(id))
			return isUploader && (r == nil || !rp.reports.Knows(ctx, r, p.Key()))
		}

		wasHolder := (isAssigned || presumedReplaced[id]) && slices.ContainsFunc(s.Pins, hasHad)
		mayHaveIt := rp.reading == lastKnown && s.Had && rp.reports.LastKnown(ctx).MayHave(ctx, copies.Assign(rp.reports.View(), s.Pins, size), id)
		if wasHolder || mayHaveIt || slices.ContainsFunc(s.Pins, hasJustUploaded) {
			out = append(out, id)
		}
	}

	slices.Sort(out)
	return out
}

// addRemnantFacts fills in f.Remnants.
func (rp *Reporter) addRemnantFacts(ctx context.Context, f *judge.Facts, offline map[peer.ID]time.Time) error {
	if f.Remnant == nil {
		return nil
	}
	all, err := rp.RemnantsOf(ctx, f.Pins)
	if err != nil {
		return err
	}

	for _, s := range all {
		s.Remnant = nil
		s.Had = s.Copies == 0
		kept, err := rp.Facts(ctx, s, offline)
		if err != nil {
			return err
		}
		f.Remnants = append(f.Remnants, kept)
	}
	return nil
}

// addPathFacts fills in f.PathPins for an alias. It stays empty if some of the pins do not exist yet.
func (rp *Reporter) addPathFacts(ctx context.Context, f *judge.Facts, offline map[peer.ID]time.Time) error {
	if slices.ContainsFunc(f.Path.Pins, func(s pinset.Summary) bool { return len(s.Pins) == 0 }) {
		return nil
	}
	for _, s := range f.Path.Pins {
		pin, err := rp.Facts(ctx, s, offline)
		if err != nil {
			return err
		}
		f.PathPins = append(f.PathPins, pin)
	}
	return nil
}

// withSearches returns the holdings of a CID, in which a search that has begun again does not hide
// the failure of the last one.
func (rp *Reporter) withSearches(s pinset.Summary) []pinset.Holding {
	holdings := slices.Clone(s.Holdings)
	for i, h := range holdings {
		if judge.SearchesAgain(pinset.StatusWaiting, h.Local) && h.Status != pinset.StatusRefused && rp.reports.HasNotFound(s.CID, h.Peer) {
			holdings[i].Status = pinset.StatusWaiting
			holdings[i].Reason = rp.reports.Why(s.CID, h.Peer)
			holdings[i].NoNetwork = rp.reports.LackedNetwork(s.CID, h.Peer)
		}
	}
	return holdings
}
