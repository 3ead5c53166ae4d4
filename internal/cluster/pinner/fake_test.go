package pinner

import (
	"context"
	"iter"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

var (
	first  = memberstest.CID(1)
	second = memberstest.CID(2)
)

// rig is a Pinner on a real cluster of three members. The test decides what its status and its tracker say.
type rig struct {
	*Pinner
	peer    *clustertest.Peer
	status  *fakeStatus
	tracker *fakeTracker
}

func newRig(t *testing.T) *rig {
	r := &rig{peer: clustertest.New(t, 3).Peers[0], status: &fakeStatus{}, tracker: &fakeTracker{}}
	r.Pinner = New(Config{Self: "self", Cluster: r.peer.Cluster, Status: r.status, Tracker: r.tracker, Now: time.Now})
	return r
}

// stored returns the default owner's pin of a CID, or zero.
func (r *rig) stored(t *testing.T, k cid.Cid) pinset.Pin {
	t.Helper()
	p, err := r.peer.Cluster.PinOf(t.Context(), k, "")
	if pinset.KindOf(err) == pinset.KindNotFound {
		return pinset.Pin{}
	}
	return memberstest.Must(t, p, err)
}

type fakeStatus struct {
	summaries     []pinset.Summary // Watch yields one each second, and repeats the last
	standIns      []peer.ID
	isKeptOffline bool
	seen          int
}

func (f *fakeStatus) Watch(ctx context.Context, _ cid.Cid) iter.Seq2[pinset.Summary, error] {
	return func(yield func(pinset.Summary, error) bool) {
		for i := 0; yield(f.summaries[min(i, len(f.summaries)-1)], nil); i++ {
			if err := wait.Sleep(ctx, time.Second); err != nil {
				yield(pinset.Summary{}, err)
				return
			}
		}
	}
}

// WithAnswer keeps the state that the test has given.
func (f *fakeStatus) WithAnswer(_ context.Context, s pinset.Summary) (pinset.Summary, error) {
	return s, nil
}

func (f *fakeStatus) StandIns(pinset.Summary) []peer.ID { return f.standIns }

func (f *fakeStatus) CountsAsPinned(_ context.Context, s pinset.Summary) bool {
	return s.Copies > 0 || f.isKeptOffline
}

func (f *fakeStatus) Seen(context.Context, pinset.ChangeID) (int, error) { return f.seen, nil }

type fakeTracker struct {
	mu    sync.Mutex
	calls []string
}

func (f *fakeTracker) record(call string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.calls = append(f.calls, call)
}

func (f *fakeTracker) recorded() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.calls)
}

func (f *fakeTracker) RestartFetches(context.Context) error { return nil }

func (f *fakeTracker) Adopt(context.Context, cid.Cid) error {
	f.record("adopt")
	return nil
}

func (f *fakeTracker) Hold(context.Context, cid.Cid) { f.record("hold") }

// The states of a member that should hold a copy.
var (
	has      = holder(pinset.Local{Status: pinset.StatusPinned})
	fetches  = holder(pinset.Local{Status: pinset.StatusPinning})
	full     = holder(pinset.Local{Status: pinset.StatusRefused, Error: "the disk is full"})
	paused   = holder(pinset.Local{Status: pinset.StatusWaiting, Reason: pinset.ReasonPaused, Error: "paused"})
	nodeDown = holder(pinset.Local{Status: pinset.StatusWaiting, Reason: pinset.ReasonNodeDown})
	offline  = pinset.Holding{Assigned: true, Offline: true}
)

func holder(l pinset.Local) pinset.Holding { return pinset.Holding{Assigned: true, Local: l} }

// heldBy returns the status of a pin that needs two copies. Its holders are called ann, bob and carol.
func heldBy(holders ...pinset.Holding) pinset.Summary {
	s := pinset.Summary{CID: first, Pins: []pinset.Pin{{CID: first}}, Want: pinset.Replication{Min: 2, Max: 3}}
	for i, h := range holders {
		h.Name = []string{"ann", "bob", "carol"}[i]
		h.Peer = peer.ID(h.Name)
		s.Holdings = append(s.Holdings, h)
		s.Allocation = append(s.Allocation, h.Peer)
		if h.Status == pinset.StatusPinned {
			s.Copies++
		}
	}
	s.Short = max(0, s.Want.Min-s.Copies)
	return s
}

// awaited is the pin of which heldBy returns the status.
var awaited = Result{Pin: pinset.Pin{CID: first}}

// outcome returns the name of an error's kind, or "ok".
func outcome(err error) string {
	if err == nil {
		return ok
	}
	return pinset.KindOf(err).Info().Name
}

const ok = "ok"

var (
	conflict    = pinset.KindConflict.Info().Name
	forbidden   = pinset.KindForbidden.Info().Name
	invalid     = pinset.KindInvalid.Info().Name
	notFound    = pinset.KindNotFound.Info().Name
	refused     = pinset.KindRefused.Info().Name
	timeout     = pinset.KindTimeout.Info().Name
	unavailable = pinset.KindUnavailable.Info().Name
)
