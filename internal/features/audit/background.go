package audit

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/pinfold/pinfold/internal/system/logs"
	"github.com/pinfold/pinfold/internal/work/wait"
)

const (
	challengeInterval = time.Hour // average time between two rounds of challenges
	roundChallenges   = 4         // number of copies that a round tests
)

// Run challenges other members at a low rate, until ctx ends. A member that fails a challenge
// checks its copy, stops counting it, and repairs it.
func (au *Auditor) Run(ctx context.Context) error {
	var retests sync.WaitGroup
	defer retests.Wait()
	retests.Go(func() { au.retestAlways(ctx) })
	jitter := func() time.Duration { return rand.N(challengeInterval) }
	loop := wait.Loop{Delay: challengeInterval/2 + jitter(), Pause: challengeInterval / 2, PauseFactor: 200, Report: logs.Retrying(au.cfg.Log, "challenge the other members")}
	return loop.Run(ctx, func(ctx context.Context) (idle time.Duration, err error) {
		if len(au.members.Connected()) > 0 {
			_, err = au.Audit(ctx, 0, roundChallenges)
		}
		return jitter(), err
	})
}
