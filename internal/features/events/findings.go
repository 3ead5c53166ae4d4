package events

import (
	"slices"
	"time"

	"github.com/pinfold/pinfold/internal/health"
)

// findingsInterval is the longest time between two computations of all health findings.
const findingsInterval = 20 * time.Second

// findings is the result of one call of Config.Findings.
type findings struct {
	all []health.Finding
	at  time.Time
}

// currentFindings returns all health findings. Computing them is most of the work of an idle
// peer, so it returns the last ones unless an event may be near.
func (ev *Log) currentFindings() []health.Finding {
	now := ev.members.Now()
	isOld := now.Sub(ev.findings.at).Abs() >= findingsInterval // the clock can be set back
	if isOld || ev.recorder.last.hasPendingProblem() || slices.ContainsFunc(ev.cfg.Urgent(), ev.findings.lacksUrgent) {
		ev.findings = findings{ev.cfg.Findings(), now}
	}
	return ev.findings.all
}

// lacksUrgent reports whether f is an urgent problem that is not among the findings.
func (fs findings) lacksUrgent(f health.Finding) bool {
	key, delay := problemKey(f)
	if delay != urgent {
		return false
	}
	return !slices.ContainsFunc(fs.all, func(known health.Finding) bool {
		knownKey, _ := problemKey(known)
		return knownKey == key && known.Severity == f.Severity
	})
}

// hasPendingProblem reports whether a problem has begun, and soon becomes an event.
func (l *lastState) hasPendingProblem() bool {
	for _, p := range l.Problems {
		if p.Title == "" && p.delay <= lasting {
			return true
		}
	}
	return false
}
