package scheduler

import (
	"errors"
	"math"
	"strings"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/tracker/internal/queue"
	"github.com/pinfold/pinfold/internal/tracker/internal/quota"
	"github.com/pinfold/pinfold/pinset"
)

// Each function in this file is one reason to postpone a job. It returns the ledger entry with the
// state and the reason that users see, and with the time of the next try.

const (
	errorBase     = 5 * time.Second
	waitingBase   = time.Minute
	backoffMost   = time.Hour // maximum delay between two attempts, unless no member has ever had the data
	refusedRetry  = 15 * time.Minute
	trafficJitter = time.Minute // maximum random delay, so that fetches that wait for the same moment do not start together
	familyPause   = 5 * time.Second
	maxError      = 300 // maximum length of an error message in the ledger, in bytes
)

// Refuse postpones a copy that this peer cannot hold, usually for lack of space, and tells the cluster
// so. The wait ends early when enough space is free.
func Refuse(now time.Time, k cid.Cid, e ledger.Entry, why pinset.Reason, details string) ledger.Entry {
	e.SetState(pinset.StatusRefused, now)
	e.Explain(why, details)
	e.TrafficWait = false
	e.Retry = now.Add(queue.Jitter(k, e.Attempts, refusedRetry)).UnixMilli()
	return e
}

// WaitForTraffic postpones a fetch until the traffic limits allow it, also if they are raised.
func WaitForTraffic(now time.Time, k cid.Cid, e ledger.Entry, why quota.Decision) ledger.Entry {
	switch {
	case why.Why == pinset.ReasonTraffic:
		e.SetState(pinset.StatusRefused, now)
	case e.State != pinset.StatusUnexpected:
		e.SetState(pinset.StatusQueued, now)
	}
	e.Explain(why.Why, why.Reason)
	e.TrafficWait = true
	e.Retry = why.Retry.Add(queue.Jitter(k, e.Attempts, trafficJitter)).UnixMilli()
	if why.Retry.IsZero() { // the current limits never allow a fetch of this size
		e.Retry = now.Add(queue.Jitter(k, e.Attempts, refusedRetry)).UnixMilli()
	}
	return e
}

// WaitForProvider postpones a fetch whose search has found nobody. The wait ends early with a sign that
// the data exists; see Searches.
func WaitForProvider(now time.Time, k cid.Cid, e ledger.Entry, neverHad bool, why error) ledger.Entry {
	e.SetState(pinset.StatusWaiting, now)
	e.Retry = now.Add(searchPause(k, e.Attempts, neverHad)).UnixMilli()
	e.Attempts++
	e.Explain(searchResult(e), Details(why))
	return e
}

// searchPause returns the time until the next search, after the given number of earlier ones.
func searchPause(k cid.Cid, attempts uint64, neverHad bool) time.Duration {
	if !neverHad {
		return queue.Backoff(k, attempts, waitingBase, backoffMost)
	}
	doublings := 2 * min(attempts, math.MaxUint32) // the pause grows fourfold
	return min(queue.Backoff(k, doublings, waitingBase, queue.MaxSearchPause), queue.MaxSearchPause)
}

// WaitForSearchSlot lets a fetch wait for its turn to search. That does not count as an attempt.
func WaitForSearchSlot(now time.Time, e ledger.Entry, why error) ledger.Entry {
	e.SetState(pinset.StatusWaiting, now)
	e.Explain(searchResult(e), Details(why))
	e.Retry = now.UnixMilli()
	return e
}

// Resume lets a paused fetch go on in the next free download slot.
func Resume(now time.Time, e ledger.Entry, why error) ledger.Entry {
	e.SetState(pinset.StatusWaiting, now)
	e.Explain(searchResult(e), Details(why))
	e.Retry = 0
	return e
}

// BackOff postpones a job after an error, for longer each time. The wait ends early when a node that
// could not write can do so again.
func BackOff(now time.Time, k cid.Cid, e ledger.Entry, state pinset.Status, why error) ledger.Entry {
	e.SetState(state, now)
	e.Explain(reasonOf(why), Details(why))
	e.Retry = now.Add(queue.Backoff(k, e.Attempts, errorBase, backoffMost)).UnixMilli()
	e.Attempts++
	return e
}

// WaitForFamily postpones a fetch for a moment, because Lease.ClaimFamily has failed. The second
// result is for Outcome.At.
func WaitForFamily(now time.Time, e ledger.Entry) (ledger.Entry, time.Time) {
	at := now.Add(familyPause)
	if e.State != pinset.StatusQueued {
		e.Retry = at.UnixMilli()
	}
	return e, at
}

// searchResult returns what the searches for an entry's data have shown so far.
func searchResult(e ledger.Entry) pinset.Reason {
	switch {
	case e.Attempts == 0:
		return pinset.ReasonSearching
	case e.NoNetwork:
		return pinset.ReasonNoNetwork
	}
	return pinset.ReasonNotFound
}

// reasonOf returns the reason for an error of the IPFS node.
func reasonOf(err error) pinset.Reason {
	switch {
	case errors.Is(err, pinset.ErrDiskFull):
		return pinset.ReasonDiskFull
	case errors.Is(err, pinset.ErrReadOnly):
		return pinset.ReasonReadOnly
	case errors.Is(err, pinset.ErrMissing):
		return pinset.ReasonNotFound
	}
	return pinset.ReasonNodeError
}

// Details returns the message of an error, short enough for the ledger.
func Details(err error) string {
	text := pinset.Message(err)
	if len(text) <= maxError {
		return text
	}
	return strings.ToValidUTF8(text[:maxError], "")
}
