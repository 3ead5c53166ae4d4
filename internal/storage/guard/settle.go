package guard

import (
	"slices"

	"github.com/pinfold/pinfold/pinset"
)

// Reply is what the user says in one run. Zero is a run that nobody watches.
type Reply struct {
	IsPlain bool     // whether she has given --private=false
	Mounts  []string // the values of --mount, as paths below the root

	CanAsk bool  // whether a later run may ask her, too
	Answer *bool // to the question, once it was asked
}

// Ruling says what becomes of a finding.
type Ruling uint8

// The rulings.
const (
	Taken    Ruling = iota
	Declined        // it stays out, as she has chosen
	KeptBack        // it stays out, and she must hear of that
	Asked           // the run must not go on without an answer
)

// Rule decides about a finding. It changes nothing.
func (r *Rules) Rule(f Finding, reply Reply) Ruling {
	wantsToReconsider := reply.IsPlain && reply.CanAsk
	switch {
	case f.Reason == Key:
		return KeptBack
	case f.Reason == Withdrawn:
		return Declined
	case r.isCovered(f, reply):
		return Taken
	case has(r.Answers.Declined, f.declinedMark()) && !wantsToReconsider:
		return Declined
	case !r.IsFirst && !reply.CanAsk:
		return KeptBack
	case reply.Answer == nil:
		return Asked
	case *reply.Answer:
		return Taken
	}
	return Declined
}

// isCovered reports whether a finding needs no question.
func (r *Rules) isCovered(f Finding, reply Reply) bool {
	if f.Reason == Mount {
		return r.IsOnlyHers() || r.isMountCovered(f, reply)
	}

	isArgument := f.Path == ""
	switch {
	case has(r.Answers.Taken, f.takenMark()) && !r.HasNewReader:
		return true
	case r.IsPrivate: // she has named the readers of an argument
		return isArgument
	case reply.IsPlain:
		hasDeclined := has(r.Answers.Declined, f.declinedMark())
		return isArgument || !r.Answers.HasSaidPlain && !hasDeclined
	}
	return false
}

func (r *Rules) isMountCovered(f Finding, reply Reply) bool {
	isAgreed := func(m TakenMount) bool { return string(m.Path) == f.Path && !m.IsUnasked }
	if slices.Contains(reply.Mounts, f.Path) || slices.ContainsFunc(r.Answers.Mounts, isAgreed) {
		return true
	}
	return f.HasFiles || f.IsDisk && r.IsFirst
}

// Ruled is a finding with its ruling.
type Ruled struct {
	Finding
	Ruling
}

// Settle rules on all findings of a job, and updates r.Answers. If the error asks a question, nothing has changed.
func (r *Rules) Settle(findings []Finding, reply Reply) ([]Ruled, error) {
	if err := r.Question(reply, findings).Err(); err != nil {
		return nil, err
	}

	var all []Ruled
	for _, f := range findings {
		all = append(all, Ruled{f, r.Rule(f, reply)})
	}

	next := r.Answers
	next.HasSaidPlain = next.HasSaidPlain || reply.IsPlain
	next.Taken = nil
	next.Declined = slices.Clone(next.Declined)
	next.Edits = slices.DeleteFunc(slices.Clone(next.Edits), func(e Edits) bool { // the withdrawal has ended
		return !slices.ContainsFunc(r.Withdrawn, func(w pinset.Withdrawal) bool { return w.ID == e.Withdrawal })
	})
	for _, f := range all {
		next.note(f, r.IsOnlyHers())
	}

	slices.Sort(next.Taken)
	slices.Sort(next.Declined)
	next.Declined = slices.Compact(next.Declined)
	r.Answers = next
	return all, nil
}

func (a *Answers) note(f Ruled, isOnlyHers bool) {
	switch {
	case f.Reason == Withdrawn, f.Ruling == KeptBack:
	case f.Ruling == Declined:
		a.Declined = append(a.Declined, f.declinedMark())
	case f.Reason == Mount:
		isAgreed := slices.ContainsFunc(a.Mounts, func(m TakenMount) bool { return string(m.Path) == f.Path && !m.IsUnasked })
		a.takeMount(TakenMount{Path: []byte(f.Path), IsUnasked: isOnlyHers && !f.IsDisk && !isAgreed})
	case f.IsInside:
		a.IsInside = true
	default:
		a.Taken = append(a.Taken, f.takenMark())
	}
}
