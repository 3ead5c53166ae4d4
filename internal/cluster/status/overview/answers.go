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
	lists     listItems
	isCurrent bool // false if this peer is cut off; see judge.Proven
}

// Answers returns the result of the last snapshot. It does not wait.
func (ag *Aggregator) Answers() Answers { return ag.answersOf(ag.last()) }

func (ag *Aggregator) answersOf(s *snapshot) Answers {
	return Answers{snapshot: s, lists: s.lists, isCurrent: !ag.status.IsCutOff()}
}

// LatestAnswers is like Answers, but first waits a moment for the count, as the overview does.
func (ag *Aggregator) LatestAnswers(ctx context.Context) (Answers, error) {
	s, isCounting, err := ag.latest(ctx, judge.MaxFetchesAge)
	if err != nil {
		return Answers{}, err
	}
	a := ag.answersOf(s)
	if !isCounting {
		return a, nil
	}

	// Without the pins that are not counted yet, a list would be missing, or look safe without its new addresses.
	ag.index.mu.Lock()
	defer ag.index.mu.Unlock()
	index, err := ag.pinEntries(ctx)
	a.lists = s.lists.clone()

	// The loop runs only for its side effect: group adds the rows that are not counted yet to a.lists.
	for range a.lists.group(index, &ItemQuery{}) {
	}
	return a, err
}

// IsSameCount reports whether both give the same answer for each CID.
func (a Answers) IsSameCount(b Answers) bool {
	return a.snapshot == b.snapshot && a.isCurrent == b.isCurrent
}

// StateOf returns the state of a pinned CID.
func (a Answers) StateOf(k cid.Cid) (state pinset.State) {
	if e := a.entryOf(k); e != nil {
		state = judge.Proven(a.snapshot.stateOf(e), a.isCurrent)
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
	for _, it := range a.lists.clone() {
		it.prove(a.isCurrent && !a.snapshot.isOutdated)
		all = append(all, *it)
	}
	return all
}
