package overview

import (
	"cmp"
	"context"
	"iter"
	"sync/atomic"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/pinset"
)

// This file gives the tests in package overview_test access to unexported names.

const (
	MaxNewest = maxNewest
)

var FewPins = &fewPins

// SlowDown makes each later scan take some time for each pin.
func (sv *Surveyor) SlowDown(each time.Duration) { sv.state = slowState{sv.state, each} }

type slowState struct {
	State
	each time.Duration
}

func (s slowState) SizedPins(ctx context.Context, after string) iter.Seq2[pinset.Pin, error] {
	return func(yield func(pinset.Pin, error) bool) {
		for p, err := range s.State.SizedPins(ctx, after) {
			if !yield(p, cmp.Or(err, wait.Sleep(ctx, s.each))) {
				return
			}
		}
	}
}

type Survey = survey

func (s *Survey) Short() int  { return s.short }
func (s *Survey) Listed() int { return len(s.listed) }

// Newest returns the newest items with the times of their creation.
func (s *Survey) Newest() (cids []cid.Cid, created []int64) {
	for _, k := range s.newest.items {
		cids, created = append(cids, k.cid), append(created, k.created)
	}
	return cids, created
}

func (sv *Surveyor) StoredSurvey() *atomic.Pointer[Survey]             { return &sv.survey }
func (sv *Surveyor) ScanCopies(ctx context.Context) error              { return sv.scanCopies(ctx) }
func (sv *Surveyor) UpdateSurvey(ctx context.Context) (bool, error)    { return sv.updateSurvey(ctx) }
func (sv *Surveyor) LatestSurvey(ctx context.Context) (*Survey, error) { return sv.latestSurvey(ctx) }
func (sv *Surveyor) DropCatalog()                                      { sv.catalog.drop() }
func (sv *Surveyor) Rescan()                                           { sv.changed.add(pinset.Changes{Rescan: true}) }

func (sv *Surveyor) Pause(ctx context.Context, took time.Duration) error { return sv.pause(ctx, took) }

func (sv *Surveyor) Tally(ctx context.Context, s *Survey) Overview {
	return sv.tally(s, sv.listedItems(ctx, s, time.Hour)).Overview
}

// TallyOfReports is like Tally, but does not ask the members what they are fetching.
func (sv *Surveyor) TallyOfReports(s *Survey) Overview {
	listed, now := map[cid.Cid]Item{}, sv.circumstances(s.basis.offline)
	for k, it := range s.listed {
		listed[k] = it.item(now, nil)
	}
	return sv.tally(s, listed).Overview
}

func (sv *Surveyor) FirstPage(q ItemQuery, s *Survey) (ItemPage, []cid.Cid, bool) {
	page, keys, ok := sv.firstPage(q, s, nil)
	return page, cidsOf(keys), ok
}

func (sv *Surveyor) FindItems(ctx context.Context, q ItemQuery, s *Survey) (ItemPage, []cid.Cid, error) {
	page, keys, err := sv.findItems(ctx, q, s, nil)
	return page, cidsOf(keys), err
}

func cidsOf(keys []itemKey) (cids []cid.Cid) {
	for _, k := range keys {
		cids = append(cids, k.cid)
	}
	return cids
}

// ReadFeed passes all new changes of the pinset to the survey and the catalog.
func (sv *Surveyor) ReadFeed() {
	ctx, cancel := context.WithCancel(context.Background())
	cancel() // do not wait for changes
	_ = sv.followState(ctx)
}
