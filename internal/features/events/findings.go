package events

import (
	"context"
	"slices"
	"time"

	"github.com/pinfold/pinfold/internal/health"
)

// findingsInterval is the longest time between two computations of all health findings.
const findingsInterval = 20 * time.Second

// watch decides when to look at the problems, which is most of the work of an idle peer.
type watch struct {
	looked  time.Time
	urgent  []health.Problem
	changed time.Time // when urgent last changed

	notify    Notify
	notifying time.Time // since when the notifiers have run with these settings
}

// problemEvents returns the news about problems, or nothing if it is not time to look.
func (ev *Log) problemEvents(ctx context.Context) []health.Event {
	w := &ev.watch
	now := ev.cfg.Clock.Now()

	var urgent []health.Problem
	for _, f := range ev.cfg.Urgent() {
		if f.Kind.Message == health.AtOnce {
			urgent = append(urgent, f.Problem())
		}
	}
	if !slices.Equal(urgent, w.urgent) {
		w.urgent = urgent
		w.changed = now
	}

	isRecent := func(at time.Time) bool { return now.Sub(at).Abs() < findingsInterval } // the clock can be set back
	if isRecent(w.looked) && !isRecent(w.changed) {
		return nil
	}
	w.looked = now

	if notify := ev.receivers(); notify != w.notify {
		w.notify = notify
		w.notifying = now
	}
	return ev.cfg.Problems.News(ctx, func(severity health.Severity, made time.Time) bool {
		return w.notify.wants(severity) && (made.Before(w.notifying) || now.Sub(made) > notifyFor)
	})
}
