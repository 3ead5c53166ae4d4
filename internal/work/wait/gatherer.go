package wait

import (
	"context"
	"sync"
	"time"
)

// Gatherer lets concurrent callers share one piece of work, as a database's group commit does. The caller
// that opens a group does the work. It must not be copied, and is safe for concurrent use.
type Gatherer[T any] struct {
	Runs  int // while this many groups run, the next one goes on gathering
	Limit int // a group whose items weigh this much runs at once

	Quiet time.Duration // a group gathers until no item has come for this long
	Most  time.Duration // but no longer than this

	mu    sync.Mutex
	turns chan struct{} // has a value for each running group
	open  *group[T]     // takes the next item; can be nil
}

type group[T any] struct {
	items  []T
	weight int
	grown  chan struct{} // gets a signal for each further item
	full   chan struct{}
	done   chan struct{} // closed once err is set
	err    error
}

// Do adds an item to a group, and returns the error of the one call of run that has got the group's items. If ctx
// ends first, that call can still use the item.
func (g *Gatherer[T]) Do(ctx context.Context, item T, weight int, run func([]T) error) error {
	own, isFirst := g.join(item, weight)
	if !isFirst {
		select {
		case <-own.done:
			return own.err
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}

	if g.awaitTurn(own) {
		defer func() { <-g.turns }()
	}
	g.mu.Lock()
	if g.open == own {
		g.open = nil
	}
	g.mu.Unlock()

	defer close(own.done)
	own.err = run(own.items)
	return own.err
}

func (g *Gatherer[T]) join(item T, weight int) (own *group[T], isFirst bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.turns == nil {
		g.turns = make(chan struct{}, g.Runs)
	}
	if isFirst = g.open == nil; isFirst {
		g.open = &group[T]{grown: make(chan struct{}, 1), full: make(chan struct{}), done: make(chan struct{})}
	} else {
		Signal(g.open.grown)
	}

	own = g.open
	own.items = append(own.items, item)
	own.weight += weight
	if own.weight >= g.Limit {
		g.open = nil
		close(own.full)
	}
	return own, isFirst
}

// awaitTurn returns when a group should run, and reports whether it has taken a turn.
func (g *Gatherer[T]) awaitTurn(own *group[T]) bool {
	late := time.After(g.Most)
	for isGrowing := g.Quiet > 0; isGrowing; {
		select {
		case <-own.grown:
		case <-time.After(g.Quiet):
			isGrowing = false
		case <-own.full:
			isGrowing = false
		case <-late:
			return false
		}
	}

	select {
	case g.turns <- struct{}{}:
		return true
	case <-own.full:
	case <-late:
	}
	return false
}
