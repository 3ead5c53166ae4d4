package members

import (
	"context"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/system/logs"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

const monitorInterval = 10 * time.Second

// Run records which members are offline, until ctx ends.
func (ms *Members) Run(ctx context.Context) error {
	defer ms.tasks.Stop()
	loop := wait.Loop{Wake: ms.wake, Report: logs.Retrying(ms.cfg.Log, "record which members are offline")}
	last := ms.clock.Monotonic()
	return loop.Run(ctx, func(ctx context.Context) (time.Duration, error) {
		now := ms.clock.Monotonic()
		passed := max(now.Sub(last), 0)
		last = now
		ms.presence.tick(now)
		if passed > sleepGap {
			passed = 0
		}

		err := ms.Monitor(ctx, passed)
		interval := min(monitorInterval, ms.cfg.Outage/4)
		if limit := ms.state.Authority().Policy().Absent; limit > 0 {
			interval = min(interval, max(limit/10, time.Second))
		}
		if ms.followSuspicion(ctx) || ms.mayPresumeMore() { // the connection to a lost host can stay open for a minute
			ms.Probe(ctx)
			interval = min(interval, pingInterval)
		}
		return interval, err
	})
}

// scanTimePerPin is a rough estimate of how long the tracker needs to check one pin.
const scanTimePerPin = 10 * time.Microsecond

// Monitor is one round of Run. passed is the time for which this peer has run since the last
// round.
func (ms *Members) Monitor(ctx context.Context, passed time.Duration) error {
	a := ms.state.Authority()
	all := ms.States()
	states := map[peer.ID]pinset.PeerState{}
	for _, m := range slices.Concat(a.Members(), a.FormerMembers()) {
		if m.Peer != ms.self {
			states[m.Peer] = all[m.Peer]
			ms.presence.noteReport(ms.clock.Monotonic(), m.Peer, ms.reports.Latest(m.Peer))
		}
	}

	ms.noteWhoCannotWrite(states)
	ms.presence.noteConnections(ms.clock.Monotonic(), states) // call this before ms.Count, which uses the result
	ms.presence.updateRefusals(ms.clock.Monotonic(), ms.reports.RefusalVersion(), time.Duration(ms.state.Summary().Count)*scanTimePerPin)

	count := ms.Count()
	ms.measureLags(ms.differing(count))
	if err := ms.presence.update(ctx, ms.clock.Monotonic(), passed, count, ms.findPresumedReplaced(), states, a); err != nil {
		return err
	}
	if err := ms.followEvictions(ctx); err != nil {
		return err
	}

	wait.Signal(ms.updated)
	return nil
}

// Updated returns a channel that gets a value after each round of Run that has succeeded. It is for one
// receiver, which does this peer's duties.
func (ms *Members) Updated() <-chan struct{} { return ms.updated }
