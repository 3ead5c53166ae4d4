package judge

import "github.com/pinfold/pinfold/pinset"

// IsSought reports whether the members only search for a row of a list, because none has ever had all of
// it. Most lists have such rows, so they are no alarm. A refused row is one, because it may exist.
func (a *Answer) IsSought() bool {
	switch a.State {
	case pinset.StatePartlyFound, pinset.StateNotFound:
		return true
	case pinset.StateFetching, pinset.StateWaiting:
		return !a.Had && len(a.Holders) == 0
	}
	return false
}

// List folds the rows of a list of addresses into one state. The zero value has no rows.
type List struct {
	found  pinset.State // the worst of the rows that are not sought
	sought pinset.State // the worst of the others

	hasArrived  bool // whether a row has the copies of all that was found of it
	isUncounted bool // whether the state of a row is unknown
}

// Add adds a row. isSought is the result of Answer.IsSought.
func (l *List) Add(row pinset.State, isSought bool) {
	if isSought {
		l.sought = max(l.sought, row)
	} else {
		l.found = max(l.found, row)
	}
	l.hasArrived = l.hasArrived || row == pinset.StateSafe || row == pinset.StatePartlyFound
	l.isUncounted = l.isUncounted || row == pinset.StateUnknown
}

// State returns the state of the worst row. But once something has arrived, the rows that are only
// sought make the list at worst partly found.
func (l List) State() pinset.State {
	switch {
	case l.found > pinset.StateSafe:
		return l.found
	case l.sought == pinset.StateUnknown: // the zero value: no row is sought
		return Proven(l.found, !l.isUncounted)
	case l.hasArrived:
		return pinset.StatePartlyFound
	}
	return l.sought
}

// Linking returns the state of a row whose data refers to the address of another row, which has the
// state link.
func Linking(row, link pinset.State) pinset.State {
	if link == pinset.StateNotFound || link.IsOutOfReach() { // the row itself can still be read
		link = pinset.StatePartlyFound
	}
	return Worse(row, link)
}

// Worse returns the state of two things together. They are safe only if both are known to be.
func Worse(a, b pinset.State) pinset.State {
	return Proven(max(a, b), min(a, b) != pinset.StateUnknown)
}
