package account

import (
	"context"
	"errors"
	"iter"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"

	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/tracker/internal/node"
	"github.com/pinfold/pinfold/internal/tracker/internal/quota"
	"github.com/pinfold/pinfold/pinset"
)

// Config is what an Account needs. tracker.Config describes the fields of the same name.
type Config struct {
	Ledger *ledger.Ledger
	Store  ds.Datastore // for the traffic counters
	Node   *node.Node

	Lent          func() uint64
	Reserve       uint64
	TrafficLimits func() quota.TrafficLimits
	MayCollect    bool // the node's owner lets pinfold collect garbage
	Checks        interface{ CheckSoon(cid.Cid) }
	Log           *slog.Logger
}

// entries is the part of the ledger that everybody may use.
type entries interface {
	Get(ctx context.Context, c cid.Cid) (ledger.Entry, error)
	All(ctx context.Context) iter.Seq2[ledger.Replica, error]
	CIDs(ctx context.Context) iter.Seq2[cid.Cid, error]
	Others(ctx context.Context, c cid.Cid) ([]ledger.Entry, error)
	Sync(ctx context.Context) error
}

// Account is the ledger together with the space and the traffic that its entries use. It is safe for
// concurrent use.
type Account struct {
	entries
	*usage
	Traffic *quota.Traffic
	Demand  Demand

	cfg       Config
	node      *node.Node
	originals originals
	additions additions
	watcher   atomic.Pointer[func(cid.Cid)]
	counted   chan struct{} // closed once the disk usage of all ledger entries is known
	uploading atomic.Uint64 // number of bytes that the running uploads have read so far
	uploaded  chan struct{} // tells RecordUploads that there is uploaded data without a pin

	mu       sync.Mutex
	unpinned uint64 // size in bytes of uploads that were not pinned, and that are not in the ledger yet
	problems Problems
}

// Problems are the errors that keep an Account from doing its work.
type Problems struct {
	Disk   node.Problem // the node does not report its disk space
	Ledger node.Problem // the ledger cannot be written
}

// Open returns an Account. Its figures are complete once Count has returned.
func Open(ctx context.Context, cfg Config) (*Account, error) {
	traffic, err := quota.OpenTraffic(ctx, cfg.Store, cfg.TrafficLimits)
	if err != nil {
		return nil, err
	}
	return &Account{
		entries: cfg.Ledger, usage: newUsage(cfg.Lent, cfg.Reserve), Traffic: traffic,
		cfg: cfg, node: cfg.Node, counted: make(chan struct{}), uploaded: make(chan struct{}, 1),
	}, nil
}

// WatchCopies sets the function that is called when this peer may have gained or lost a copy; see
// Tracker.WatchCopies.
func (a *Account) WatchCopies(changed func(cid.Cid)) { a.watcher.Store(&changed) }

// Count adds up the entries of the ledger, unless that was done before. It must not be called concurrently.
func (a *Account) Count(ctx context.Context) error {
	select {
	case <-a.counted:
		return nil
	default:
	}

	if err := a.cfg.Ledger.TakeGarbage(ctx); err != nil {
		a.cfg.Log.Warn("data of clusters that you have left can count as used disk space even after it was deleted; to correct this, restart pinfold", "err", err)
	}
	for it, err := range a.All(ctx) {
		if err != nil {
			return err
		}
		a.update(ledger.Change{CID: it.CID, New: it.Entry})
	}
	for it, err := range a.cfg.Ledger.AllOthers(ctx) {
		if err != nil {
			return err
		}
		a.UpdateUsed(nil, 0, it.Entry.UsedBytes())
	}

	close(a.counted)
	return nil
}

// AwaitCount waits until Count has finished.
func (a *Account) AwaitCount(ctx context.Context) error {
	select {
	case <-a.counted:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Durability says whether a write waits for the disk.
type Durability uint8

const (
	Synced   Durability = iota // the change is on disk when Write returns
	Buffered                   // a crash can undo the change; only for what the tracker can find out again
)

// Write makes all changes or none, and counts their space. The caller must hold the lease of each CID.
func (a *Account) Write(ctx context.Context, d Durability, changes ...ledger.Change) error {
	write := a.cfg.Ledger.Put
	if d == Buffered {
		write = a.cfg.Ledger.Note
	}
	err := write(ctx, changes...)

	for _, c := range changes {
		if err != nil { // after an error, the ledger can contain the old or the new entry
			now, failed := a.Get(context.WithoutCancel(ctx), c.CID)
			if failed != nil {
				continue
			}
			c.New = now
		}

		a.update(c)
		isRestored := c.Old.InTrash() && !c.New.InTrash() && c.New.State == pinset.StatusPinned
		if isRestored && a.cfg.Checks != nil {
			a.cfg.Checks.CheckSoon(c.CID) // nothing has checked its blocks in the trash
		}
		hasChanged := c.Old.Held() != c.New.Held() || c.Old.Exists() != c.New.Exists()
		if notify := a.watcher.Load(); hasChanged && notify != nil {
			(*notify)(c.CID)
		}
	}

	a.setProblem(&a.problems.Ledger, err)
	return err
}

// WriteLost records heads that the state has lost, with the entries that this changes. Call it before Count.
func (a *Account) WriteLost(ctx context.Context, heads []cid.Cid, changes []ledger.Change) error {
	return a.cfg.Ledger.PutLost(ctx, heads, changes)
}

// Flush waits until the buffered writes are on disk.
func (a *Account) Flush(ctx context.Context) error { return a.cfg.Ledger.Flush(ctx) }

// Save is like Flush, and also stores the traffic counters. An error shows in Problems.
func (a *Account) Save(ctx context.Context) {
	a.setProblem(&a.problems.Ledger, errors.Join(a.Flush(ctx), a.Traffic.Save(ctx)))
}

// Problems returns the present problems.
func (a *Account) Problems() Problems {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.problems
}

func (a *Account) setProblem(p *node.Problem, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	p.Set(err)
}
