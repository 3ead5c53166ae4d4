package reclaimer

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/pinfold/pinfold/pinset"
)

// silentWait is how long an upload may wait for space before the user is told.
const silentWait = time.Second

// Wait is an upload that waits for space.
type Wait struct {
	Since  time.Time
	Reason string
}

// waits are the uploads that wait for space. The zero value is ready to use, and safe for concurrent use.
type waits struct {
	mu  sync.Mutex
	all map[*Wait]bool
}

func (ws *waits) add(w *Wait) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if ws.all == nil {
		ws.all = map[*Wait]bool{}
	}
	ws.all[w] = true
}

func (ws *waits) remove(w *Wait) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	delete(ws.all, w)
}

// LongestWait returns the upload that has waited longest for space, or false if none waits.
func (r *Reclaimer) LongestWait() (Wait, bool) {
	r.waits.mu.Lock()
	defer r.waits.mu.Unlock()
	if len(r.waits.all) == 0 {
		return Wait{}, false
	}
	return *slices.MinFunc(slices.Collect(maps.Keys(r.waits.all)), func(a, b *Wait) int { return a.Since.Compare(b.Since) }), true
}

// announceWait tells the uploader, the log and LongestWait what an upload waits for, unless end is
// called within silentWait.
func (r *Reclaimer) announceWait(ctx context.Context, timeout time.Duration) (end func()) {
	w := &Wait{Since: time.Now()}
	announced := make(chan struct{})
	timer := time.AfterFunc(silentWait, func() {
		defer close(announced)
		what := "other members to confirm data that this computer can then delete"
		if r.account.Collectable() > 0 {
			what = "the IPFS node to collect garbage"
		}
		w.Reason = fmt.Sprintf("the disk space lent to pinfold is used up; waiting at most %s for %s", pinset.FormatDuration(timeout), what)

		r.waits.add(w)
		r.cfg.Log.Debug("an add waits for space", "reason", w.Reason)
		if tell := pinset.UploaderOf(ctx).Waits; tell != nil {
			tell(w.Reason)
		}
	})

	return func() {
		if !timer.Stop() {
			<-announced
			r.waits.remove(w)
		}
	}
}
