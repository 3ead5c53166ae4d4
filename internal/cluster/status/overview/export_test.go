package overview

import (
	"cmp"
	"context"
	"iter"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/status/catalog"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// This file gives the tests in package overview_test access to unexported names.

const (
	MaxNewest = maxNewest
)

var FewPins = &fewPins

// SlowDown makes each later scan of the catalog take some time for each pin.
func (ag *Aggregator) SlowDown(each time.Duration) {
	slow := &slowState{State: ag.state}
	ag.counter.catalog = catalog.New[entry](slow, ag.counter.watcher)
	_ = ag.ScanCopies(context.Background())
	slow.each = each
}

type slowState struct {
	State
	each time.Duration
}

func (s *slowState) SizedPins(ctx context.Context, after string) iter.Seq2[pinset.Pin, error] {
	return func(yield func(pinset.Pin, error) bool) {
		for p, err := range s.State.SizedPins(ctx, after) {
			if !yield(p, cmp.Or(err, wait.Sleep(ctx, s.each))) {
				return
			}
		}
	}
}

type Snapshot = snapshot

func (s *Snapshot) Short() int                   { return s.short }
func (s *Snapshot) Counts() map[pinset.State]int { return s.sum.Counts }

// Newest returns the newest items with the times of their creation.
func (s *Snapshot) Newest() (cids []cid.Cid, created []int64) {
	for _, k := range s.newest.items {
		cids = append(cids, k.cid)
		created = append(created, k.created)
	}
	return cids, created
}

func (ag *Aggregator) Stored() *Snapshot                            { return ag.snapshot.Load() }
func (ag *Aggregator) Await(ctx context.Context) (*Snapshot, error) { return ag.await(ctx) }
func (ag *Aggregator) DropIndex()                                   { ag.index.drop() }
func (ag *Aggregator) Rescan()                                      { ag.changed.add(pinset.Changes{Rescan: true}) }

// ScanCopies counts all pins again.
func (ag *Aggregator) ScanCopies(ctx context.Context) error {
	ag.Rescan()
	_, err := ag.await(ctx)
	return err
}

func (ag *Aggregator) FirstPage(q ItemQuery, s *Snapshot) (ItemPage, []cid.Cid, bool) {
	page, keys, ok := ag.firstPage(q, s)
	return page, cidsOf(keys), ok
}

func (ag *Aggregator) FindItems(ctx context.Context, q ItemQuery, s *Snapshot) (ItemPage, []cid.Cid, error) {
	page, keys, err := ag.findItems(ctx, q, s, true)
	return page, cidsOf(keys), err
}

func cidsOf(keys []itemKey) (cids []cid.Cid) {
	for _, k := range keys {
		cids = append(cids, k.cid)
	}
	return cids
}
