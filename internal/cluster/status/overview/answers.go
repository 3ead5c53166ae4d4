package overview

import (
	"context"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/pinset"
)

// Answers tells the answer for any CID according to one snapshot. The zero value knows no pins.
type Answers struct {
	snapshot  *snapshot
	isCurrent bool // see judge.Proven
}

// Answers returns the result of the last snapshot. It does not wait.
func (ag *Aggregator) Answers() Answers { return Answers{ag.snapshot.Load(), !ag.status.IsCutOff()} }

// LatestAnswers is like Answers, but first updates the snapshot. It waits until all pins are
// counted, because a list would otherwise be missing, or look safe without its new addresses.
func (ag *Aggregator) LatestAnswers(ctx context.Context) (Answers, error) {
	s, err := ag.await(ctx)
	if err != nil {
		return Answers{}, err
	}
	return Answers{ag.withFetches(ctx, s, judge.MaxFetchesAge), !ag.status.IsCutOff()}, nil
}

// StateOf returns the state of a pinned CID.
func (a Answers) StateOf(k cid.Cid) (state pinset.State) {
	if e := a.entryOf(k); e != nil {
		state = judge.Proven(e.state, a.isCurrent)
	}
	return state
}

// Until returns when a pinned CID will go, or zero.
func (a Answers) Until(k cid.Cid) time.Time {
	if e := a.entryOf(k); e != nil {
		return e.remarks().until
	}
	return time.Time{}
}

func (a Answers) entryOf(k cid.Cid) *entry {
	if a.snapshot == nil {
		return nil
	}
	if e := a.snapshot.entries.Get(k); e != nil && e.pins > 0 {
		return e
	}
	return nil
}

// Lists returns the item of each list, in no particular order. ListItem.Created is not set.
func (a Answers) Lists() (all []Item) {
	if a.snapshot == nil {
		return nil
	}
	for _, it := range a.snapshot.lists.clone() {
		it.prove(a.isCurrent)
		all = append(all, *it)
	}
	return all
}
