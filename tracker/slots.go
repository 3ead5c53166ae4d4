package tracker

import (
	"time"

	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/tracker/internal/queue"
)

// Data that exists never waits for data that does not. So a fetch keeps its download slot only
// while it can expect new data, and it waits for a search only after the members and the pin's
// gateway have said that they lack the data.

// askTime is how long a fetch without any activity waits for these answers.
const askTime = 8 * time.Second

// noteActive records that a fetch has not stalled. That is also so while it reads stored blocks, or
// waits for a gateway, but then it needs no download slot. t.mu must be held.
func (t *Tracker) noteActive(r *run) {
	r.lastProgress = time.Now()
	switch {
	case r.atGateway:
		if !t.stepAside(r, queue.Asking) && r.cancel != nil {
			r.cancelStalled()
		}
	case r.lost || !r.idleSince.IsZero():
		t.standStill(r)
	default:
		t.queue.Progressed(r.slot)
	}
}

// standStill leaves the download slot and the declared space of a fetch to others. t.mu must be held.
func (t *Tracker) standStill(r *run) {
	t.account.StandStill(&r.reservation)
	t.stepAside(r, queue.Idle)
}

// stepAside is like Queue.StepAside, and lets the next job take the slot. t.mu must be held.
func (t *Tracker) stepAside(r *run, to queue.Class) bool {
	was := r.slot.Class
	ok := t.queue.StepAside(r.slot, to)
	if r.slot.Class != was {
		wait.Signal(t.dispatchNow)
	}
	return ok
}

// awaitsAnswer reports whether a stalled fetch goes on, because the members or a gateway have yet
// to answer. t.mu must be held.
func (t *Tracker) awaitsAnswer(r *run) bool {
	return r.unanswered && time.Since(r.lastProgress) < askTime && t.stepAside(r, queue.Asking)
}

// cancelStalled ends a fetch that has no slot in which it could go on. t.mu must be held.
func (r *run) cancelStalled() {
	r.cutShort = r.slot.Class != queue.Searching && r.progress.Blocks == 0
	r.cancel(errStalled)
}

// setAnswered records that neither the members nor a gateway send the data.
func (t *Tracker) setAnswered(r *run) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r.unanswered = false
}

func (t *Tracker) setAtGateway(r *run, atGateway bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r.atGateway = atGateway && r.progress.Blocks == 0
}

// setIdle records that a fetch has got all blocks that are easy to get.
func (t *Tracker) setIdle(r *run) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if r.idleSince.IsZero() && r.progress.Blocks > 0 {
		r.idleSince = time.Now()
		t.standStill(r)
	}
}

// noteNewData records that a fetch has received data that the node did not have.
func (t *Tracker) noteNewData(r *run) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r.lost, r.atGateway, r.idleSince = false, false, time.Time{}
	if r.cancel != nil {
		t.queue.Progressed(r.slot)
	}
}
