package split

import (
	"context"
	"io"
	"iter"
	"log/slog"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/internal/cluster/fetch"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/system/logs"
	"github.com/pinfold/pinfold/internal/work/stall"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// Config contains the components that a Splitter uses.
type Config struct {
	Self  peer.ID
	Clock wait.Clock
	Log   *slog.Logger

	State   State
	Feed    Feed
	Pins    Pins
	Status  Status
	Fetcher *fetch.Fetcher

	Spool *Spool // the Fetcher must read from the same one

	// Upload counts data for the disk quota; see package tracker. It is nil if the IPFS node
	// deletes unpinned data by itself.
	Upload func(ctx context.Context, data io.Reader) ipfsclient.Upload
}

// State is the replicated state.
type State interface {
	Pin(ctx context.Context, c cid.Cid, owner string) (pinset.Pin, error)
	PinsOf(ctx context.Context, c cid.Cid) ([]pinset.Pin, error)
	SizedPins(ctx context.Context, after string) iter.Seq2[pinset.Pin, error]
	Size(ctx context.Context, c cid.Cid) (uint64, error)
	pinset.SizeKeys
	Origin(ctx context.Context, key string) (author peer.ID, seq uint64, err error)
	Commit(ctx context.Context, ops ...pinset.Op) (pinset.ChangeID, error)
}

// Feed reports changes of the replicated state.
type Feed interface {
	Next(ctx context.Context) (pinset.Changes, error)
}

// Pins contains methods of package cluster.
type Pins interface {
	ChangePins(ctx context.Context, pins []pinset.Pin, edit func(i int, current pinset.Pin, exists bool) (pinset.Pin, bool)) error
	Allocate(p pinset.Pin) []peer.ID
	Unpin(ctx context.Context, r pinset.Removal) (pinset.Pin, pinset.ChangeID, error)
}

// Status contains methods of package status.
type Status interface {
	Watch(ctx context.Context, c cid.Cid) iter.Seq2[pinset.Summary, error]
	ReportedCopies(ctx context.Context, c cid.Cid) (pinset.Summary, error)
	Recover(ctx context.Context, c cid.Cid) (pinset.Summary, error)
	PartsOf(ctx context.Context, parent pinset.Pin) ([]cid.Cid, error)
	PartsOfAll(ctx context.Context, versions []pinset.Pin) ([]cid.Cid, error)
	AddEachPart(ctx context.Context, s pinset.Summary) error
	HasAllParts(ctx context.Context, parent pinset.Pin) (bool, error)
	SplitPins(ctx context.Context) ([]pinset.Pin, error)
	UnneededParts(ctx context.Context) (map[string][]pinset.UnneededPart, error)
	HolesOf(ctx context.Context, parent pinset.Pin) []cid.Cid
	MissingBlocks(ctx context.Context, gaps []pinset.PartGap) ([]cid.Cid, error)
	Replaces(ctx context.Context, item cid.Cid, old []cid.Cid) bool
	ConfirmSplit(ctx context.Context, parent pinset.Pin) bool
}

// Splitter splits pins, and keeps their parts. It is safe for concurrent use.
type Splitter struct {
	cfg     Config
	members *members.Members
	spool   *Spool
	wake    chan struct{} // makes maintain run

	handovers  stall.Watch
	waits      partWaits
	partBlocks partBlocks
	turnedUp   sync.Map // maps the CIDv1 of each hole that is large enough to be cut to its size in bytes

	writing slowLock // held while the parts of a finished pin are written or removed

	mu       sync.Mutex
	orphaned map[string]time.Time   // when this peer first saw that a part is not needed, by the key of its pin
	failures map[string]failure     // by the key of the split pin
	adds     map[string]*runningAdd // by the key of the placeholder
	jobs     map[string]func()      // cancels the running split of each pin, by its key
}

// failure says why a pin could not be split or completed.
type failure struct {
	pin   pinset.Pin
	err   error
	since time.Time
	retry time.Time
}

// New returns a Splitter. Call Run to split pins in the background.
func New(ms *members.Members, cfg Config) *Splitter {
	return &Splitter{
		cfg: cfg, members: ms, spool: cfg.Spool, wake: make(chan struct{}, 1), writing: make(slowLock, 1),
		orphaned: map[string]time.Time{}, failures: map[string]failure{}, jobs: map[string]func(){}, adds: map[string]*runningAdd{},
	}
}

// slowLock is a mutex whose holder can wait for other members. Its capacity is 1. A goroutine that
// waited for a sync.Mutex would stop the virtual time of tests, so the holder would never get its answer.
type slowLock chan struct{}

func (l slowLock) Lock()   { l <- struct{}{} }
func (l slowLock) Unlock() { <-l }

// Run splits the pins that do not fit whole, and keeps the parts in step with their split pins,
// until ctx ends.
func (s *Splitter) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return s.followState(ctx) })
	g.Go(func() error { return s.keepMaintaining(ctx, g) })
	return g.Wait()
}

const (
	retryTime      = time.Minute      // time after which a failed split is tried again
	maxSearchPause = 10 * time.Minute // longest time between two searches for pins to split
)

// noteResult records whether the work on a split pin has failed.
func (s *Splitter) noteResult(p pinset.Pin, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f, known := s.failures[p.Key()]
	delete(s.failures, p.Key())
	const warning = "cannot keep a pin in parts, will retry"
	if err == nil {
		if known {
			s.cfg.Log.Info("no longer fails to keep "+p.CID.String()+" in parts", logs.Ends(warning), "cid", p.CID)
		}
		return
	}

	now := time.Now()
	if !known {
		s.cfg.Log.Warn(warning, "cid", p.CID, "err", err)
		f.since = now
	}

	s.failures[p.Key()] = failure{p, err, f.since, now.Add(min(retryTime+now.Sub(f.since), time.Hour))}
	wait.Signal(s.wake)
}

// Health reports the pins whose parts this peer cannot make or hand over.
func (s *Splitter) Health() []health.Finding {
	out := append(s.handovers.Findings(), s.waits.findings()...)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range s.failures {
		name := f.pin.Name
		if name == "" {
			name = f.pin.CID.String()
		}
		out = append(out, kindSplitFailed.Found(health.Args{"item": name, "cid": f.pin.CID}).About(name).From(f.since).Because(f.err.Error()))
	}
	return out
}
