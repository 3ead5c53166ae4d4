package trustless

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/pinfold/pinfold/internal/work/wait"
)

const (
	// Requests is the maximum number of concurrent requests to one host.
	Requests = 4
	// PatientRequests is how many of them can be patient.
	PatientRequests = Requests - 1

	busyPause     = 5 * time.Second  // pause for a busy host that names none
	maxBusyWait   = time.Minute      // longest pause of a busy host for which requests wait
	maxBusyPause  = time.Hour        // limit for Retry-After
	maxFaultPause = 8 * time.Second  // the pause doubles with each fault in a row; at this length, requests no longer wait for it
	noCARsTime    = 10 * time.Minute // how long a host that has sent no CAR is asked only for single blocks
)

// faults are the errors that pause a host. All others concern only one block.
var faults = []error{ErrBusy, ErrDenies, ErrUnreachable, ErrLies, ErrFloods}

// host is what all requests to one host share.
type host struct {
	slots slots

	mu          sync.Mutex
	pausedUntil time.Time
	refusal     error // if set, requests fail with it during the pause, and do not wait
	faultAt     time.Time
	faultPause  time.Duration // 0 if the latest request has ended without a fault
	noCARsUntil time.Time
}

// awaitPause waits until the host may be asked. If that takes long, it returns the reason at once.
func (h *host) awaitPause(ctx context.Context) error {
	for {
		h.mu.Lock()
		left := time.Until(h.pausedUntil)
		refusal := h.refusal
		h.mu.Unlock()

		if left <= 0 {
			return nil
		}
		if refusal != nil {
			return refusal
		}
		if err := wait.Sleep(ctx, left); err != nil {
			return err
		}
	}
}

// pause delays all further requests. h.mu must be held.
func (h *host) pause(d time.Duration, refusal error) {
	if refusal != nil || !time.Now().Before(h.pausedUntil) {
		h.refusal = refusal
	}
	if end := time.Now().Add(d); end.After(h.pausedUntil) {
		h.pausedUntil = end
	}
}

// RetryAfter returns for how long a busy host wants no requests, given its header Retry-After.
func RetryAfter(header string) time.Duration {
	pause := busyPause
	if seconds, err := strconv.ParseUint(header, 10, 32); err == nil {
		pause = time.Duration(seconds) * time.Second
	} else if at, err := http.ParseTime(header); err == nil {
		pause = time.Until(at)
	}
	return min(max(pause, time.Second), maxBusyPause)
}

// noteBusy pauses the host for as long as it has asked.
func (h *host) noteBusy(retryAfter string) {
	pause := RetryAfter(retryAfter)
	h.mu.Lock()
	defer h.mu.Unlock()
	if pause > maxBusyWait {
		h.pause(pause, ErrBusy)
	} else {
		h.pause(pause, nil)
	}
}

// noteResult pauses the host after a fault. Requests that fail together count once.
func (h *host) noteResult(err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !slices.ContainsFunc(faults, func(fault error) bool { return errors.Is(err, fault) }) {
		h.faultPause = 0
		return
	}
	if time.Since(h.faultAt) < h.faultPause {
		return
	}

	h.faultAt = time.Now()
	h.faultPause = wait.Backoff{First: time.Second, Max: maxFaultPause}.Following(h.faultPause)
	if h.faultPause == maxFaultPause {
		h.pause(h.faultPause, err)
	} else {
		h.pause(h.faultPause, nil)
	}
}

func (h *host) hasCARs() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return !time.Now().Before(h.noCARsUntil)
}

func (h *host) noteNoCARs() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.noCARsUntil = time.Now().Add(noCARsTime)
}

// slots limits the concurrent requests to a host. Brief requests go first.
type slots struct {
	mu             sync.Mutex
	brief, patient lane
}

// lane contains the requests of one kind.
type lane struct {
	running int
	waiting []chan struct{} // the oldest first; each is closed when its request may begin
}

// take waits for a slot. Unless it fails, the caller must call release.
func (s *slots) take(ctx context.Context, how Manner) (release func(), err error) {
	l := &s.brief
	if how == Patient {
		l = &s.patient
	}

	turn := make(chan struct{})
	s.update(func() { l.waiting = append(l.waiting, turn) })
	release = func() { s.update(func() { l.leave(turn) }) }
	select {
	case <-turn:
		return release, nil
	case <-ctx.Done():
		release()
		return nil, context.Cause(ctx)
	}
}

// update changes a lane, and hands out the free slots.
func (s *slots) update(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
	s.brief.admit(Requests - s.patient.running)
	s.patient.admit(min(Requests-s.brief.running, PatientRequests))
}

func (l *lane) admit(limit int) {
	for l.running < limit && len(l.waiting) > 0 {
		close(l.waiting[0])
		l.waiting = l.waiting[1:]
		l.running++
	}
}

func (l *lane) leave(turn chan struct{}) {
	if i := slices.Index(l.waiting, turn); i >= 0 {
		l.waiting = slices.Delete(l.waiting, i, i+1)
	} else {
		l.running--
	}
}
