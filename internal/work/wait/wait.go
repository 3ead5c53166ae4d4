// Package wait lets goroutines sleep, wake each other, and end together.
package wait

import (
	"context"
	"sync"
	"time"
)

// Sleep waits for the given time. It returns the error of ctx if ctx ends first.
func Sleep(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Signal wakes the goroutine that receives from a channel with a buffer of one. It never
// blocks, so several signals can arrive as one.
func Signal(ch chan struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}

// Tasks owns goroutines that outlive the call that starts them. It is safe for concurrent
// use.
type Tasks struct {
	mu      sync.Mutex
	running context.Context
	stop    context.CancelFunc
	work    sync.WaitGroup
}

// NewTasks returns Tasks without a goroutine. The caller must call Stop.
func NewTasks() *Tasks {
	t := new(Tasks)
	t.running, t.stop = context.WithCancel(context.Background())
	return t
}

// Context returns a context that ends when Stop is called.
func (t *Tasks) Context() context.Context { return t.running }

// Go runs a function in the background, and cancels its context when ctx ends or Stop is
// called. After Stop, it does nothing.
func (t *Tasks) Go(ctx context.Context, f func(context.Context)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.running.Err() != nil {
		return
	}
	t.work.Go(func() {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(t.running, cancel)()
		f(ctx)
	})
}

// Detach is like Go, but the function has a timeout, and continues after ctx has ended.
func (t *Tasks) Detach(ctx context.Context, timeout time.Duration, f func(context.Context)) {
	t.Go(context.WithoutCancel(ctx), func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		f(ctx)
	})
}

// Stop cancels the functions that run in the background, and waits until they have
// returned.
func (t *Tasks) Stop() {
	t.mu.Lock()
	t.stop()
	t.mu.Unlock()
	t.work.Wait()
}
