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

func (sv *Surveyor) proofs(count countResult) (p proofs) {
	now := sv.members.Now()
	switch {
	case count == countResult{}:
		p.Counted.Holds = true
	case count.isRunning && sv.snapshot.Load() != nil && !sv.isJoining():
		p.Counted = judge.Lapsed(sv.age())
	}

	switch last := sv.lastContact(); {
	case !sv.status.IsCutOff():
		p.Heard.Holds = true
	case !last.IsZero() && !sv.isIncomplete():
		p.Heard = judge.Lapsed(now.Sub(last))
	}

	p.late = sv.members.LateReports()
	p.Reported.Holds = len(p.late) == 0
	if !p.Reported.Holds {
		p.Reported = judge.Lapsed(now.Sub(earliest(p.late)))
	}
	return p
}

func earliest(times map[peer.ID]time.Time) time.Time {
	return slices.MinFunc(slices.Collect(maps.Values(times)), time.Time.Compare)
}

// Codes of the findings about missing proofs that the title can repeat.
const (
	codeNotCounted = "not-counted"
	codeCutOff     = "cut-off"
)

// checkProofs says which proofs are missing. countErr is why the count has failed, or nil.
func (sv *Surveyor) checkProofs(p proofs, counts judge.Counts, countErr error) (out []health.Finding) {
	gaps := p.Gaps(counts)
	if gaps.Counted != "" {
		f := health.Finding{Code: codeNotCounted, Severity: gaps.Counted, Todo: pinset.Advise("try again in half a minute")}
		switch {
		case countErr != nil:
			f.Title, f.Detail = "the copies cannot be counted", pinset.Message(countErr)
		case p.Counted.Age == 0:
			f.Title = "the peer has just started, and has not counted the copies yet"
		default:
			f.Title = "the peer is counting the copies; these figures are from " + pinset.FormatRoughly(sv.age()) + " ago"
		}
		out = append(out, f)
	}

	if gaps.Heard == health.Unknown && !sv.members.IsOut() { // a finding of the members says why, and what helps
		f := health.Finding{Code: codeCutOff, Severity: gaps.Heard, Since: sv.lastContact(), Todo: pinset.Advise("to see the members: %s", pinset.DoPeers)}
		f.Title = "this peer hears no other member, so it cannot tell whether your items are safe"
		if sv.mayStillFindOthers() {
			f.Title = "this peer is still waiting for news from the other members"
		}
		out = append(out, f)
	}

	if gaps.Reported == health.Unknown { // reports are late for a moment after each change
		now := sv.members.Now()
		maps.DeleteFunc(p.late, func(_ peer.ID, since time.Time) bool { return now.Sub(since) < judge.MaxLate/2 })
		out = append(out, health.Finding{
			Code: "report-late", Severity: gaps.Reported, Since: now.Add(-p.Reported.Age),
			Title:  "there is no current status report of " + membership.Names(sv.state.Authority(), slices.Sorted(maps.Keys(p.late))),
			Detail: "their copies are counted as they were at the last report",
			Todo:   pinset.Advise("to see why, run this on that computer: %s", pinset.DoHealth.Elsewhere()),
		})
	}
	return out
}
