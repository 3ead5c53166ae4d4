package volunteer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/features/publish/exportdag"
	"github.com/pinfold/pinfold/internal/system/logs"
	"github.com/pinfold/pinfold/internal/text/cbor"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// RegistryConfig contains the parts of the program that a Registry uses.
type RegistryConfig struct {
	Cluster identity.ClusterID
	Store   ds.Datastore // this peer's own
	Host    Host
	PinsOf  func(ctx context.Context, c cid.Cid) ([]pinset.Pin, error)
	Log     *slog.Logger
}

// Host contains methods of gossip.Network.
type Host interface {
	ServeVisits(proto protocol.ID, handle func(ctx context.Context, from peer.ID, request io.Reader) ([]byte, error)) (stop func())
	CanBeVisited() bool
	Contact() []string
	InviteNodes(members []peer.AddrInfo) []ma.Multiaddr
}

// Registry is the archive's side of volunteering. While this peer publishes a list, it answers
// check-ins, and says who reports which copies. It is safe for concurrent use.
type Registry struct {
	cfg    RegistryConfig
	limits requestLimits

	mu    sync.Mutex
	tally *tally      // nil until this peer is about to publish
	list  *servedList // nil unless this peer answers check-ins
	stop  func()      // ends the answers
}

// servedList is the newest list that this peer has published. It never changes.
type servedList struct {
	root  cid.Cid
	units []exportdag.Unit
	items []itemUnit // sorted by row
}

// itemUnit says that an item has data in a unit.
type itemUnit struct {
	item pinset.ItemID
	row  int
}

// NewRegistry returns a Registry that answers nobody until Serve is called.
func NewRegistry(cfg RegistryConfig) *Registry { return &Registry{cfg: cfg} }

// load reads the tally once. r.mu must be held.
func (r *Registry) load(ctx context.Context) (err error) {
	if r.tally != nil {
		return nil
	}
	if r.tally, err = loadTally(ctx, r.cfg.Store); err != nil {
		return fmt.Errorf("read the check-ins of volunteers: %w", err)
	}
	return nil
}

// Serve begins to answer check-ins for a list that this peer has published. Volunteers with any
// other list are told its root.
func (r *Registry) Serve(ctx context.Context, root cid.Cid, contents exportdag.Contents) error {
	list := &servedList{root: root, units: contents.Units}
	placementKeys := make([]pinset.PlacementKey, len(contents.Units))
	for row, u := range contents.Units {
		placementKeys[row] = u.PlacementKey
		for _, e := range contents.Entries[row] {
			list.items = append(list.items, itemUnit{e.Item, row})
		}
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.load(ctx); err != nil {
		return err
	}
	if err := r.tally.setUnits(ctx, placementKeys); err != nil {
		return fmt.Errorf("save the units for volunteers: %w", err)
	}

	if r.list == nil {
		r.stop = r.cfg.Host.ServeVisits(checkInProtocol, r.handle)
	}
	r.list = list
	return nil
}

// Stop ends the answers, and forgets all volunteers.
func (r *Registry) Stop(ctx context.Context) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.list != nil {
		r.stop()
	}
	r.list = nil
	r.tally = nil
	return eraseTally(ctx, r.cfg.Store)
}

// Run ends the claims of silent volunteers, until ctx ends. It counts the hours in which they
// could have checked in, so neither a wrong clock nor a time offline ends a claim.
func (r *Registry) Run(ctx context.Context) error {
	loop := wait.Loop{Delay: time.Hour, Report: logs.Retrying(r.cfg.Log, "end the claims of silent volunteers")}
	return loop.Run(ctx, func(ctx context.Context) (time.Duration, error) {
		if !r.hasVolunteers() || !r.cfg.Host.CanBeVisited() {
			return time.Hour, nil
		}

		r.mu.Lock()
		defer r.mu.Unlock()
		if r.list == nil {
			return time.Hour, nil
		}
		return time.Hour, r.tally.advance(ctx, time.Hour)
	})
}

func (r *Registry) hasVolunteers() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.list != nil && len(r.tally.volunteers) > 0
}

var errNotPublishing = errors.New("this computer publishes no list")

// handle answers one request. It holds no lock while it waits for the stranger.
func (r *Registry) handle(ctx context.Context, from peer.ID, body io.Reader) ([]byte, error) {
	limit, known, err := r.expect(from)
	if err != nil {
		return nil, err
	}
	done, ok := r.limits.admit(from, known, time.Now())
	if !ok {
		return cbor.Marshal(checkInAnswer{Refused: refusedBusy})
	}
	defer done()

	raw, err := io.ReadAll(io.LimitReader(body, int64(limit))) // a longer request loses its signature
	if err != nil {
		return nil, fmt.Errorf("read check-in: %w", err)
	}
	request, err := openRequest(raw, from, r.cfg.Cluster)
	if err != nil {
		return nil, err
	}

	answer, err := r.answer(ctx, from, request)
	if err != nil {
		return nil, err
	}
	return cbor.Marshal(answer)
}

// expect returns the size of the largest request, and whether the tally knows its sender.
func (r *Registry) expect(from peer.ID) (limit int, known bool, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.list == nil {
		return 0, false, errNotPublishing
	}
	_, known = r.tally.volunteers[from]
	return messageLimit(len(r.tally.totals)), known, nil // no earlier list had more units
}

func (r *Registry) answer(ctx context.Context, from peer.ID, request checkInRequest) (checkInAnswer, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.list == nil {
		return checkInAnswer{}, errNotPublishing
	}
	if root := r.list.root.Bytes(); !bytes.Equal(request.Root, root) {
		return checkInAnswer{Newer: root}, nil
	}

	told, err := request.expand(len(r.list.units))
	if err != nil {
		return checkInAnswer{}, err
	}

	needed, err := r.tally.record(ctx, from, told, time.Now())
	if why, ok := errors.AsType[refusal](err); ok {
		return checkInAnswer{Refused: why}, nil
	}
	if err != nil {
		r.cfg.Log.Warn("cannot save the check-in of a volunteer", "err", err)
		return checkInAnswer{}, err
	}
	return checkInAnswer{Needed: needed.compress()}, nil
}
