package overview

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// Health reports items with too few copies or with conflicts, according to the last snapshot. It does not wait.
func (sv *Surveyor) Health() []health.Finding { return sv.check(sv.snapshot.Load(), false) }

// LatestHealth is like Health, but first updates the snapshot. It is for people who ask, so it has
// a warning whenever the overview is SafetyShort or SafetyLost. Health leaves out what is no news.
func (sv *Surveyor) LatestHealth(ctx context.Context) []health.Finding {
	s := sv.snapshot.Load()
	if s != nil { // do not wait for the first snapshot, which runs in the background
		limited, cancel := context.WithTimeout(ctx, maxWait)
		defer cancel()
		if latest, err := sv.await(limited); err == nil {
			s = latest
		}
	}
	return sv.check(s, true)
}

func (sv *Surveyor) check(s *snapshot, asked bool) []health.Finding {
	return slices.Concat(sv.checkCopies(s, asked), checkNotFound(s), checkPartial(s), sv.checkOnline(s), sv.checkUnfinished(s), checkConflicts(s), checkHouseholds(s))
}

// checkNotFound counts the items that no member has ever had. Nothing was lost, so this is no warning.
func checkNotFound(s *snapshot) []health.Finding {
	if s == nil || s.notFound == 0 {
		return nil
	}

	return []health.Finding{{
		Code: "not-found", Severity: health.Info, Title: NotFound.Of(s.notFound),
		Detail: "no member has ever had the data; the members keep searching",
		Todo:   pinset.Advise("to see which: %s", NotFound.show()),
	}}
}

// checkOnline reports items that only members who are offline have. It goes on when their copies
// stop counting, because the problem would otherwise be announced as solved.
func (sv *Surveyor) checkOnline(s *snapshot) []health.Finding {
	if s == nil || s.onlyOffline.Items == 0 || sv.members.IsEvicted() {
		return nil
	}

	return []health.Finding{{
		Code: "no-copy-online", Severity: health.Warning, Title: NoCopyOnline.of(s.onlyOffline),
		Todo: pinset.Advise("ask the owners of the members that are offline to switch them on. To see who that is: %s", pinset.DoPeers),
	}}
}

// isOnlyOffline reports whether only members who are offline have an item.
func isOnlyOffline(it Item) bool {
	return it.State == ItemLost && slices.ContainsFunc(it.Missing, func(m MissingCopy) bool { return m.Cause == CauseOffline })
}

// checkUnfinished reports the add that has not grown for the longest time.
func (sv *Surveyor) checkUnfinished(s *snapshot) []health.Finding {
	if s == nil {
		return nil
	}
	oldest := s.longestUnfinished
	if oldest.entry == nil || sv.members.Now().Sub(oldest.details.since) < longShort {
		return nil
	}

	it := oldest.item(oldest.cid)
	return []health.Finding{{
		Code: "unfinished-add", Severity: health.Warning, Since: oldest.details.since,
		Title: fmt.Sprintf("adding %q has stopped after %s", cmp.Or(it.Pin.Name, oldest.cid.String()), pinset.FormatSize(it.Size)),
		Todo:  pinset.Advise("to continue, add it again on the same member. To give up: %s", pinset.DoPinRm.With(oldest.cid)),
	}}
}

// longShort is how long an item may have too few copies before this is a warning.
const longShort = time.Hour

func (sv *Surveyor) checkCopies(d *snapshot, asked bool) []health.Finding {
	if d == nil || d.short == d.notFound || !sv.members.IsMember(sv.self) || sv.members.IsEvicted() {
		return nil
	}
	if sv.isVolunteer() {
		return sv.checkWithoutCopy(d)
	}
	if len(sv.state.Authority().Members()) == 1 {
		severity := health.Info
		if asked {
			severity = health.Warning
		}
		return append(sv.checkWithoutCopy(d), health.Finding{
			Code: "only-member", Severity: severity,
			Title: "you are the only member, so your items have a single copy",
			Todo:  pinset.Advise("invite a friend: %s", pinset.DoInvite),
		})
	}

	age := sv.members.Now().Sub(d.longestShort.details.since)
	isNew := age < 30*time.Second // a new pin has too few copies until the members have fetched it
	if isNew && !asked {
		return nil
	}

	d = sv.withFetches(sv.tasks.Context(), d, time.Minute)
	oldest, severity := d.longestShort, health.Info
	if oldest.entry == nil { // the copies have just arrived
		return nil
	}
	if d.sum.Counts[ItemShort]+d.sum.Lost() > 0 || age >= longShort {
		severity = health.Warning
	}

	if isNew && severity == health.Info {
		return nil
	}

	it := oldest.item(oldest.cid)
	title, reason := d.describeUnsafe(), reasonFor(it)
	if it.Split != nil {
		reason = fmt.Sprintf("parts of %q lack copies: %s", cmp.Or(it.Pin.Name, it.Pin.CID.String()), reason)
	}
	if d.short-d.notFound > 1 && reason != "" { // the reason explains only the item that has lacked copies longest
		reason = "for example, " + reason
	}

	return []health.Finding{{
		Code: "copies-missing", Severity: severity, Since: oldest.details.since,
		Title:  title,
		Detail: reason,
		Todo:   pinset.Advise("to see which and why: %s", pinset.DoStatusFilterShort),
	}}
}

// describeUnsafe counts the CIDs with too few copies by their words, the worst first.
func (s *snapshot) describeUnsafe() string {
	var clauses []string
	for _, w := range slices.Backward(Words()) {
		switch a := s.unsafe[w]; {
		case a.Items == 0:
		case w == NoCopyOnline: // checkOnline also counts those that have their minimum
			clauses = append(clauses, w.of(a)+" to make more from")
		default:
			clauses = append(clauses, w.of(a))
		}
	}
	return strings.Join(clauses, ", ")
}

// checkWithoutCopy reports the pins that the only member does not have, and cannot get.
func (sv *Surveyor) checkWithoutCopy(d *snapshot) []health.Finding {
	o := &sv.withFetches(sv.tasks.Context(), d, time.Minute).sum.Overview
	if o.Lost() == 0 {
		return nil
	}

	title := o.verdictOn(VerdictLost, NoCopyOnline, Lost).Title
	return []health.Finding{{Code: "copies-missing", Severity: health.Warning, Title: title, Todo: pinset.Advise("to see which and why: %s", pinset.DoStatusFilterShort)}}
}

func reasonFor(it Item) string {
	if len(it.Missing) == 0 {
		return ""
	}
	m := it.Missing[0]
	if it.State == ItemFailed { // that is no single member's fault
		m.Name = ""
	}
	if m.Reason == pinset.ReasonNodeError && m.Error != "" {
		return m.Reason.Text(m.Name) + ": " + m.Error
	}
	return m.Reason.Text(m.Name)
}

// isVolunteer reports whether the cluster is only a volunteer, who is meant to have a single copy.
func (sv *Surveyor) isVolunteer() bool {
	a := sv.state.Authority()
	return sv.helpsArchive != nil && sv.helpsArchive() && len(a.Members()) == 1 && a.Policy().Max == 1
}
