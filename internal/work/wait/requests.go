package wait

import (
	"context"
	"sync"
	"time"
)

// Requests asks parties that may be frozen. Callers share the running request to a party, and
// nobody waits for one that is overdue. So a frozen party delays only the first caller.
type Requests[V any] struct {
	Tasks   *Tasks        // owns the requests
	Wait    time.Duration // after which a request is overdue
	Timeout time.Duration // after which a request is cancelled

	running sync.Map // maps the name of a party to its *request[V]
}

type request[V any] struct {
	overdue time.Time
	done    chan struct{} // closed once value and err are set
	value   V
	err     error
}

// Do returns the result of the running request to a party. If none runs, it starts ask, which goes
// on after Do has returned. The error is context.DeadlineExceeded if the request is overdue.
func (rs *Requests[V]) Do(ctx context.Context, party string, ask func(context.Context) (V, error)) (none V, err error) {
	stored, runs := rs.running.LoadOrStore(party, &request[V]{overdue: time.Now().Add(rs.Wait), done: make(chan struct{})})
	r := stored.(*request[V])
	if !runs {
		rs.Tasks.Detach(ctx, rs.Timeout, func(ctx context.Context) {
			r.value, r.err = ask(ctx)
			rs.running.Delete(party)
			close(r.done)
		})
	}

	ctx, cancel := context.WithDeadline(ctx, r.overdue)
	defer cancel()
	select {
	case <-r.done:
		return r.value, r.err
	case <-ctx.Done():
		return none, ctx.Err()
	case <-rs.Tasks.Context().Done():
		return none, context.Canceled
	}
}
