package crdtstate

import (
	"context"
	"time"
)

// commitQueue groups calls of Commit that arrive at about the same time. A group shares
// one delta, because this is faster than a delta for each call.
type commitQueue struct {
	requests chan *request
	wake     chan struct{} // makes nextGroup return an empty group, so that runCommits can do other work that is due
	ended    chan struct{} // closed when no more requests are accepted

	// Only the goroutine that calls nextGroup uses the following fields.
	next     *request // request that did not fit into the last group
	expected int      // number of requests for which nextGroup waits, about as many as in the last group
	lastTook time.Duration
}

const (
	gatherFactor = 2 // limit for the waiting time of nextGroup, as a multiple of the time that the last write took
	maxGather    = 20 * time.Millisecond
)

func newCommitQueue() *commitQueue {
	return &commitQueue{requests: make(chan *request, 1024), wake: make(chan struct{}, 1), ended: make(chan struct{})}
}

// nextGroup waits for calls of Commit, and returns as many of them as fit into one delta.
// The group is empty if runCommits has other work to do. The second result is false if
// ctx has ended.
func (q *commitQueue) nextGroup(ctx context.Context) (group []*request, ok bool) {
	r := q.next
	q.next = nil
	if r == nil {
		select {
		case <-ctx.Done():
			return nil, false
		case <-q.wake:
			return nil, true
		case r = <-q.requests:
		}
	}
	if r.isControl() {
		return []*request{r}, true
	}

	timeout := time.After(min(gatherFactor*q.lastTook, maxGather))
	for changes, bytes := 0, 0; ; {
		changes += len(r.ops)
		bytes += r.bytes
		if len(group) > 0 && (changes > MaxOps || bytes > maxGroupBytes || r.isControl()) {
			q.next = r
			return group, true
		}

		group = append(group, r)
		select {
		case r = <-q.requests:
			continue
		default:
		}

		if len(group) >= q.expected || changes >= MaxOps {
			return group, true
		}
		select {
		case r = <-q.requests:
		case <-timeout:
			return group, true
		}
	}
}

func (q *commitQueue) done(calls int, took time.Duration) {
	q.expected = max(calls+len(q.requests), q.expected/2)
	q.lastTook = took
}
