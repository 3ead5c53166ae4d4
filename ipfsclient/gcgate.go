package ipfsclient

import (
	"context"
	"sync"
)

// gcGate keeps this client's garbage collections apart from its imports, because Kubo does not protect
// blocks that it imports without a pin. Unlike with a sync.RWMutex, a waiting collection stops no
// import, since one import can need several requests. The zero value is ready to use.
type gcGate struct {
	mu      sync.Mutex
	running activity
	count   int
	idle    chan struct{} // closed when count returns to 0
}

type activity uint8

const (
	importing activity = iota
	collecting
)

// enter waits until the other activity has ended. After a success, the caller must call leave.
func (g *gcGate) enter(ctx context.Context, a activity) error {
	for {
		idle := g.tryEnter(a)
		if idle == nil {
			return nil
		}
		select {
		case <-idle:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// tryEnter returns nil if it has entered, and otherwise a channel to wait for.
func (g *gcGate) tryEnter(a activity) <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.count == 0 {
		g.running = a
		g.idle = make(chan struct{})
	}
	if g.running != a {
		return g.idle
	}
	g.count++
	return nil
}

func (g *gcGate) leave() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.count--
	if g.count == 0 {
		close(g.idle)
	}
}
