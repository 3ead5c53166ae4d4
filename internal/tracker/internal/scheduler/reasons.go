package scheduler

import (
	"cmp"
	"time"

	"github.com/pinfold/pinfold/internal/tracker/internal/node"
	"github.com/pinfold/pinfold/internal/tracker/internal/queue"
	"github.com/pinfold/pinfold/internal/tracker/internal/quota"
	"github.com/pinfold/pinfold/pinset"
)

// conditions is what holds up many jobs at once, and is therefore in none of their ledger entries.
type conditions struct {
	node         node.Status
	lacksNetwork bool
	urgent, bulk quota.Decision // whether fetches may start
}

func (s *Scheduler) conditions() conditions {
	now := time.Now()
	return conditions{
		node:         s.node.Status(),
		lacksNetwork: s.network.isLacking(),
		urgent:       s.account.Traffic.May(now, nil, quota.FetchRequest{}),
		bulk:         s.account.Traffic.May(now, nil, quota.FetchRequest{Bulk: true}),
	}
}

func (c *conditions) traffic(l queue.Lane) quota.Decision {
	if l.CanWait() {
		return c.bulk
	}
	return c.urgent
}

// whyMissing returns the reason of a copy that no worker is fetching, given the one in its ledger entry.
func (c *conditions) whyMissing(recorded pinset.Reason, l queue.Lane) pinset.Reason {
	switch {
	case c.node.CannotServe().Present():
		return c.node.Reason()
	case recorded == pinset.ReasonNotFound && c.lacksNetwork:
		return pinset.ReasonNoNetwork
	}
	return cmp.Or(recorded, c.node.Reason(), c.traffic(l).Why, pinset.ReasonQueued)
}

// reportedReason returns the reason of a missing or refused copy for the status report. That does not
// follow the steps of a fetch, which are all ReasonQueued there. s.mu must be held.
func (s *Scheduler) reportedReason(j *queue.Job, c *conditions) pinset.Reason {
	worker := s.running[j.CID]
	isFetching := worker != nil && worker.fetch != nil && !c.node.CannotServe().Present()
	if isFetching && !j.Refused && !j.NotFound {
		return pinset.ReasonQueued
	}
	if j.Reason == pinset.ReasonSearching {
		return c.whyMissing(pinset.NoReason, j.Lane)
	}
	return c.whyMissing(j.Reason, j.Lane)
}
