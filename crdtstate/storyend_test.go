package crdtstate_test

import (
	"cmp"
	"maps"
	"slices"

	"github.com/pinfold/pinfold/identity"
)

// This file has the step converge. The first word of a failure is its kind.

// histories notes the causes of rival histories, which only people can end. It never looks at whether
// the computers agree, so that it excuses no other fault.
type histories struct {
	snapshots []seenSnapshot
	terms     []seenTerm

	isDisputed         bool // true after a claim, or if a steward has withdrawn a handover
	hasRestoredSteward bool
}

type seenSnapshot struct {
	line  identity.Succession // of the computer that has installed it first
	epoch uint64
	hash  string
}

// seenTerm has the epoch of a steward at the beginning of its term.
type seenTerm struct {
	line  identity.Succession
	epoch uint64
}

func (h *histories) noteCharter(author *computer, line identity.Succession) {
	if !slices.ContainsFunc(h.terms, func(seen seenTerm) bool { return slices.Equal(seen.line, line) }) {
		h.terms = append(h.terms, seenTerm{line, author.epoch})
	}
}

func (h *histories) noteSnapshot(c *computer) {
	hash := string(valueOf(c.state.SnapshotHash()))
	if !slices.ContainsFunc(h.snapshots, func(seen seenSnapshot) bool { return seen.hash == hash }) {
		h.snapshots = append(h.snapshots, seenSnapshot{c.state.Stewards(), c.epoch, hash})
	}
}

// rivalry returns why there are two histories, or "".
func (h *histories) rivalry() string {
	if !h.isDisputed && !h.hasRestoredSteward {
		return ""
	}

	for _, t := range h.terms {
		if slices.ContainsFunc(h.terms, func(u seenTerm) bool { return !t.line.BeginsWith(u.line) && !u.line.BeginsWith(t.line) }) {
			return "one term has two stewards"
		}
	}

	for i, seen := range h.snapshots {
		if slices.ContainsFunc(h.terms, func(t seenTerm) bool { return len(seen.line) < len(t.line) && seen.epoch > t.epoch }) {
			return "a new steward has missed a snapshot"
		}
		if h.hasRestoredSteward && slices.ContainsFunc(h.snapshots[:i], func(other seenSnapshot) bool { return other.epoch == seen.epoch }) {
			return "a restored steward has compacted one epoch twice"
		}
	}
	return ""
}

// converge heals all cuts, and lets everybody accept the latest claim. Without rival histories, the
// computers must then agree by themselves.
func (s *story) converge() {
	for _, c := range s.computers {
		c.side = ""
	}
	s.meet(s.running(nil))
	if len(s.inside()) == 0 {
		s.say("no member is left")
		return
	}

	for _, c := range s.inside() {
		s.do(c, "accept", s.latest().name)
	}
	s.meet(s.running(nil))

	if s.histories.rivalry() == "" {
		s.checkAgreement()
	}
	steward := s.livingSteward()
	if why := s.histories.rivalry(); why != "" {
		s.say("rival histories: %s", why)
		s.endRivalry(steward)
		steward = s.livingSteward() // a handover can have waited for that
	}

	s.checkCompaction(steward)
	s.checkAgreement()
	s.checkPromises(steward)
	s.say("one digest, nothing is lost, and compaction works")
}

// inside returns the running computers, without hosts that nobody has admitted.
func (s *story) inside() []*computer {
	return slices.DeleteFunc(s.running(nil), func(c *computer) bool { return c.isOutside })
}

// latest returns a computer that has the charter of the highest term.
func (s *story) latest() *computer {
	return slices.MaxFunc(s.inside(), func(x, y *computer) int {
		return cmp.Compare(x.state.Authority().Term(), y.state.Authority().Term())
	})
}

// livingSteward returns the steward. If that one is dead, a member claims the role.
func (s *story) livingSteward() *computer {
	c := s.latest()
	if steward := s.computer(s.nameOf(c.state.Authority().Steward())); steward.state != nil {
		return steward
	}

	s.succeed(c)
	s.meet(s.running(nil))
	return c
}

// endRivalry follows the advice: whoever differs from the steward joins again.
func (s *story) endRivalry(steward *computer) {
	if steward.state.SigningPaused() != nil { // it cannot catch up with a rival, and its user deletes the mark
		s.do(steward, "reopen")
		s.meet(s.running(nil))
	}

	for _, c := range s.inside() {
		if differ(c, steward) {
			s.joinAgain(c, steward)
			s.meet(s.running(nil))
		}
	}
}

func differ(x, y *computer) bool {
	sameHeads := slices.Equal(x.state.Summary().Heads, y.state.Summary().Heads)
	return !sameHeads || x.epoch != y.epoch || !slices.Equal(x.state.Stewards(), y.state.Stewards())
}

func (s *story) checkAgreement() {
	first := s.inside()[0]
	for _, c := range s.inside() {
		if differ(c, first) {
			s.t.Fatalf("apart: %s and %s differ", first.name, c.name)
		}
		if !c.state.Authority().IsMember(c.id) || c.state.SigningPaused() != nil {
			s.t.Fatalf("excluded: %s cannot write", c.name)
		}
		agree(s.t, first.state, c.state)
	}
}

// checkCompaction lets the steward remove the dead. One request must then give exactly one new epoch.
func (s *story) checkCompaction(steward *computer) {
	for _, c := range s.computers {
		if c.state != nil {
			continue
		}

		a := steward.state.Authority()
		if a.NextSteward() == c.id {
			s.do(steward, "role", c.name, "writer")
		}
		if a.IsVoter(c.id) || a.IsMember(c.id) {
			s.do(steward, "declare-absent", c.name)
		}
	}
	s.meet(s.running(nil))

	want := steward.epoch + 1
	s.do(steward, "compact")
	s.meet(s.running(nil))
	for _, c := range s.inside() {
		if c.epoch != want || valueOf(c.state.Info()).Next != nil {
			s.t.Fatalf("jammed: %s has %s, want epoch %d", c.name, s.compaction(c.state), want)
		}
		s.checkEqual(c.name, c.state, steward)
	}
	checkContent(s.t, steward.state)
}

// checkPromises checks the values. Whoever gives up a history keeps its pins, but not its removals, nor
// each value of a conflict.
func (s *story) checkPromises(c *computer) {
	isExact := s.histories.rivalry() == ""
	for _, item := range s.items {
		got := liveNames(s.t, c.state, s.pinOf(item).Key())
		for _, name := range slices.Sorted(maps.Keys(s.promised[item])) {
			if len(got) == 0 || isExact && !slices.Contains(got, name) {
				s.t.Fatalf("lost: %s(%s)", item, name)
			}
		}

		for _, name := range got {
			if by, ok := s.removed[item+" "+name]; ok && isExact {
				s.t.Fatalf("back: %s(%s), which %s has removed", item, name, by)
			}
		}
	}
}
