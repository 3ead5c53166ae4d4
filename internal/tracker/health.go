package tracker

import (
	"cmp"
	"errors"

	"github.com/dustin/go-humanize/english"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/system/inode"
	"github.com/pinfold/pinfold/internal/tracker/internal/node"
	"github.com/pinfold/pinfold/pinset"
)

func (t *Tracker) nodeStatus(s Stats) node.Status {
	p := t.node.Status()
	if s.Items[pinset.StatusPinError]+s.Items[pinset.StatusUnpinError] == 0 {
		p.Storage.Set(nil) // no job has failed, so the node can write again
	}
	return p
}

// CannotWrite returns why the disks take nothing new, or pinset.NoReason. The lent space is no such reason.
func (t *Tracker) CannotWrite() pinset.Reason {
	storage := t.nodeStatus(t.Stats()).Storage
	_, _, belowReserve := t.account.BelowReserve()
	switch {
	case errors.Is(storage.Err, pinset.ErrReadOnly):
		return pinset.ReasonReadOnly
	case belowReserve && t.account.Now().Inodes.Lack(1):
		return pinset.ReasonInodes
	case belowReserve, storage.Present():
		return pinset.ReasonDiskFull
	case t.account.Problems().Ledger.Present():
		return pinset.ReasonReadOnly
	}
	return pinset.NoReason
}

// Health returns all current problems.
func (t *Tracker) Health() (out []health.Finding) {
	s := t.Stats()
	use := s.Traffic
	free, reserve, belowReserve := t.account.BelowReserve()
	p := t.nodeStatus(s)

	add := func(found bool, f health.Finding) {
		if found {
			out = append(out, f)
		}
	}

	addProblem := func(p node.Problem, f health.Finding) {
		if p.Present() {
			out = append(out, f.From(p.Since).Because(p.Err.Error()).WithCure(pinset.TodoOf(p.Err)))
		}
	}

	copies := ""
	if p.Outage.Present() {
		copies = ", and the copies on this computer do not count"
	}

	addProblem(p.Offline, kindIPFSOffline.Found(health.Args{"copies": copies}))
	if errors.Is(p.Identity.Err, pinset.ErrDiskAway) {
		addProblem(p.Identity, kindDiskAway.Found(nil))
	} else if !p.Offline.Present() {
		addProblem(p.Identity, kindWrongIPFSNode.Found(nil))
		f := kindIPFSDiskFull.Found(nil)
		if errors.Is(p.Storage.Err, pinset.ErrReadOnly) {
			f = kindIPFSReadOnly.Found(nil)
		}
		addProblem(p.Storage, f)
		addProblem(t.account.Problems().Disk, kindDiskUnknown.Found(nil))
	}

	space := pinset.FormatSize(free) + " are free"
	if reserve > 0 {
		space += ", but " + pinset.FormatSize(reserve) + " must stay free"
	}

	var todo pinset.Todo
	if inodes := t.account.Now().Inodes; inodes.Lack(1) {
		space = pinset.FormatSize(free) + " are free, but " + inodes.Shortage()
		todo = pinset.Advise(inode.Advice)
	}

	add(belowReserve && !p.Storage.Present(), kindDiskReserve.Found(nil).Because(space).WithCure(todo))
	wait, isWaiting := t.reclaimer.LongestWait()
	add(isWaiting, kindAddWaits.Found(nil).From(wait.Since).Because(wait.Reason))
	addProblem(t.account.Problems().Ledger, kindLedger.Found(nil))
	addProblem(t.planner.Problem(), kindPinsetUnreadable.Found(nil))
	addProblem(p.Check, kindItem.Found(nil))
	lost := s.Items[pinset.StatusUnexpected]
	refused := s.Items[pinset.StatusRefused]
	add(lost > 0, kindUnexpectedlyUnpinned.Found(health.Args{"number": lost}))
	unmirrored := t.scheduler.RefusedAsMirror()
	add(unmirrored > 0, kindMirrorFull.Found(health.Args{"items": english.Plural(unmirrored, "item", "")}).Counting(unmirrored))
	if refused > 0 && t.scheduler.RefusesOnlyExcess() {
		add(unmirrored == 0, kindExtraRefused.Found(health.Args{"number": refused}))
		refused = 0
	}

	add(refused > 0, kindRefused.Found(health.Args{"number": refused}))
	if t.reclaimer.HasOverflow() {
		out = append(out, kindOverflow.Found(health.Args{"size": pinset.FormatSize(t.account.Totals().Inherited)}))
	} else if s.Used > s.Lent+s.Lent/100 {
		out = append(out, t.quotaExceeded(s))
	}
	hasOldTrash := s.Trash.Bytes > t.account.Totals().Fresh.Bytes
	add(hasOldTrash && (s.Used > s.Lent || t.reclaimer.WouldFitWithout(s.Trash.Bytes+t.account.Collectable())), kindTrash.Found(health.Args{"size": pinset.FormatAtMost(s.Trash.Bytes)}))
	cut := ""
	if s.RequestedCut > 0 {
		cut = ", including copies of data that will then have only one"
	}

	named := ""
	if t.cfg.NameRequest != nil {
		named = t.cfg.NameRequest(s.Requested.Copies)
	}
	add(s.Requested.Copies > 0, kindTrashRequest.Found(health.Args{
		"size": cmp.Or(named, pinset.FormatAtMost(s.Requested.Bytes)),
		"cut":  cut,
		"time": pinset.FormatDuration(t.cfg.Keep),
	}))
	add(s.Garbage > 0 && t.cfg.CollectGarbage == nil && (s.Used > s.Lent || refused > 0 && t.account.Totals().WantRoom > 0), kindGarbage.Found(health.Args{"size": pinset.FormatSize(s.Garbage)}))
	f := kindTrafficUsedUp.Found(nil).Because(use.String())
	if !use.Until.IsZero() {
		f.Title += " until " + use.Until.Local().Format("2006-01-02 15:04")
	}

	add(use.TodayLimit > 0 && use.Today >= use.TodayLimit || use.MonthLimit > 0 && use.Month >= use.MonthLimit, f)
	lacksSpace := refused > 0 || s.Used > s.Lent
	return append(out, t.holders.Health(lacksSpace)...)
}

// quotaExceeded describes a peer that uses more space than it lends.
func (t *Tracker) quotaExceeded(s Stats) health.Finding {
	lendMore := pinset.DoConfigSetGive.With("SIZE")
	f := kindQuotaExceeded.Found(health.Args{"used": pinset.FormatSize(s.Used), "lent": pinset.FormatSize(s.Lent)})

	// The empty item stands for a pin with the cluster's default number of copies.
	if others := t.holders.View().Without(t.cfg.Self); others.Allocate(allocation.Item{}).Short > 0 {
		f.Detail = "the cluster has too few other members to take over these copies"
		f.Todo = pinset.Advise("keep fewer items, or lend more disk space: %s", lendMore)
	}
	return f
}

// NodeIsOffline reports whether the tracker's requests to the IPFS node fail.
func (t *Tracker) NodeIsOffline() bool { return t.node.IsOffline() }
