package attempt

import (
	"errors"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/tracker/internal/account"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/tracker/internal/quota"
	"github.com/pinfold/pinfold/internal/tracker/internal/scheduler"
	"github.com/pinfold/pinfold/pinset"
)

// Ending says why an attempt has ended.
type Ending uint8

// The endings up to BlockLost are failures.
const (
	Failed      Ending = iota // the node has returned an error
	Stalled                   // a whole search has found no provider
	NotSearched               // no data has arrived, and no slot was free for a search
	Paused                    // the next attempt goes on once the blocks that have arrived are pinned
	OverQuota                 // the data does not fit into the lent space
	DiskLow                   // the disk has reached its reserve
	OverTraffic               // a traffic limit is reached, or the hours for large downloads are over
	Refused                   // the cluster that serves as the node has refused the pin, or Kubo has only references
	BlockLost                 // a repair has not got a lost block

	Fetched     // the node has confirmed the pin
	NotBegun    // there was no space or no traffic to reserve
	Interrupted // the peer stops, the node is offline, or the ledger cannot be written
	Abandoned   // the CID is no longer assigned to this peer
	NearQuota   // the next attempt must check the disk quota before each block
)

// IsFailure reports whether the attempt counts as a failed fetch.
func (e Ending) IsFailure() bool { return e <= BlockLost }

// Result is what an attempt has achieved.
type Result struct {
	End          Ending
	Entry        ledger.Entry    // with the bytes that stay on the node, and after a failure with its reason and the next try
	Progress     pinset.Progress // as the node has last reported it
	NeedsRemnant bool            // the blocks that have arrived may exist nowhere else
	Err          error           // set if End is Interrupted
}

// stop is an ending with its reason. It is also the cause with which an attempt cancels its transfer.
type stop struct {
	end     Ending
	err     error
	traffic quota.Decision // set for OverTraffic
}

func (s stop) Error() string { return s.err.Error() }

var (
	errStalled     = stop{end: Stalled, err: errors.New("no provider found")}
	errNotSearched = stop{end: NotSearched, err: errors.New("waits for its turn to search for a provider")}
	errPaused      = stop{end: Paused, err: errors.New("the fetch goes on after pinning what has arrived")}
	errOverQuota   = stop{end: OverQuota, err: account.ErrOverQuota}
	errNearQuota   = stop{end: NearQuota, err: errors.New("the disk space lent to pinfold is nearly used up")}
	errDiskLow     = stop{end: DiskLow, err: account.ErrDiskReserve}
	errAbandoned   = stop{end: Abandoned, err: errors.New("no longer assigned to this computer")}
)

func overTraffic(d quota.Decision) stop {
	return stop{end: OverTraffic, err: errors.New(d.Reason), traffic: d}
}

// failure describes an attempt that has ended without a pin.
type failure struct {
	stop
	received uint64      // number of bytes that it has left on the node
	size     uint64      // size of the DAG in bytes, as found during the fetch, 0 if unknown
	space    quota.Space // set for OverQuota and DiskLow
	denied   uint64      // for OverQuota, the number of bytes that the node has asked for in vain
	neverHad bool        // see Assignment.NeverHad
	kept     uint64      // size in bytes of the DAG's remnant, or 0

	noNetwork bool // see scheduler.Lease.LackedNetwork
}

// record returns the ledger entry after the attempt.
func (f failure) record(now time.Time, k cid.Cid, e ledger.Entry) ledger.Entry {
	receivedMore := f.received > e.Partial+(e.Partial+f.kept)/100 // a few more bytes are not enough to reset the backoff
	if receivedMore && (f.end == Stalled || f.end == Paused) {
		e.Attempts = 0
	}

	e.Partial = max(e.Partial, f.received)
	if f.end == NearQuota { // MaxPartial stays for the next attempt, which begins at once
		e.Expected = max(e.Expected, f.size)
		return e
	}
	e.MaxPartial = 0

	if f.end == Stalled || f.end == BlockLost {
		e.NoNetwork = f.end == Stalled && f.noNetwork
	}

	switch f.end {
	case Interrupted, Abandoned:
		return e
	case OverTraffic:
		return scheduler.WaitForTraffic(now, k, e, f.traffic)
	case Refused:
		if errors.Is(f.err, pinset.ErrReference) {
			return scheduler.Refuse(now, k, e, pinset.ReasonFilestore, "from ipfs add --nocopy")
		}
		return scheduler.Refuse(now, k, e, pinset.ReasonLowerCluster, scheduler.Details(f.err))
	case OverQuota, DiskLow:
		e.Expected = max(e.Expected, f.received, f.size)
		if e.Need() == 0 { // trash is reclaimed only for a fetch of known size; a measured size replaces this guess
			e.NoteClaim(f.denied)
		}
		if f.end == DiskLow {
			return scheduler.Refuse(now, k, e, f.space.WhyDiskIsLow(), f.aboutSpace())
		}
		tooLarge(&e, f.space)
		return scheduler.Refuse(now, k, e, pinset.ReasonLentSpace, f.aboutSpace())
	case Paused:
		return scheduler.Resume(now, e, f.err)
	case NotSearched:
		return scheduler.WaitForSearchSlot(now, e, f.err)
	case Stalled:
		if k.Type() == cid.Raw && e.Expected > pinset.MaxSentBlock {
			f.err = pinset.ErrBigBlock
		}
		return scheduler.WaitForProvider(now, k, e, f.neverHad, f.err)
	case BlockLost:
		return scheduler.BackOff(now, k, e, pinset.StatusWaiting, f.err)
	}
	return scheduler.BackOff(now, k, e, pinset.StatusPinError, f.err)
}

// aboutSpace tells users why the data has found no room.
func (f failure) aboutSpace() string {
	stopped := "stopped after " + pinset.FormatSize(f.received)
	switch {
	case f.end == DiskLow:
		return stopped + ": " + account.ErrDiskReserve.Error()
	case f.size > 0 && f.received > f.size:
		return stopped + ", although the data declares only " + pinset.FormatSize(f.size) + ": " + f.space.Reason(0)
	case f.size > 0:
		return f.space.Reason(f.size)
	}
	return stopped + ": " + account.ErrOverQuota.Error() + ": " + f.space.Reason(0)
}

// tooLarge records that the new blocks of a version need more than the given space. The next
// attempt then waits until there is more.
func tooLarge(e *ledger.Entry, s quota.Space) {
	if e.Growth > 0 {
		e.Growth = max(e.Growth, s.Left()+1)
	}
}
