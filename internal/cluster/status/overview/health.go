package overview

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// Health returns all findings according to the last snapshot. Unlike Overview, it waits for nothing.
func (sv *Surveyor) Health() []health.Finding {
	s := sv.last()
	count := countResult{isRunning: sv.isJoining() || sv.snapshot.Load() == nil || sv.age() > judge.MaxLate}
	return sv.finishOverview(sv.tally(s), count, append(sv.checkItems(s), sv.checks()...)).Findings
}

// Codes of the findings that only repeat the counts.
const (
	codeLost          = "lost"
	codeNoCopyOnline  = "no-copy-online"
	codeCopiesMissing = "copies-missing"
	codeNotFound      = "not-found"
	codePartial       = "partial"
	codeOneCopy       = "one-copy"
)

// Repeats reports whether the title, the counts or the obstacles already say what a finding says.
func (o *Overview) Repeats(f health.Finding) bool {
	switch f.Code {
	case codeLost, codeNoCopyOnline, codeCopiesMissing, judge.CodeOnlyMember:
		return !o.Reading && !o.CutOff
	case codeNotFound, codePartial:
		return true
	case codeNotCounted:
		return o.Reading
	case codeCutOff:
		return true
	}
	return false
}

// checkItems puts the counts into findings, for `pinfold health` and for notifications.
func (sv *Surveyor) checkItems(s *snapshot) []health.Finding {
	found := slices.Concat(sv.checkNotes(s), sv.checkUnfinished(s), checkConflicts(s), s.oneHousehold)
	if !sv.members.IsMember(sv.self) || sv.members.IsEvicted() { // it no longer gets reports
		return found
	}
	return slices.Concat(checkLost(s), checkOnline(s), sv.checkCopies(s), found)
}

func checkLost(s *snapshot) []health.Finding {
	lost := s.unsafe[pinset.StateLost]
	if lost.Items == 0 {
		return nil
	}

	return []health.Finding{{
		Code: codeLost, Severity: health.Error, Title: describe(pinset.StateLost, lost),
		Detail: "a member has had the data, and now nobody finds it; the members keep searching",
		Todo:   pinset.Advise("to see which: %s\nIf you have the files, add them again. To give one up: %s", show(pinset.StateLost), pinset.DoPinRm.With("NAME")),
	}}
}

// checkOnline reports items that only members who are away have. It goes on when their copies
// stop counting, because the problem would otherwise be announced as solved.
func checkOnline(s *snapshot) []health.Finding {
	first := s.firstOffline
	if first.entry == nil {
		return nil
	}

	f := health.Finding{
		Code: codeNoCopyOnline, Severity: health.Error, Title: describe(pinset.StateNoCopyOnline, s.unsafe[pinset.StateNoCopyOnline]),
		Since: first.began, QuietUntil: first.began.Add(judge.MaxOffline),
		Todo: pinset.Advise("ask the owners of the members that are offline to switch them on. To see who that is: %s", pinset.DoPeers),
	}
	if it := first.item(first.cid); it.Missing[0].Cause != judge.CauseOffline {
		f.Detail, f.Todo = reasonFor(it), pinset.Advise("to see which and why: %s", show(pinset.StateNoCopyOnline))
	}
	return []health.Finding{f}
}

// newPinTime is how long a new pin may lack copies before anybody is told.
const newPinTime = 30 * time.Second

// checkCopies reports the items that have too few copies. That is an alarm if the members do not make
// them by themselves.
func (sv *Surveyor) checkCopies(s *snapshot) (out []health.Finding) {
	unsafe := maps.Clone(s.unsafe)
	delete(unsafe, pinset.StateLost)
	delete(unsafe, pinset.StateNoCopyOnline)
	if len(sv.state.Authority().Members()) == 1 && unsafe[pinset.StateShortOfCopies].Items > 0 {
		out = append(out, sv.onlyMember())
		delete(unsafe, pinset.StateShortOfCopies)
	}

	example, severity := s.longestShort, health.Info
	if unsafe[pinset.StateShortOfCopies].Items+unsafe[pinset.StateRefused].Items+s.stalls.count.Items > 0 {
		example, severity = s.longestAlarm, health.Warning
	}
	if len(unsafe) == 0 || severity == health.Info && sv.members.Now().Sub(example.began) < newPinTime {
		return out
	}

	it := example.item(example.cid)
	reason := reasonFor(it)
	if it.Split != nil {
		reason = fmt.Sprintf("parts of %q lack copies: %s", cmp.Or(it.Pin.Name, it.Pin.CID.String()), reason)
	}
	if s.short > 1 && reason != "" { // the reason explains only the item that has lacked copies longest
		reason = "for example, " + reason
	}

	var clauses []string
	for _, state := range slices.Backward(slices.Sorted(maps.Keys(unsafe))) {
		clauses = append(clauses, describe(state, unsafe[state]))
	}
	return append(out, health.Finding{
		Code: codeCopiesMissing, Severity: severity, Since: example.began,
		Title:  strings.Join(clauses, ", "),
		Detail: reason,
		Todo:   pinset.Advise("to see which and why: %s", pinset.DoStatusFilterShort),
	})
}

func (sv *Surveyor) onlyMember() health.Finding {
	f := health.Finding{
		Code: judge.CodeOnlyMember, Severity: health.Warning,
		Title: "you are the only member, so your items have a single copy",
		Todo:  pinset.Advise("invite a friend: %s", pinset.DoInvite),
	}
	if len(sv.state.Authority().EverMembers()) == 1 { // that is no news to a founder
		f.QuietUntil = sv.members.Now().AddDate(1, 0, 0)
	}
	return f
}

// checkNotes reports what is worth knowing about the items, although nothing was lost.
func (sv *Surveyor) checkNotes(s *snapshot) (out []health.Finding) {
	note := func(code, title, detail string, todo pinset.Todo) {
		out = append(out, health.Finding{Code: code, Severity: health.Note, Title: title, Detail: detail, Todo: todo})
	}

	if n := s.sum.Counts[pinset.StateNotFound]; n > 0 {
		note(codeNotFound, Describe(pinset.StateNotFound, n), "no member has ever had the data; the members keep searching",
			pinset.Advise("to see which: %s", show(pinset.StateNotFound)))
	}
	if n := s.sum.Counts[pinset.StatePartlyFound]; n > 0 {
		note(codePartial, Describe(pinset.StatePartlyFound, n), "what exists has its copies; the rest is added when it turns up, or can be read",
			pinset.Advise("to see which: %s", show(pinset.StatePartlyFound)))
	}
	if d := s.dropped; d.Items > 0 {
		note("dropped", "sources no longer have "+countItems(d.Items), d.Text(sv.members.Now()),
			pinset.Advise("to see the dates: %s\nTo keep one for good: %s", pinset.DoPinLs, pinset.DoPinAdd.With("CID")))
	}
	if s.held > 0 {
		note("held", "sources have lost "+countItems(s.held), "the cluster keeps what they have lost, until somebody accepts that",
			pinset.Advise("to see the sources: %s\nFor one that is not listed, accept the loss by adding it with --once --force", pinset.DoFollowLs))
	}
	if s.rest.count.Copies == 1 && !sv.isVolunteer() { // the archive of a volunteer has the other copies
		note(codeOneCopy, "some items are set to one copy, so each depends on a single member", "",
			pinset.Advise("to keep more copies: %s", pinset.DoPinAdd.With("--replication", 2, "CID")))
	}
	return out
}

// longUnfinished is how long an add may stand still before this is a warning.
const longUnfinished = time.Hour

// checkUnfinished reports the add that has not grown for the longest time.
func (sv *Surveyor) checkUnfinished(s *snapshot) []health.Finding {
	oldest := s.longestUnfinished
	if oldest.entry == nil || sv.members.Now().Sub(oldest.began) < longUnfinished {
		return nil
	}

	it := oldest.item(oldest.cid)
	return []health.Finding{{
		Code: "unfinished-add", Severity: health.Warning, Since: oldest.began,
		Title: fmt.Sprintf("adding %q has stopped after %s", cmp.Or(it.Pin.Name, oldest.cid.String()), pinset.FormatSize(it.Size)),
		Todo:  pinset.Advise("to continue, add it again on the same member. To give up: %s", pinset.DoPinRm.With(oldest.cid)),
	}}
}

func reasonFor(it Item) string {
	if len(it.Missing) == 0 {
		return ""
	}
	m := it.Missing[0]
	if it.State == pinset.StateLost { // that is no single member's fault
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
