package httpserver

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
)

var (
	// ErrOtherUser means that a request comes from another account than the one that runs pinfold.
	ErrOtherUser = errors.New("the request comes from another user of this computer")
	// ErrUnknownUser means that the system does not say whose request it is.
	ErrUnknownUser = errors.New("pinfold cannot tell which user of this computer has sent the request")

	errNotEstablished = errors.New("its connection is not open in both directions")
)

type userKey struct{}

// ConnContext is the function for http.Server.ConnContext that CheckUser needs. The system is asked
// at most once for each connection, and not at all if its requests have a token.
func ConnContext(ctx context.Context, conn net.Conn) context.Context {
	return context.WithValue(ctx, userKey{}, sync.OnceValue(func() error { return checkUser(ctx, conn) }))
}

// CheckUser returns nil if the user who runs this process has sent a request that IsLocal accepts.
// Otherwise it returns ErrOtherUser or ErrUnknownUser. Root is another user, because it runs tunnels.
func (g Rules) CheckUser(r *http.Request) error {
	if g.Socket { // only its owner can connect to it
		return nil
	}
	check, ok := r.Context().Value(userKey{}).(func() error)
	if !ok {
		return ErrUnknownUser
	}
	return check()
}

func checkUser(ctx context.Context, conn net.Conn) error {
	client, isTCP := conn.RemoteAddr().(*net.TCPAddr)
	if !isTCP {
		return ErrUnknownUser
	}

	isOurs, err := isOwnSocket(ctx, client.AddrPort(), conn.LocalAddr().(*net.TCPAddr).AddrPort())
	switch {
	case err != nil:
		return fmt.Errorf("%w: %w", ErrUnknownUser, err)
	case !isOurs:
		return ErrOtherUser
	}
	return nil
}
