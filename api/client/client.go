package client

import (
	"cmp"
	"context"
	"net"
	"sync"

	"github.com/pinfold/pinfold/internal/restclient"
)

const defaultAddress = "127.0.0.1:9094"

// Client sends requests to one peer. It is safe for concurrent use. The zero value is like New("", "").
type Client struct {
	once   sync.Once
	rest   *restclient.Client
	closed context.Context // ends with Close
	close  context.CancelFunc
}

// New returns a client for a running peer. It does not connect yet.
//
// The address is host:port, a URL, or the path of the peer's Unix socket. "" means 127.0.0.1:9094.
// The socket needs no token, and gives the rights of an admin.
func New(address, token string) *Client {
	return &Client{rest: restclient.New(cmp.Or(address, defaultAddress), token)}
}

// NewWithDialer is like [New], but calls dial for each connection to the peer's API.
func NewWithDialer(dial func(context.Context) (net.Conn, error), token string) *Client {
	connect := func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx) }
	return &Client{rest: restclient.NewWithDialer("http://localhost", connect).WithToken(token)}
}

// WithCluster returns a client that shares c's connections, and names a cluster in its requests, by name or ID.
// A volunteer's cluster is public, so its peer refuses uploads from clients that do not name it.
func (c *Client) WithCluster(name string) *Client {
	return &Client{rest: c.peer().WithCluster(name)}
}

// peer returns the client that does the work.
func (c *Client) peer() *restclient.Client {
	c.once.Do(func() {
		c.closed, c.close = context.WithCancel(context.Background())
		if c.rest == nil {
			c.rest = restclient.New(defaultAddress, "")
		}
	})
	return c.rest
}

// Close ends all watches, and closes the idle connections. It does not stop the peer, and never fails.
func (c *Client) Close() error {
	c.peer().Close()
	c.close()
	return nil
}
