// Package downlink gets blocks from members. It does what the peer's one swarm.Scheduler decides, for reads
// (read.go) and for copies (transfer.go), and checks each block. It stores nothing.
package downlink

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/hashicorp/golang-lru/v2/simplelru"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/fetch/lines"
	"github.com/pinfold/pinfold/internal/cluster/fetch/swarm"
	"github.com/pinfold/pinfold/internal/cluster/fetch/uplink"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/work/cache"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// Network connects this peer to the other members.
type Network interface {
	// Connected returns the IDs of the connected peers.
	Connected() []peer.ID
	Peers() []pinset.PeerState
}

// Config contains what a Downlink uses.
type Config struct {
	Self     peer.ID
	Log      *slog.Logger
	Tasks    *wait.Tasks
	Members  *members.Members
	Network  Network
	Lines    *lines.Lines
	Local    *uplink.Local
	Arrivals *uplink.Arrivals
	Limits   lines.Limits
}

// Downlink is safe for concurrent use.
type Downlink struct {
	Config
	cache    *cache.Bytes[uplink.Wanted] // nil for a block that no member had
	refusals sync.Map                    // maps the ID of each member that gives strangers nothing to the time at which it last said so

	mu        sync.Mutex
	scheduler swarm.Scheduler
	cancels   map[*swarm.Request]context.CancelFunc
	ticker    *time.Timer // nil while the scheduler is idle
	readJobs  cache.LRU[readKey, *job]
	reads     uint64 // number of reads so far
}

// New returns a Downlink that is idle.
func New(cfg Config) *Downlink {
	d := &Downlink{Config: cfg, cache: cache.NewBytes[uplink.Wanted](cacheBytes), cancels: map[*swarm.Request]context.CancelFunc{}}
	d.readJobs, _ = simplelru.NewLRU[readKey, *job](maxReadDAGs, nil) // fails only if the size is not positive
	return d
}

// job is the Data of a swarm.Job.
type job struct {
	swarm.Job
	ctx     context.Context
	root    cid.Cid
	kind    uplink.Kind
	running sync.WaitGroup

	search func(swarm.Search) []peer.ID
	done   func(w *swarm.Want, data []byte, err error)
	cause  error // why the latest request has failed; guarded by Downlink.mu
}

// step tells the scheduler of an event, and starts what follows from that.
func (d *Downlink) step(event func(s *swarm.Scheduler, now time.Time)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := time.Now()
	event(&d.scheduler, now)

	ready := d.scheduler.Ready(now)
	for _, r := range ready.Send {
		j := r.Job.Data.(*job)
		ctx, cancel := context.WithTimeout(j.ctx, 24*time.Hour) // without a deadline, a request ends after 30 seconds
		d.cancels[r] = cancel
		j.running.Go(func() { d.request(ctx, j, r) })
	}
	for _, r := range ready.Cancel {
		if cancel := d.cancels[r]; cancel != nil {
			cancel()
		}
	}
	for _, search := range ready.Search {
		j := search.Job.Data.(*job)
		j.running.Go(func() { d.search(j, search) })
	}
	for _, w := range ready.Failed {
		j := w.Job.Data.(*job)
		err := uplink.Lacks(w.CID)
		if w.IsUnavailable {
			err = pinset.Errorf(pinset.KindUnavailable, "%w", j.cause)
		}
		j.running.Go(func() { j.done(w, nil, err) })
	}

	if d.ticker == nil && !d.scheduler.IsIdle() {
		d.ticker = time.AfterFunc(swarm.TickInterval, d.tick)
	}
}

func (d *Downlink) tick() {
	d.step(func(s *swarm.Scheduler, now time.Time) {
		d.ticker = nil
		s.Tick(now)
	})
}

func (d *Downlink) search(j *job, search swarm.Search) {
	found := j.search(search)
	d.measure(j.ctx, found)
	d.step(func(s *swarm.Scheduler, now time.Time) { s.Searched(now, search, found) })
}

// measure tells the scheduler which of some members are nearby.
func (d *Downlink) measure(ctx context.Context, ids []peer.ID) {
	var measuring sync.WaitGroup
	defer measuring.Wait()
	for _, id := range ids {
		measuring.Go(func() {
			isNearby := d.Lines.Measure(ctx, id)
			d.step(func(s *swarm.Scheduler, _ time.Time) { s.SetNearby(id, isNearby) })
		})
	}
}

// Heard returns when a member has last sent bytes, and whether it keeps a request waiting for longer than usual.
func (d *Downlink) Heard(id peer.ID) (at time.Time, isSilent bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.scheduler.Heard(time.Now(), id)
}
