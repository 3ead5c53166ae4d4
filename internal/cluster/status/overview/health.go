package overview

import (
	"cmp"
	"slices"
	"time"

	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// Health returns all findings according to the last snapshot. Unlike Overview, it waits for nothing.
func (ag *Aggregator) Health() []health.Finding {
	s := ag.last()
	count := countResult{isRunning: ag.isJoining() || ag.snapshot.Load() == nil || ag.age() > judge.MaxLate}
	return ag.finishOverview(ag.tally(s), count, append(ag.checkItems(s), ag.checks()...)).Findings
}

// checkItems puts the counts into findings, for `pinfold health` and for notifications.
func (ag *Aggregator) checkItems(s *snapshot) []health.Finding {
	return slices.Concat(ag.checkShortages(&s.shortages), checkKeys(s), ag.checkNotes(s), ag.checkUnfinished(s), checkConflicts(s), s.oneHousehold)
}

// checkKeys reports the private items that too few can open.
func checkKeys(s *snapshot) (out []health.Finding) {
	if a := s.sum.In(pinset.StateNoKey); a.Items > 0 {
		out = append(out, kindNoKey.Found(health.Args{"summary": describe(pinset.StateNoKey, a)}))
	}
	if a := s.sum.In(pinset.StateOneKey); a.Items > 0 {
		out = append(out, kindOneKey.Found(health.Args{"summary": describe(pinset.StateOneKey, a)}))
	}
	return out
}

// checkNotes reports what is worth knowing about the items, although nothing was lost.
func (ag *Aggregator) checkNotes(s *snapshot) (out []health.Finding) {
	if a := s.sum.In(pinset.StateNotFound); a.Items > 0 {
		out = append(out, kindNotFound.Found(health.Args{"summary": describe(pinset.StateNotFound, a)}))
	}
	if a := s.sum.In(pinset.StatePartlyFound); a.Items > 0 {
		out = append(out, kindPartial.Found(health.Args{"summary": describe(pinset.StatePartlyFound, a)}))
	}
	if d := s.dropped; d.Items > 0 {
		out = append(out, kindDropped.Found(health.Args{"items": countItems(d.Items)}).Because(d.Text(ag.clock.Now())))
	}
	if s.locked > 0 {
		out = append(out, kindLocked.Found(health.Args{"items": countItems(s.locked)}))
	}
	if s.rest.count.Copies == 1 && !ag.isVolunteer() && !ag.members.ShareLowerCluster() { // the archive of a volunteer, or the lower cluster, has the other copies
		out = append(out, kindOneCopy.Found(nil))
	}
	return out
}

// longUnfinished is how long an add may stand still before it counts as stopped.
const longUnfinished = time.Hour

// checkUnfinished reports the add that has not grown for the longest time.
func (ag *Aggregator) checkUnfinished(s *snapshot) []health.Finding {
	oldest := s.longestUnfinished
	if oldest.entry == nil || ag.clock.Now().Sub(oldest.began) < longUnfinished {
		return nil
	}

	it := oldest.item(oldest.cid)
	return []health.Finding{kindUnfinishedAdd.Found(health.Args{
		"item": cmp.Or(it.Pin.Name, oldest.cid.String()),
		"size": pinset.FormatSize(it.Size),
		"cid":  oldest.cid,
	}).About(oldest.cid.String()).From(oldest.began)}
}

// isVolunteer reports whether the cluster is only a volunteer, who is meant to have a single copy.
func (ag *Aggregator) isVolunteer() bool {
	a := ag.state.Authority()
	return ag.helpsArchive != nil && ag.helpsArchive() && len(a.Members()) == 1 && a.Policy().Max == 1
}
