package daemontest

import (
	"context"
	"net"
	"sync"
	"syscall"
)

// localAPI replaces the unix socket of a peer's API in virtual time.
type localAPI struct {
	mu  sync.Mutex
	now *memoryListener // of the last daemon
}

func (a *localAPI) listen() *memoryListener {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.now = newMemoryListener()
	return a.now
}

func (a *localAPI) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	a.mu.Lock()
	l := a.now
	a.mu.Unlock()
	if l == nil {
		return nil, syscall.ECONNREFUSED
	}
	return l.Dial(ctx, network, addr)
}

// memoryListener is a listener for connections inside this process.
type memoryListener struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

// newMemoryListener returns an open listener.
func newMemoryListener() *memoryListener {
	return &memoryListener{conns: make(chan net.Conn), closed: make(chan struct{})}
}

// Dial connects to the listener.
func (l *memoryListener) Dial(ctx context.Context, _, _ string) (net.Conn, error) {
	client, server := net.Pipe()
	select {
	case l.conns <- server:
		return client, nil
	case <-l.closed:
		return nil, syscall.ECONNREFUSED
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (l *memoryListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *memoryListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

func (l *memoryListener) Addr() net.Addr { return &net.UnixAddr{Net: "memory"} }
