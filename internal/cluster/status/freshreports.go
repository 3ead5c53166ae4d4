package status

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/ask"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// reportRequest returns the member's signed status report, which it first brings up to date. The
// answer is empty if the report is not newer than the sender's, or larger than maxFreshReport.
const reportRequest ask.Kind[reportArgs, []byte] = "report"

type reportArgs struct {
	Seq uint64 `cbor:"n,omitempty"` // sequence number of the report that the sender has
}

const (
	freshInterval   = 500 * time.Millisecond // minimum time between two reportRequests to a member of a small cluster
	freshWait       = 300 * time.Millisecond // maximum time that a caller waits for the answers
	minPublishPause = 250 * time.Millisecond // minimum time between two reports that this peer signs on request
	settleTime      = 10 * time.Second       // time after a change of the pinset during which all members are asked
	fewMissing      = 1000                   // number of missing pins up to which a report is quickly computed
	maxFreshReport  = 16 << 10               // in bytes; larger reports arrive only in the usual way
)

// freshReports tracks the reportRequests of this peer.
type freshReports struct {
	mu      sync.Mutex
	asked   time.Time
	done    chan struct{} // closed when all members that were asked at that time have answered
	vector  pinset.Vector // known changes when the members were last asked
	changed time.Time     // when vector last changed
	running sync.Map      // contains the members whose answer is outstanding
}

// FetchReports gets a new status report from this peer and from each connected member that is
// probably fetching something. Otherwise, a new copy counts only after several seconds. It waits
// for a fraction of a second at most, and sends nothing while the cluster is idle.
func (rp *Reporter) FetchReports(ctx context.Context) {
	f := &rp.fresh
	f.mu.Lock()
	if time.Since(f.asked) >= rp.members.Scaled(freshInterval) {
		done := make(chan struct{})
		vector := rp.state.Vector()
		if f.vector != nil && !maps.Equal(vector, f.vector) {
			f.changed = time.Now()
		}
		f.asked = time.Now()
		f.done = done
		f.vector = vector
		// fetchReports usually skips the members whose reports lack nothing. But one of these may be fetching a new
		// pin in place of a full member, and its report does not list that pin as missing. So ask all for a while
		// after each change.
		everyone := time.Since(f.changed) < settleTime
		rp.tasks.Detach(ctx, members.TaskTimeout, func(ctx context.Context) {
			defer close(done)
			rp.fetchReports(ctx, everyone)
		})
	}

	done := f.done
	left := freshWait - time.Since(f.asked)
	f.mu.Unlock()
	select {
	case <-done:
	case <-time.After(left):
	case <-ctx.Done():
	}
}

// fetchReports ignores errors, because the reports also arrive without a request.
func (rp *Reporter) fetchReports(ctx context.Context, everyone bool) {
	var all sync.WaitGroup
	defer all.Wait()
	ids := rp.members.Connected()
	ids[rp.self] = true
	for id := range ids {
		var seq uint64
		if s := rp.reports.Latest(id); s != nil {
			if !everyone && s.Missing == 0 && rp.members.UnconfirmedChanges(id) == 0 {
				continue
			}
			seq = s.Seq
		}
		if _, running := rp.fresh.running.LoadOrStore(id, true); running {
			continue
		}

		all.Go(func() {
			defer rp.fresh.running.Delete(id)
			if id == rp.self {
				_ = rp.publishOnRequest(ctx)
				return
			}
			short, cancel := context.WithTimeout(ctx, members.RequestTimeout)
			defer cancel()
			// Unlike Ask, AskSlow does not make other requests fail after a timeout.
			if raw, err := rp.members.AskSlow(short, id, reportRequest, reportArgs{seq}); err == nil && len(raw) > 0 {
				_, _ = rp.reports.Accept(ctx, raw)
			}
		})
	}
}

func (rp *Reporter) answerReport(ctx context.Context, _ peer.ID, args reportArgs) ([]byte, error) {
	if err := rp.publishOnRequest(ctx); err != nil {
		return nil, err
	}
	if s, raw := rp.reports.Latest(rp.self), rp.reports.LatestRaw(rp.self); s != nil && s.Seq > args.Seq && len(raw) <= maxFreshReport {
		return raw, nil
	}
	return []byte{}, nil
}

// publishOnRequest is like Publish, but computes for at most 5 % of the time, however many members ask.
// It waits if its turn comes soon, and otherwise does nothing.
func (rp *Reporter) publishOnRequest(ctx context.Context) error {
	rp.mu.Lock()
	pause := time.Until(rp.nextOnRequest)
	rp.mu.Unlock()
	if pause > minPublishPause || wait.Sleep(ctx, max(pause, 0)) != nil {
		return nil
	}

	rp.onRequest.Lock()
	defer rp.onRequest.Unlock()
	rp.mu.Lock()
	began := time.Now()
	next := rp.nextOnRequest
	rp.mu.Unlock()
	if began.Before(next) { // another request has just published a report
		return nil
	}

	err := rp.Publish(rp.tasks.Context()) // a request that is cancelled must not interrupt the signing
	pause = max(minPublishPause, 20*time.Since(began))

	// With few missing pins, a report is quickly computed. If Publish was slow all the same, it has waited for the
	// disk, and that needs no long pause.
	if s := rp.reports.Latest(rp.self); s != nil && s.Missing < fewMissing {
		pause = min(pause, time.Second)
	}

	rp.mu.Lock()
	defer rp.mu.Unlock()
	rp.nextOnRequest = time.Now().Add(pause)
	return err
}
