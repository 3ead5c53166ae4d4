package status

import (
	"cmp"
	"context"
	"maps"
	"sync"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/status/copies"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/system/logs"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

const statusReportInterval = 2 * time.Second // minimum time between two status reports that nobody has asked for

// Run publishes status reports, and completes those of the others, until ctx ends. It then stops
// all work in the background.
func (rp *Reporter) Run(ctx context.Context) error {
	defer rp.tasks.Stop()

	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { rp.keepExceptions(ctx) })

	// It takes long to make a status report if many pins are missing. Spend at most 5 % of
	// the time on this.
	loop := wait.Loop{Pause: statusReportInterval, PauseFactor: 20, Report: logs.Retrying(rp.log, "tell the other members which items this computer holds")}
	return loop.Run(ctx, func(ctx context.Context) (time.Duration, error) {
		err := rp.Publish(ctx)
		if ctx.Err() == nil {
			rp.mu.Lock()
			rp.statusReportErr = err
			rp.mu.Unlock()
		}
		return 0, err
	})
}

// Publish tells the other members which pins this peer holds, unless the last
// report says the same.
func (rp *Reporter) Publish(ctx context.Context) error {
	if !rp.members.IsMember(rp.self) {
		return nil
	}
	rp.publishing.Lock()
	defer rp.publishing.Unlock()

	r := rp.tracker.Report()
	if !r.Ready {
		return nil
	}

	last := rp.reports.Latest(rp.self)
	next := rp.newStatusReport(r, last)
	if last != nil && !rp.reports.IsBehind() && last.SameContent(&next) {
		return nil
	}
	if err := rp.state.Sync(ctx); err != nil { // the status report says that this peer has these changes, so write them to disk first
		return err
	}

	raw, err := rp.reports.Sign(ctx, next)
	if raw != nil {
		rp.network.ShareStatusReport(raw)
	}
	return err
}

func (rp *Reporter) newStatusReport(r pinset.HoldingReport, last *copies.StatusReport) copies.StatusReport {
	s := copies.StatusReport{At: rp.clock.Now(), View: r.View, Vector: r.Vector, Items: r.Items, Bytes: r.Bytes, Trash: r.Trash, Shared: r.Shared, Overhead: r.Overhead, Refused: r.RefusedItems, DiskAway: r.DiskAway}
	s.Missing = uint64(len(r.Missing))
	s.Except = exceptionsOf(r)
	s.ListsSurplus = true
	if rp.repairs != nil {
		if count, latest, at := rp.repairs(); count > 0 {
			s.Repairs = count
			s.Repaired = latest.Bytes()
			s.RepairedAt = at.Unix()
		}
	}
	if s.Missing == 0 {
		s.CompleteSince = s.At
		if last != nil && !last.CompleteSince.IsZero() && last.CompleteSince.Before(s.At) {
			s.CompleteSince = last.CompleteSince
		}
	}

	// The digest must describe the pinset after exactly the changes in s.Vector. If the
	// pinset has changed since, leave the digest out.
	sum := rp.state.Summary()
	if maps.Equal(r.Vector, rp.state.Vector()) && sum.Digest == rp.state.Summary().Digest {
		s.Digest = sum.Digest[:]
		s.Count = sum.Count
	}
	return s
}

// exceptionsOf returns the pins that a status report names, each with its reason.
func exceptionsOf(r pinset.HoldingReport) copies.Exceptions {
	kinds := make(map[cid.Cid]copies.Kind, len(r.NotFound)+len(r.Refused))
	for _, k := range r.NotFound {
		kinds[k] = copies.NotFound
	}
	for _, k := range r.Refused {
		kinds[k] = copies.Refused
	}

	entries := make([]uint64, 0, len(r.Missing))
	add := func(k cid.Cid, kind copies.Kind) {
		entries = append(entries, kind.Because(copies.ItemHash(k), r.Reasons[k]))
	}
	for _, k := range r.Missing {
		add(k, cmp.Or(kinds[k], copies.Waiting))
		delete(kinds, k)
	}

	// If a refused pin is not missing, this peer has what is assigned to it, and refuses only more.
	for k, kind := range kinds {
		if kind == copies.Refused {
			add(k, copies.RefusedTemporary)
		}
	}
	for _, k := range r.NoNetwork {
		add(k, copies.NoNetwork)
	}
	for _, k := range r.RefusedTemporary {
		add(k, copies.RefusedTemporary)
	}
	for _, k := range r.Temporary {
		add(k, copies.HeldTemporary)
	}
	for _, k := range r.Surplus {
		add(k, copies.Surplus)
	}
	return copies.NewExceptions(entries...)
}

// Health reports the members that cannot serve their copies or cannot write, and if this peer cannot
// publish its status reports.
func (rp *Reporter) Health() []health.Finding {
	return append(rp.brokenMembers(), rp.reportHealth()...)
}

func (rp *Reporter) brokenMembers() (out []health.Finding) {
	cannotWrite := rp.members.CannotWrite()
	for _, m := range rp.state.Authority().Members() {
		if m.Peer == rp.self {
			continue
		}

		if rp.members.DiskAway(m.Peer) {
			name := rp.members.NameOf(m.Peer)
			out = append(out, kindMemberDiskAway.Found(health.Args{"member": name}).On(m.Peer))
		} else if why := cannotWrite[m.Peer]; why != pinset.NoReason {
			name := rp.members.NameOf(m.Peer)
			out = append(out, kindMemberCannotWrite.Found(health.Args{"reason": why.Text(name)}).On(m.Peer).WithCure(why.Cure(name)))
		}
	}
	return out
}

func (rp *Reporter) reportHealth() []health.Finding {
	rp.mu.Lock()
	defer rp.mu.Unlock()
	if rp.statusReportErr == nil {
		return nil
	}
	return []health.Finding{kindReport.Found(nil).Because(rp.statusReportErr.Error())}
}
