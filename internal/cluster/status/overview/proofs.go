package overview

import (
	"maps"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// proofs is what the judge needs to know about the age of the counts, with the details for people.
type proofs struct {
	judge.Proofs
	late map[peer.ID]time.Time // see members.LateReports
}

func (ag *Aggregator) proofs(count countResult) (p proofs) {
	now := ag.clock.Monotonic()
	switch {
	case count == countResult{}:
		p.Counted.Holds = true
	case count.isRunning && ag.snapshot.Load() != nil && !ag.isJoining():
		p.Counted = judge.Lapsed(ag.age())
	}

	p.Heard.Holds = !ag.status.IsCutOff()

	p.late = ag.members.LateReports()
	p.Reported.Holds = len(p.late) == 0
	if !p.Reported.Holds {
		p.Reported = judge.Lapsed(now.Sub(earliest(p.late)))
	}
	return p
}

func earliest(times map[peer.ID]time.Time) time.Time {
	return slices.MinFunc(slices.Collect(maps.Values(times)), time.Time.Compare)
}

// checkProofs says which proofs are missing. countErr is why the count has failed, or nil.
func (ag *Aggregator) checkProofs(p proofs, isReading bool, countErr error) (out []health.Finding) {
	gaps := p.Gaps()
	if gaps.Counted != "" {
		kind := kindNotCounted
		if gaps.Counted == health.Note {
			kind = kindCounting
		}

		var summary, detail string
		switch {
		case countErr != nil:
			summary = "the copies cannot be counted"
			detail = pinset.Message(countErr)
		case p.Counted.Age == 0:
			summary = "pinfold has just started, and has not counted the copies yet"
		default:
			summary = "pinfold is counting the copies; these figures are from " + pinset.FormatRoughly(ag.age()) + " ago"
		}

		f := kind.Found(health.Args{"summary": summary}).Because(detail)
		f.InOverview = isReading
		out = append(out, f)
	}

	if gaps.Heard != "" && !ag.members.IsOut() { // a finding of the members says why, and what helps
		kind := kindCutOff
		if slices.ContainsFunc(ag.members.Offline(), ag.members.IsServer) {
			kind = kindCutOffFromServers
		}

		f := kind.Found(nil).From(ag.lastContact())
		f.LastGood = f.Since
		out = append(out, f)
	}

	if gaps.Reported == health.Unknown { // reports are late for a moment after each change
		now := ag.clock.Monotonic()
		maps.DeleteFunc(p.late, func(_ peer.ID, since time.Time) bool { return now.Sub(since) < judge.MaxLate/2 })
		late := slices.Sorted(maps.Keys(p.late))
		f := kindReportLate.Found(health.Args{"members": membership.Names(ag.state.Authority(), late)})
		out = append(out, f.SeenWith(late...).From(now.Add(-p.Reported.Age)))
	}
	return out
}
