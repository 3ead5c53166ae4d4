package ipfsclient

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/wait"
)

const (
	// announcePause lets the roots of a stream of adds share their requests.
	announcePause = time.Second

	// announceTimeout is what Kubo allows for the root of `ipfs add`. Kubo first puts all roots of a request
	// into its own queue, so those that it has not reached by then are announced a little later.
	announceTimeout = 10 * time.Second

	// maxUnannounced limits the memory while Kubo hangs.
	maxUnannounced = 100_000
)

// Announcer has Kubo announce the roots of added data, as `ipfs add` does. Kubo 0.40 does not do that for
// blocks from dag/import, so strangers would find them only after it has announced all its pins again, up to
// a day later. That is also what happens after an error. An Announcer is safe for concurrent use.
type Announcer struct {
	client *Client
	log    *slog.Logger
	added  chan struct{}

	mu    sync.Mutex
	roots []cid.Cid
}

// NewAnnouncer returns an Announcer that sends nothing until Run is called.
func NewAnnouncer(client *Client, log *slog.Logger) *Announcer {
	return &Announcer{client: client, log: log, added: make(chan struct{}, 1)}
}

// Announce queues a root that is pinned, and returns at once.
func (a *Announcer) Announce(root cid.Cid) {
	if root.Prefix().MhType == multihash.IDENTITY { // the CID contains its block, so nobody searches for it
		return
	}

	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.roots) < maxUnannounced {
		a.roots = append(a.roots, root)
	}
	wait.Signal(a.added)
}

// Run sends the queued roots until ctx ends. It drops them if Kubo does not announce its pins, or if the
// node is another cluster.
func (a *Announcer) Run(ctx context.Context) error {
	report := func(_ context.Context, err error) {
		if err != nil {
			a.log.Debug("cannot announce added data, Kubo will do that later", "err", err)
		}
	}
	return wait.Loop{Pause: announcePause, Wake: a.added, Report: report}.Run(ctx, func(ctx context.Context) (time.Duration, error) {
		a.mu.Lock()
		roots := a.roots
		a.roots = nil
		a.mu.Unlock()

		if len(roots) == 0 {
			return wait.UntilWoken, nil
		}
		return wait.UntilWoken, a.client.provide(ctx, roots)
	})
}

func (c *Client) provide(ctx context.Context, roots []cid.Cid) error {
	ctx, cancel := context.WithTimeout(ctx, announceTimeout)
	defer cancel()
	if c.kuboRelease(ctx) == "" {
		return nil
	}
	if exposure, err := c.Exposure(ctx); err != nil || exposure.SilencedBy != "" {
		return err // routing/provide would ignore the owner's Provide.Strategy
	}

	var lines []byte // too many for a URL
	for _, k := range roots {
		lines = append(append(lines, k.String()...), '\n')
	}
	q, err := request{command: "routing/provide", idle: c.cfg.IdleTimeout}.withFile(lines)
	if err != nil {
		return err
	}

	r, err := c.do(ctx, q)
	if err == nil {
		defer r.close()
		_, err = io.Copy(io.Discard, r)
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return nil // see announceTimeout
	}
	return err
}

// inlineData returns the block that an identity CID contains.
func inlineData(k cid.Cid) ([]byte, bool) {
	h, err := multihash.Decode(k.Hash())
	if err != nil || h.Code != multihash.IDENTITY {
		return nil, false
	}
	return h.Digest, true
}
