package attempt

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/tracker/internal/account"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

// Other nodes never send such a block, so more providers would not help.
func TestStalledBigBlockIsExplained(t *testing.T) {
	k := pinset.V1(ipfsclienttest.CID(1))
	for size, want := range map[uint64]error{pinset.MaxSentBlock: errStalled, pinset.MaxSentBlock + 1: pinset.ErrBigBlock} {
		if e := (failure{stop: errStalled}).record(testNow, k, ledger.Entry{Expected: size}); e.Error != want.Error() {
			t.Errorf("%d bytes: %q, want %q", size, e.Error, want)
		}
	}
}

func TestFailed(t *testing.T) {
	k := pinset.V1(ipfsclienttest.CID(1))
	for _, tc := range []struct {
		name        string
		err         stop
		attempts    uint64
		state       pinset.Status
		after       uint64
		least, most time.Duration // delay until the next attempt
	}{
		{"broken once", stop{end: Failed, err: errors.New("broken")}, 0, pinset.StatusPinError, 1, 3 * time.Second, 7 * time.Second},
		{"broken five times", stop{end: Failed, err: errors.New("broken")}, 4, pinset.StatusPinError, 5, time.Minute, 2 * time.Minute},
		{"broken for ever", stop{end: Failed, err: errors.New("broken")}, 1 << 40, pinset.StatusPinError, 1<<40 + 1, 45 * time.Minute, 75 * time.Minute},
		{"stalled once", errStalled, 0, pinset.StatusWaiting, 1, 45 * time.Second, 75 * time.Second},
		{"stalled for ever", errStalled, 63, pinset.StatusWaiting, 64, 45 * time.Minute, 75 * time.Minute},
		{"over the line", errOverQuota, 3, pinset.StatusRefused, 3, 11 * time.Minute, 19 * time.Minute},
		{"refused by the other cluster", stop{end: Refused, err: errors.New("full")}, 3, pinset.StatusRefused, 3, 11 * time.Minute, 19 * time.Minute},
		{"no provider for the other cluster", stop{end: Stalled, err: errors.New("0 of 2 copies")}, 0, pinset.StatusWaiting, 1, 45 * time.Second, 75 * time.Second},
		{"into the reserve", errDiskLow, 3, pinset.StatusRefused, 3, 11 * time.Minute, 19 * time.Minute},
	} {
		e := (failure{stop: tc.err, received: 7}).record(testNow, k, ledger.Entry{State: pinset.StatusQueued, Attempts: tc.attempts, Partial: 7})
		wait := time.UnixMilli(e.Retry).Sub(testNow)
		switch {
		case e.State != tc.state:
			t.Errorf("%s: State = %v, want %v", tc.name, e.State, tc.state)
		case e.Attempts != tc.after:
			t.Errorf("%s: Attempts = %v, want %v", tc.name, e.Attempts, tc.after)
		case wait < tc.least || wait > tc.most:
			t.Errorf("%s: wait = %v, want %v to %v", tc.name, wait, tc.least, tc.most)
		case e.Error == "":
			t.Errorf("%s: Error is empty", tc.name)
		}
	}

	if e := (failure{stop: errStalled, received: 8}).record(testNow, k, ledger.Entry{Attempts: 5, Partial: 7}); e.Attempts != 1 {
		t.Errorf("%d attempts after a slow fetch, want 1", e.Attempts)
	}
}

var testNow = time.UnixMilli(1_700_000_000_000)

// A fetch can stop after the tracker has allowed a block and before the node reports it.
// In this case, the block counts as received.
func TestReceivedBytesAfterFailedFetch(t *testing.T) {
	denied := fmt.Errorf("%w: %w", account.ErrOverQuota, pinset.Errorf(pinset.KindRefused, "no room for more of it"))
	for _, c := range []struct {
		name string
		err  error
		want uint64
	}{{"stopped by others", account.ErrOverQuota, 120}, {"denied", denied, 100}} {
		a := &Attempt{budget: &budget{allowed: 120}}
		if got := a.storedBytes(t.Context(), stop{end: OverQuota, err: c.err}, 100); got != c.want {
			t.Errorf("%s: %d bytes are booked, want %d", c.name, got, c.want)
		}
	}
}

func TestRefusedFirstBlockNeedsItsRoom(t *testing.T) {
	f := failure{stop: errOverQuota, denied: pinset.MaxBlock}
	e := f.record(time.Now(), ipfsclienttest.CID(1), ledger.Entry{})
	if e.Need() != pinset.MaxBlock {
		t.Errorf("it needs %d bytes", e.Need())
	}

	e.NoteClaim(50)
	if e.Need() != 50 {
		t.Errorf("with a measured size, it needs %d bytes", e.Need())
	}
}
