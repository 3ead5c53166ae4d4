package tracker

import (
	"errors"
	"fmt"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/health"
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
			f.Since, f.Detail = p.Since, p.Err.Error()
			if hint := pinset.TodoOf(p.Err); hint.Advice != "" {
				f.Todo = hint
			}
			out = append(out, f)
		}
	}

	offline := "the IPFS node does not work; nothing new is stored"
	if p.Outage.Present() {
		offline += ", and the copies on this peer do not count"
	}

	addProblem(p.Offline, health.Finding{Code: "ipfs-offline", Severity: health.Error,
		Title: offline, Todo: pinset.Advise("start the IPFS node; pinfold continues by itself")})
	if errors.Is(p.Identity.Err, pinset.ErrDiskAway) {
		addProblem(p.Identity, health.Finding{Code: "disk-away", Severity: health.Error,
			Title: "the disk of the IPFS node is not mounted or has failed; the copies on this peer do not count"})
	} else if !p.Offline.Present() {
		addProblem(p.Identity, health.Finding{Code: "wrong-ipfs-node", Severity: health.Error,
			Title: "this IPFS node does not have your pins, perhaps because its disk is not mounted; nothing is fetched"})
		f := health.Finding{Code: "ipfs-disk-full", Severity: health.Error, Title: "the disk of the IPFS node is full; nothing new is stored"}
		if errors.Is(p.Storage.Err, pinset.ErrReadOnly) {
			f.Code, f.Title = "ipfs-read-only", "the IPFS node cannot write to its repository; nothing new is stored"
		}
		addProblem(p.Storage, f)
		addProblem(t.account.Problems().Disk, health.Finding{Code: "disk-unknown", Severity: health.Unknown, Title: "the IPFS node does not report its free disk space"})
	}

	space := pinset.FormatSize(free) + " are free"
	if reserve > 0 {
		space += ", but " + pinset.FormatSize(reserve) + " must stay free"
	}

	todo := pinset.Advise("free some disk space; pinfold continues by itself")
	if inodes := t.account.Now().Inodes; inodes.Lack(1) {
		space, todo = pinset.FormatSize(free)+" are free, but "+inodes.Shortage(), pinset.Advise(pinset.InodesAdvice)
	}

	add(belowReserve && !p.Storage.Present(), health.Finding{Code: "disk-reserve", Severity: health.Error,
		Title:  "the disk of the IPFS node is nearly full; nothing new is fetched",
		Detail: space,
		Todo:   todo})
	wait, isWaiting := t.reclaimer.LongestWait()
	add(isWaiting, health.Finding{Code: "add-waits", Severity: health.Info, Title: "an add waits for space", Detail: wait.Reason, Since: wait.Since})
	addProblem(t.account.Problems().Ledger, health.Finding{Code: "ledger", Severity: health.Error, Title: "pinfold cannot write its list of items; nothing new is stored",
		Todo: pinset.Advise("check that the disk with pinfold's directory has free space and is writable: df, mount, dmesg; if the problem stays, restart pinfold")})
	addProblem(t.planner.Problem(), health.Finding{Code: "pinset-unreadable", Severity: health.Error, Title: "the pinset cannot be read"})
	addProblem(p.Check, health.Finding{Code: "item", Severity: health.Unknown, Title: "an item could not be checked; pinfold tries again"})
	lost, refused := s.Items[pinset.StatusUnexpected], s.Items[pinset.StatusRefused]
	add(lost > 0, health.Finding{Code: "unexpectedly-unpinned", Severity: health.Note,
		Title: fmt.Sprintf("another program has removed pins from the IPFS node (%d); pinfold fetches them again", lost),
		Todo:  pinset.Advise("list them: %s", pinset.DoStatus.With("--filter", "unexpectedly_unpinned"))})
	if refused > 0 && t.scheduler.RefusesOnlyExcess() {
		add(true, health.Finding{Code: "extra-refused", Severity: health.Info,
			Title: fmt.Sprintf("this peer has no space for %d extra copies; other members make the minimum", refused)})
		refused = 0
	}

	add(refused > 0, health.Finding{Code: "refused", Severity: health.Note, // if items lack copies because of it, they raise the alarm
		Title: fmt.Sprintf("this peer cannot hold %d of its items now", refused), Todo: pinset.Advise("see the reasons: %s", pinset.DoStatus.With("--filter", "refused"))})
	if s.Used > s.Lent+s.Lent/100 {
		out = append(out, t.quotaExceeded(s))
	}
	hasOldTrash := s.Trash.Bytes > t.account.Totals().Fresh.Bytes
	add(hasOldTrash && (s.Used > s.Lent || t.reclaimer.WouldFitWithout(s.Trash.Bytes+t.account.Collectable())), health.Finding{Code: "trash", Severity: health.Note, // like "refused"
		Title: fmt.Sprintf("this peer cannot store some items, because %s are in the trash", pinset.FormatSize(s.Trash.Bytes)),
		Todo:  pinset.Advise("see what is in it: %s\nAn admin can delete that data for good: %s", pinset.DoTrash, pinset.DoTrashEmpty)})
	request := fmt.Sprintf("an admin asks you to delete %s in the trash for good", pinset.FormatSize(s.Requested.Bytes))
	if s.RequestedCut > 0 {
		request += ", including copies of data that will then have only one"
	}

	add(s.Requested.Copies > 0, health.Finding{Code: pinset.TrashRequestCode, Severity: health.Warning,
		Title:  request,
		Detail: fmt.Sprintf("if you do nothing, your peer keeps this data until it has run for %s since the removal (tracker.keep)", pinset.FormatDuration(t.cfg.Keep)),
		Todo:   pinset.Advise("see what is in it: %s\nTo delete it: %s", pinset.DoTrash, pinset.DoTrashAccept)})
	add(s.Garbage > 0 && t.cfg.CollectGarbage == nil && (s.Used > s.Lent || refused > 0), health.Finding{Code: "garbage", Severity: health.Warning,
		Title: fmt.Sprintf("%s of removed items are still on the disk of the IPFS node, and pinfold needs the space", pinset.FormatSize(s.Garbage)),
		Todo: pinset.Advise("run %q, which also deletes everything that you have not pinned yourself. To let pinfold do this when it needs space, type: %s",
			pinset.DoOtherProgram.With("ipfs", "repo", "gc"), pinset.DoConfigSet.With("ipfs.gc", "true"))})
	f := health.Finding{Code: "traffic-used-up", Severity: health.Info, Title: "the traffic limit is reached; nothing new is fetched",
		Detail: use.String(), Todo: pinset.Advise("wait, or allow more: %s", pinset.DoConfigSetTrafficDay.With("50GB", "traffic.month", "800GB"))}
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
	f := health.Finding{Code: "quota-exceeded", Severity: health.Warning,
		Title:  fmt.Sprintf("pinfold uses %s, but you lend only %s", pinset.FormatSize(s.Used), pinset.FormatSize(s.Lent)),
		Detail: "an item that names this member stays here until it names another one, or until this member drains",
		Todo:   pinset.Advise("wait until other members have copies, or lend more disk space: %s", lendMore)}

	if others := t.holders.View().Without(t.cfg.Self); others.Allocate(allocation.Item{}).Short > 0 {
		f.Detail = "the cluster has too few other members to take over these copies"
		f.Todo = pinset.Advise("keep fewer items, or lend more disk space: %s", lendMore)
	}
	return f
}
