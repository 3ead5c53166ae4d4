package ipfsclient

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/wrapper"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

const (
	// announcePause lets the roots of a stream of adds share their requests.
	announcePause = time.Second

	// announceTimeout is what Kubo allows for the root of `ipfs add`. Kubo first puts all roots of a request
	// into its own queue, so those that it has not reached by then are announced a little later.
	announceTimeout = 10 * time.Second

	// maxUnannounced limits the memory while Kubo hangs.
	maxUnannounced = 100_000

	maxWrappers     = 1000           // in one request, because Kubo looks for all blocks before it queues any
	reannounceAfter = 22 * time.Hour // Kubo's default; the DHT forgets a record after 48 hours
	reannounceRetry = time.Hour      // also notices a change of Kubo's strategy
)

// Announcer has Kubo announce the roots of added data, as `ipfs add` does. Kubo 0.40 does not do that for
// blocks from dag/import, so strangers would find them only after it has announced all its pins again, up to
// a day later. That is also what happens after an error.
//
// With the strategy "roots", Kubo announces only the CIDs of its pins. For each wrapper that this peer has
// pinned, the Announcer then announces the item, at once and for as long as the pin exists. With "pinned", Kubo reaches
// the item only at its next round, so the Announcer does that once.
// An Announcer is safe for concurrent use.
type Announcer struct {
	client *Client
	mark   string
	log    *slog.Logger
	added  chan struct{}

	mu    sync.Mutex
	roots []cid.Cid
	pins  []cid.Cid // new pins, which may be wrappers

	// Only Run uses these.
	backlog     []cid.Cid // listed pins that it has not reached yet
	nextListing time.Time
}

// NewAnnouncer returns an Announcer that sends nothing until Run is called. mark is the text in this peer's wrappers.
func NewAnnouncer(client *Client, mark string, log *slog.Logger) *Announcer {
	a := &Announcer{client: client, mark: mark, log: log, added: make(chan struct{}, 1)}
	client.announcer.Store(a)
	return a
}

// Announce queues a root that is pinned, and returns at once.
func (a *Announcer) Announce(root cid.Cid) { a.queue(&a.roots, root) }

func (a *Announcer) queue(list *[]cid.Cid, k cid.Cid) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(*list) < maxUnannounced {
		*list = append(*list, k)
	}
	wait.Signal(a.added)
}

// Run sends the queued roots until ctx ends. It drops them if Kubo does not announce its pins, or if the
// node is another cluster.
func (a *Announcer) Run(ctx context.Context) error {
	report := func(_ context.Context, err error) {
		if err != nil {
			a.log.Debug("cannot announce data now", "err", err)
		}
	}
	return wait.Loop{Pause: announcePause, Wake: a.added, Report: report}.Run(ctx, func(ctx context.Context) (time.Duration, error) {
		err := a.announceSome(ctx)
		if retry := time.Now().Add(reannounceRetry); err != nil && retry.Before(a.nextListing) {
			a.nextListing = retry
		}
		if len(a.backlog) > 0 {
			return 0, err
		}
		return reannounceRetry, err
	})
}

func (a *Announcer) announceSome(ctx context.Context) error {
	a.mu.Lock()
	roots := a.roots
	a.backlog = append(a.backlog, a.pins...)
	a.roots, a.pins = nil, nil
	a.mu.Unlock()

	// The newest come first. They leave the backlog also after an error, because the next listing has them.
	rest := max(len(a.backlog)-maxWrappers, 0)
	pins := a.backlog[rest:]
	a.backlog = a.backlog[:rest]

	if a.client.kuboRelease(ctx) == "" {
		return nil
	}
	exposure, err := a.client.Exposure(ctx)
	if err != nil || exposure.SilencedBy != "" {
		return err // routing/provide would ignore the owner's Provide.Strategy
	}
	if !exposure.OnlyRoots {
		a.nextListing = time.Time{}
	}
	if !exposure.OnlyPins {
		a.backlog = nil
		return a.client.provide(ctx, roots)
	}

	for _, pin := range pins {
		if w, ok := wrapper.Read(ctx, a.client, pin); ok && w.Mark == a.mark {
			roots = append(roots, w.Item)
		}
	}
	if exposure.OnlyRoots && len(a.backlog) == 0 && !time.Now().Before(a.nextListing) {
		a.nextListing = time.Now().Add(reannounceAfter)
		err = a.client.listPins(ctx, args("type", "recursive"), func(pin pinset.NodePin) bool {
			if pin.CID.Type() == cid.DagCBOR && !slices.Contains(pins, pin.CID) {
				a.backlog = append(a.backlog, pin.CID)
			}
			return true
		})
	}
	return errors.Join(err, a.client.provide(ctx, roots))
}

func (c *Client) provide(ctx context.Context, roots []cid.Cid) error {
	ctx, cancel := context.WithTimeout(ctx, announceTimeout)
	defer cancel()

	var lines []byte // too many for a URL
	for _, k := range roots {
		if !wrapper.IsInline(k) { // nobody searches for a CID that contains its block
			lines = append(append(lines, k.String()...), '\n')
		}
	}
	if len(lines) == 0 {
		return nil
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
