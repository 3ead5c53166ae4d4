package attempt

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pinfold/pinfold/internal/tracker/internal/unsynced"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/tracker/internal/partstest"
	"github.com/pinfold/pinfold/internal/tracker/internal/scheduler"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

// runOnce makes one attempt in a worker's lease. It calls meanwhile, unless that is nil, once the attempt waits.
func runOnce(t *testing.T, p *partstest.Parts, k cid.Cid, meanwhile func(*scheduler.Scheduler)) (result Result) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	p.Cluster.Pin(k, partstest.Self)
	pins, w, err := p.Holders.Read(ctx, p.Holders.View(), k)
	partstest.Check(t, err)

	s := scheduler.New(scheduler.Config{Holders: p.Holders, Node: p.Node, Account: p.Account, Unsynced: new(unsynced.Copies), Fetches: 1, RecheckInterval: time.Minute, Log: p.Log})
	l, err := s.Acquire(ctx, k)
	partstest.Check(t, err)
	partstest.Check(t, l.Write(ctx, w.Plan(time.Now(), l.Entry(), len(pins))))
	l.Release(scheduler.Outcome{Entry: l.Entry(), Assigned: w})
	if meanwhile != nil {
		time.AfterFunc(time.Millisecond, func() { meanwhile(s) })
	}

	cfg := Config{Self: partstest.Self, Node: p.Node, Account: p.Account, Connector: p.Cluster, Log: p.Log}
	_ = s.Run(ctx, func(ctx context.Context, l *scheduler.Lease) (scheduler.Outcome, error) { // it ends with ctx
		if ctx.Err() == nil {
			result = New(cfg, l, Request{Mode: pinset.Recursive, Pins: pins, View: p.Holders.View(), Assigned: w}).Run(ctx)
		}
		cancel()
		return scheduler.Outcome{}, nil
	})
	return result
}

func TestRunSaysWhyItHasEnded(t *testing.T) {
	const plenty = 1 << 40
	k := ipfsclienttest.CID(1)
	unpin := func(s *scheduler.Scheduler) { s.NoteChange(k, scheduler.Reading{}) }

	for _, tc := range []struct {
		name      string
		lent      uint64
		fault     ipfsclienttest.Fault
		meanwhile func(*scheduler.Scheduler)
		end       Ending
		state     pinset.Status
	}{
		{"the data arrives", plenty, nil, nil, Fetched, pinset.StatusQueued},
		{"no space is lent", 0, nil, nil, NotBegun, pinset.StatusRefused},
		{"the data is too large", partstest.DAGSize - 1, nil, nil, OverQuota, pinset.StatusRefused},
		{"the node fails", plenty, ipfsclienttest.Fail(errors.New("broken")), nil, Failed, pinset.StatusPinError},
		{"the node is offline", plenty, ipfsclienttest.Refuse, nil, Interrupted, pinset.StatusQueued},
		{"nobody has the data", plenty, ipfsclienttest.Hang, nil, Stalled, pinset.StatusWaiting},
		{"the pin is removed", plenty, ipfsclienttest.Hang, unpin, Abandoned, pinset.StatusQueued},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := partstest.New(t, tc.lent)
				if tc.fault != nil {
					p.IPFS.Break(ipfsclienttest.Faults{Before: ipfsclienttest.On(tc.fault, ipfsclienttest.OpPin)})
				}

				got := runOnce(t, p, k, tc.meanwhile)
				if got.End != tc.end || got.Entry.State != tc.state {
					t.Errorf("got ending %d and state %v, want %d and %v", got.End, got.Entry.State, tc.end, tc.state)
				}
				if held := p.IPFS.Holds(k); held != (tc.end == Fetched) {
					t.Errorf("the node holds the data: %t", held)
				}
			})
		})
	}
}
