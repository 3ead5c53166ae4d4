package gateway

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

// These limits bound the memory that strangers can use, and the part that one address can take.
const (
	maxRequests       = 16  // number of strangers' requests that read files at the same time
	maxClientRequests = 4   // the same for one address
	maxClientOpen     = 128 // number of requests of one address, including those that wait; a browser can send 100 at once
)

const (
	queueTime = 30 * time.Second // how long a stranger's request waits for its turn
	pieceSize = 32 << 10         // bytes that one address sends before it is the next one's turn

	// Answers to requests without a valid link have their own limit, in bytes. If they counted
	// against the upload limit, anybody could slow down the members and the holders of links.
	refusalRate  = 64 << 10 // per second
	refusalBurst = 1 << 20
)

// strangers shares the gateway among the addresses of its readers. It is safe for concurrent use.
type strangers struct {
	blocks   Blocks
	turns    chan struct{}
	refusals *rate.Limiter

	mu      sync.Mutex
	clients map[netip.Addr]*client // those that have a request open
}

// client is what the requests of one address have in common.
type client struct {
	all             *strangers
	addr            netip.Addr
	open            int // number of requests; protected by all.mu
	turns           chan struct{}
	files, refusals line
}

func newStrangers(b Blocks) *strangers {
	return &strangers{blocks: b, turns: make(chan struct{}, maxRequests), refusals: rate.NewLimiter(refusalRate, refusalBurst), clients: map[netip.Addr]*client{}}
}

// enter counts a request until leave is called. It returns nil if the address has too many.
func (s *strangers) enter(addr netip.Addr) *client {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.clients[addr]
	if c == nil {
		c = &client{all: s, addr: addr, turns: make(chan struct{}, maxClientRequests), files: newLine(s.blocks.WaitToSend), refusals: newLine(s.refusals.WaitN)}
		s.clients[addr] = c
	}
	if c.open == maxClientOpen {
		return nil
	}
	c.open++
	return c
}

func (c *client) leave() {
	c.all.mu.Lock()
	defer c.all.mu.Unlock()
	c.open--
	if c.open == 0 {
		delete(c.all.clients, c.addr)
	}
}

// awaitTurn reports whether a request may read files. If so, the caller must call endTurn.
func (c *client) awaitTurn(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, queueTime)
	defer cancel()
	if take(ctx, c.turns) != nil {
		return false
	}
	if take(ctx, c.all.turns) != nil {
		<-c.turns
		return false
	}
	return true
}

func (c *client) endTurn() {
	<-c.all.turns
	<-c.turns
}

// line lets one request of an address at a time wait for a limit. So each address gets the same
// part of the limit, however many requests it has.
type line struct {
	first chan struct{}
	limit func(ctx context.Context, bytes int) error
}

func newLine(limit func(context.Context, int) error) line { return line{make(chan struct{}, 1), limit} }

func (l line) wait(ctx context.Context, bytes int) error {
	if err := take(ctx, l.first); err != nil {
		return err
	}
	defer func() { <-l.first }()
	for ; bytes > 0; bytes -= pieceSize {
		if err := l.limit(ctx, min(bytes, pieceSize)); err != nil {
			return err
		}
	}
	return nil
}

// take waits for a free place in a channel.
func take(ctx context.Context, places chan<- struct{}) error {
	select {
	case places <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
