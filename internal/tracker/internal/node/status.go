package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"

	"github.com/pinfold/pinfold/internal/system/logs"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// A copy counts only while this peer can serve it. It cannot while its IPFS node does not work,
// while the node's disk is away, and while another node runs in its place. The status report then
// says so, and lists all copies as missing. Each counts again once the node has confirmed its pin.

// restartTime is how long the IPFS node may be offline, counted from its last answer, before its
// copies stop counting. It must be well above probeInterval in package tracker, which decides how
// old that answer is.
const restartTime = time.Minute

// outageKey exists while the copies do not count because the IPFS node is offline.
var outageKey = ds.NewKey("/tracker/outage")

// Problem is an error that stays until the same operation succeeds.
type Problem struct {
	Since time.Time
	Err   error // nil if there is no problem
}

// Present reports whether there is a problem.
func (p Problem) Present() bool { return p.Err != nil }

// Set stores the error that causes the problem, or nil if the problem is solved.
func (p *Problem) Set(err error) {
	if err != nil && p.Err == nil {
		p.Since = time.Now()
	}
	p.Err = err
}

// Status contains the node's problems at one moment.
type Status struct {
	Offline  Problem // requests to the IPFS node fail
	Outage   Problem // they have failed for restartTime, and the copies no longer count
	Identity Problem // the daemon is connected to the wrong IPFS node, which does not have the pins, or the node's disk is away
	Storage  Problem // writes to the node's repository fail
	Check    Problem // a pin could not be checked
}

// CannotServe returns why none of this peer's copies counts, or no problem.
func (p Status) CannotServe() Problem {
	if p.Outage.Present() {
		return p.Outage
	}
	return p.Identity
}

// Reason returns why no job can use the node, if that is so.
func (p Status) Reason() pinset.Reason {
	switch {
	case p.Offline.Present() && !errors.Is(p.Identity.Err, pinset.ErrDiskAway):
		return pinset.ReasonNodeDown
	case p.Identity.Present():
		return pinset.ReasonDiskAway
	}
	return pinset.NoReason
}

// OutageIsDue reports whether the node has been offline for so long that BeginOutage must be called.
func (p Status) OutageIsDue() bool {
	return p.Offline.Present() && !p.Outage.Present() && time.Since(p.Offline.Since) >= restartTime
}

// Status returns the present problems.
func (n *Node) Status() Status {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.status
}

func (n *Node) set(p *Problem, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	p.Set(err)
}

// IsOffline reports whether requests to the node fail.
func (n *Node) IsOffline() bool { return n.Status().Offline.Present() }

// Usable gets a signal when the node is back online, or has been found to be the right one.
func (n *Node) Usable() <-chan struct{} { return n.usable }

// Writable gets a signal when the node can write to its repository again.
func (n *Node) Writable() <-chan struct{} { return n.writable }

// The warnings that NoteOnline ends.
const (
	offlineMessage = "IPFS node is offline"
	outageMessage  = "the copies on this computer do not count until the IPFS node works again"
)

// NoteOnline records that the node has answered a request.
func (n *Node) NoteOnline() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.status.Offline.Present() {
		n.cfg.Log.Info("IPFS node is back online", logs.Ends(offlineMessage))
		wait.Signal(n.usable)
		wait.Signal(n.cfg.Resync)
	}
	if n.status.Outage.Present() {
		n.cfg.Log.Info("the copies on this computer count again", logs.Ends(outageMessage))
	}

	n.answered = time.Now()
	n.status.Offline.Set(nil)
	n.status.Outage.Set(nil)
	n.status.Check.Set(nil)
}

// noteAnswer sets the time from which the next outage counts.
func (n *Node) noteAnswer() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.answered = time.Now()
}

// Failed handles the error of a request to the IPFS node. If the node is offline, all
// work pauses until Probe finds that it is back.
func (n *Node) Failed(err error) error {
	if kind := pinset.KindOf(err); kind != pinset.KindUnavailable && kind != pinset.KindTimeout {
		return err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.status.Offline.Present() {
		n.cfg.Log.Warn(offlineMessage, "err", err)
		n.status.Offline.Since = cmp.Or(n.answered, time.Now()) // a node that hangs has failed long before the request times out
	}
	n.status.Offline.Err = err
	return fmt.Errorf("%w: %w", ErrOffline, err)
}

// NoteWrite records whether the node's repository is full or read-only, given the
// result of a write. It returns false if the write has failed for another reason, which
// the caller must handle.
func (n *Node) NoteWrite(err error) bool {
	if err != nil && !errors.Is(err, pinset.ErrDiskFull) && !errors.Is(err, pinset.ErrReadOnly) {
		return false
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if err == nil && n.status.Storage.Present() {
		wait.Signal(n.writable)
	}
	n.status.Storage.Set(err)
	return true
}

// NoteFailedCheck records that a pin could not be checked, until the next NoteOnline.
func (n *Node) NoteFailedCheck(err error) { n.set(&n.status.Check, err) }

// BeginOutage makes the copies stop counting. It returns false if the node has answered after the given time.
func (n *Node) BeginOutage(since time.Time) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	offline := n.status.Offline
	if !offline.Present() || !offline.Since.Equal(since) {
		return false
	}

	n.cfg.Log.Error(outageMessage, "err", offline.Err)
	n.status.Outage = Problem{since, fmt.Errorf("the IPFS node does not work: %w", offline.Err)}
	return true
}

// StoreOutage stores for the next start whether there is an outage.
func (n *Node) StoreOutage(ctx context.Context) (err error) {
	present := n.Status().Outage.Present()
	switch {
	case present == n.outageIsStored.Load():
	case present:
		err = n.cfg.Store.Put(ctx, outageKey, []byte{1})
	default:
		err = n.cfg.Store.Delete(ctx, outageKey)
	}

	if err == nil {
		n.outageIsStored.Store(present)
	}
	return err
}

// Probe finds out whether the node has gone offline or is back. It reports whether the node was
// online, and still is.
func (n *Node) Probe(ctx context.Context) (stillOnline bool) {
	wasOffline := n.IsOffline()
	err := n.Ping(ctx)
	if err == nil {
		n.noteAnswer()
	}
	if err == nil && wasOffline {
		err = n.CheckIdentity(ctx)
	}

	switch {
	case ctx.Err() != nil:
	case err != nil && wasOffline:
		n.set(&n.status.Offline, err) // record the latest error, because the reason can have changed
	case err != nil:
		_ = n.Failed(err) // marks the node as offline, if it did not answer
	case wasOffline:
		n.NoteOnline()
	default:
		return true
	}
	return false
}

// Ping returns an error if the node does not answer. It records nothing.
func (n *Node) Ping(ctx context.Context) error {
	call, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	_, err := n.PinOf(call, probeCID)
	if pinset.KindOf(err) == pinset.KindNotFound {
		return nil
	}
	if why := errors.Unwrap(err); pinset.KindOf(why) == pinset.KindUnavailable {
		return why // err also names probeCID, which would confuse users
	}
	return err
}

// probeCID is the empty raw block. Looking up its pin shows whether the node answers.
var probeCID = cid.NewCidV1(cid.Raw, []byte{0x00, 0x00})
