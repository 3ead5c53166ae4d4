package attempt

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/pinfold/pinfold/internal/tracker/internal/account"
	"github.com/pinfold/pinfold/internal/tracker/internal/queue"
	"github.com/pinfold/pinfold/internal/tracker/internal/scheduler"
	"github.com/pinfold/pinfold/pinset"
)

// Data that exists never waits for data that does not. So a fetch keeps its download slot only
// while it can expect new data, and it waits for a search only after the members and the pin's
// gateway have said that they lack the data.
//
// The blocks of a fetch have no pin, and their source may be gone for good. So they get a remnant
// when the fetch stands still, when it ends, and before a garbage collection that pinfold starts. A
// running fetch pauses for that: its attempt ends, and the next one begins at once.

const (
	// stallTimeout is the time after which a fetch that has received nothing gives its slot to another
	// fetch. It must exceed firstBlockTime, so that the members are asked first.
	stallTimeout = time.Second

	searchTimeout = 30 * time.Second // time without progress after which a search for a provider is postponed

	// answerTimeout is how long a fetch without any activity waits for the members and the gateway. It
	// must exceed firstBlockTime plus HasTimeout in package downlink, the time that the members have to
	// answer.
	answerTimeout = 8 * time.Second

	stillTime = 10 * time.Second // time without progress after which a fetch pauses
	keptShare = 4                // it does so only if its new bytes exceed 1/keptShare of its remnant, because each remnant reads all blocks
)

// watchdog follows the progress of an attempt. It moves the attempt to the slot that suits it, and
// stops it. It implements scheduler.Fetch.
type watchdog struct {
	account  *account.Account
	lease    *scheduler.Lease
	slot     scheduler.Slot
	mayKeep  bool   // see Request.MayKeep
	neverHad bool   // see Assignment.NeverHad
	resumes  bool   // an earlier attempt has left unpinned blocks
	pauseAt  uint64 // progress in bytes beyond which the fetch pauses if it stands still

	mu           sync.Mutex
	cancel       context.CancelCauseFunc // nil before begin and after end
	stallTimer   *time.Timer
	pauseTimer   *time.Timer // nil until the progress exceeds pauseAt
	progress     pinset.Progress
	lastProgress time.Time
	speed        speed
	missing      string    // why a gateway or the cluster that serves as the IPFS node lacks the data; "" if unknown
	lost         bool      // see scheduler.FetchState
	idleSince    time.Time // when the fetch was found to stand still; zero while new data arrives
	answered     bool      // data has arrived, or the members and the gateway have said that they lack it
	atGateway    bool      // the fetch waits for the first data from a gateway
	cutShort     bool      // the fetch was stopped before its search, because no slot was free for that
	complete     bool      // the node has all blocks, which therefore need no remnant
}

func newWatchdog(a *account.Account, l *scheduler.Lease, r Request) *watchdog {
	e := l.Entry()
	return &watchdog{
		account: a, lease: l, slot: l.Slot(),
		mayKeep: r.MayKeep, neverHad: r.Assigned.NeverHad(),
		resumes: e.UsedBytes() > 0,
		pauseAt: e.UsedBytes() + a.RemnantSize(l.CID())/keptShare,
		lost:    e.State == pinset.StatusWaiting,
	}
}

// begin starts the timeout. cancel stops the transfer.
func (w *watchdog) begin(cancel context.CancelCauseFunc, spaceIsShort bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.cancel = cancel
	w.lastProgress = time.Now()
	w.stallTimer = time.AfterFunc(w.timeout(), func() { w.checkProgress(spaceIsShort) })
}

// end records that no more data arrives. It is called again if the node then fails to store the data.
func (w *watchdog) end(complete bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.slot.End(complete, w.cutShort && !w.answered)
	w.cancel = nil

	w.stallTimer.Stop()
	if w.pauseTimer != nil {
		w.pauseTimer.Stop()
	}
}

func (w *watchdog) isRunning() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.cancel != nil
}

// stop cancels the transfer, if it runs. The first reason counts.
func (w *watchdog) stop(why stop) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.cancel != nil && !(why.end == Paused && w.complete) {
		w.cancel(why)
	}
}

func (w *watchdog) Abandon() { w.stop(errAbandoned) }
func (w *watchdog) Pause()   { w.stop(errPaused) }

func (w *watchdog) CheckLimits() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.cancel == nil {
		return
	}

	if _, _, belowReserve := w.account.BelowReserve(); belowReserve {
		w.cancel(errDiskLow)
	} else if over := w.account.Traffic.Over(time.Now(), &w.lease.Traffic); over.Reason != "" {
		w.cancel(overTraffic(over))
	}
}

func (w *watchdog) State() scheduler.FetchState {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := scheduler.FetchState{
		Running: w.cancel != nil, Lost: w.lost,
		Progress: w.progress, LastProgress: w.lastProgress, Rate: w.speed.perSecond(time.Now()),
	}

	hasUnpinnedBlocks := w.mayKeep && !w.complete && (w.resumes || w.progress.Bytes > 0)
	s.HasRareBlocks = hasUnpinnedBlocks && (w.neverHad || w.standsStill())

	patience := stallTimeout
	if !w.neverHad { // if the bandwidth is used up, it takes this long to find the member that has the data
		patience = nextBlockTime + answerTimeout
	}
	isSearching := time.Since(w.lastProgress) > patience && w.slot.IsSearching()
	isIdle := !w.idleSince.IsZero() && time.Since(w.idleSince) > nextBlockTime
	if isSearching || isIdle || w.lost || w.searchesAtGateway() {
		s.WaitsFor = cmp.Or(w.missing, errStalled.Error())
	}
	return s
}

// withReason replaces the error of a stalled fetch by the explanation of its gateway or cluster, if
// there is one.
func (w *watchdog) withReason(why stop) stop {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.missing != "" && (why.end == Stalled || why.end == NotSearched) {
		why.err = errors.New(w.missing)
	}
	return why
}

// timeout returns how long the fetch can go on without progress. w.mu must be held.
func (w *watchdog) timeout() time.Duration {
	if w.slot.IsSearching() {
		return searchTimeout
	}
	timeout := stallTimeout
	if w.progress.Blocks > 0 { // if many fetches share a slow connection, the next block can take some seconds
		timeout *= 10
	}
	return queue.Jitter(w.lease.CID(), 0, timeout) // so that fetches that started together do not time out together
}

// checkProgress is called when the fetch has made no progress for a while. It gives the
// fetch more time to search, or stops it.
func (w *watchdog) checkProgress(spaceIsShort bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.cancel == nil {
		return
	}
	quiet := time.Since(w.lastProgress)
	if left := w.timeout() - quiet; left > 0 {
		w.stallTimer.Reset(left)
		return
	}

	w.account.StandStill(&w.lease.Space)
	suspend := spaceIsShort && w.progress.Blocks <= 1 // data that nobody has must not keep space from other data
	switch {
	case w.slot.Stalled(suspend):
		w.stallTimer.Reset(searchTimeout)
	case !w.answered && quiet < answerTimeout && w.slot.StepAside(queue.Asking):
		w.stallTimer.Reset(stallTimeout / 4)
	default:
		w.stopStalled()
	}
}

// stopStalled stops a running fetch that has no slot in which it could go on. w.mu must be held.
func (w *watchdog) stopStalled() {
	w.cutShort = !w.slot.IsSearching() && w.progress.Blocks == 0
	if w.cutShort {
		w.cancel(errNotSearched)
	} else {
		w.cancel(errStalled)
	}
}

// noteProgress records what the node reports. That includes the blocks of earlier attempts.
func (w *watchdog) noteProgress(p pinset.Progress) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if p.Blocks <= w.progress.Blocks && p.Bytes <= w.progress.Bytes {
		return
	}
	w.progress = p
	w.answered = true
	w.keepAlive()

	isWorthARemnant := w.mayKeep && w.neverHad && p.Bytes > w.pauseAt
	switch {
	case w.cancel == nil || !isWorthARemnant:
	case w.pauseTimer == nil:
		w.pauseTimer = time.AfterFunc(stillTime, w.Pause)
	default:
		w.pauseTimer.Reset(stillTime)
	}
}

// noteActive records work that the node does not report, such as blocks from another member.
func (w *watchdog) noteActive() {
	w.mu.Lock()
	defer w.mu.Unlock()

	// If the gateway does not have the first block at hand, waiting for it is a search. That wait does not
	// count as activity until the fetch has stalled, and has so got a slot for searches.
	needsSearchSlot := w.searchesAtGateway() && !w.slot.IsSearching()
	if w.cancel != nil && !needsSearchSlot {
		w.keepAlive()
	}
}

// keepAlive records that the fetch has not stalled. That is also so while it reads stored blocks, or
// waits for a gateway, but then it needs no download slot. w.mu must be held.
func (w *watchdog) keepAlive() {
	w.lastProgress = time.Now()
	switch {
	case w.atGateway:
		if !w.slot.StepAside(queue.Asking) && w.cancel != nil {
			w.stopStalled()
		}
	case w.standsStill():
		w.yield()
	default:
		w.slot.Progressed()
	}
}

// searchesAtGateway reports whether the fetch asks a gateway patiently for its first block. w.mu must be held.
func (w *watchdog) searchesAtGateway() bool { return w.atGateway && w.missing != "" }

// standsStill reports whether the fetch expects no new data soon. w.mu must be held.
func (w *watchdog) standsStill() bool { return w.lost || !w.idleSince.IsZero() }

// yield leaves the download slot and the declared space to other fetches.
func (w *watchdog) yield() {
	w.account.StandStill(&w.lease.Space)
	w.slot.StepAside(queue.Idle)
}

// noteNewData records that the fetch has received data that the node did not have.
func (w *watchdog) noteNewData() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.lost = false
	w.atGateway = false
	w.idleSince = time.Time{}
	if w.cancel != nil {
		w.slot.Progressed()
	}
}

// noteArrived records how many bytes have come over the network.
func (w *watchdog) noteArrived(bytes uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.speed.note(time.Now(), bytes)
}

// noteReceived is like noteArrived for bytes that count towards this peer's traffic limits.
func (w *watchdog) noteReceived(bytes uint64) {
	w.noteArrived(bytes)
	if over := w.account.Traffic.Received(time.Now(), &w.lease.Traffic, bytes); over.Reason != "" {
		w.stop(overTraffic(over))
	}
}

// noteMissing records why a source lacks the data.
func (w *watchdog) noteMissing(reason string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.missing = reason
	w.answered = true
}

// noteHoleAtGateway records that the fetch waits for a block that a gateway does not have at hand.
func (w *watchdog) noteHoleAtGateway(reason string) {
	w.noteMissing(reason)
	w.setAtGateway(true)
	w.noteIdle()
}

// noteAnswered records that neither the members nor a gateway send the data.
func (w *watchdog) noteAnswered() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.answered = true
}

// noteIdle records that the fetch has got all blocks that are easy to get.
func (w *watchdog) noteIdle() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.idleSince.IsZero() && w.progress.Blocks > 0 {
		w.idleSince = time.Now()
		w.yield()
	}
}

// noteComplete records that the node has all blocks.
func (w *watchdog) noteComplete() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.complete = true
}

// setLost records whether a repair waits for blocks that nobody has sent. Its progress cannot show
// that, because each attempt reads the stored blocks again.
func (w *watchdog) setLost(lost bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.lost = lost
}

func (w *watchdog) setAtGateway(atGateway bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.atGateway = atGateway && w.progress.Blocks == 0
}
