package pinset

import (
	"slices"
	"strings"
	"time"
)

// State says whether an item is safe. Only package judge gives an item its state, and all views print
// that. A higher value is a worse state, except that the zero value claims nothing.
type State uint8

const (
	StateUnknown       State = iota // the item is not counted yet, or this peer hears no other member
	StateSafe                       // all of it has its minimum of copies
	StatePartlyFound                // what exists has its minimum, and no member has ever had the rest
	StateNotFound                   // no member has ever had any of it, and a search has failed or the path is wrong
	StateFetching                   // it is below its minimum, and members are fetching it
	StateWaiting                    // it is below its minimum, and no member is fetching it now
	StateOneKey                     // it has its copies, but is private, and its key exists only on one computer
	StateNoKey                      // it has its copies, but is private, and no member has a key
	StateShortOfCopies              // it has a copy, but too few, even with those that are expected
	StateRefused                    // it has no copy, and its holders refuse it or cannot write
	StateLost                       // a member has had it, and none has or finds it now
	StateNoCopyOnline               // only members that are offline, or whose disk is away, have it
)

var stateNames = []string{"unknown", "safe", "partly_found", "not_found", "fetching", "waiting", "one_key", "no_key", "short_of_copies", "refused", "lost", "no_copy_online"}

// States returns all states: StateUnknown, and then the others from the best to the worst.
func States() []State { return valuesOf[State](stateNames) }

// ParseState reads the name of a state. Its words can be joined by underscores, hyphens or spaces.
// The error has KindInvalid.
func ParseState(text string) (State, error) {
	name := strings.NewReplacer("-", "_", " ", "_").Replace(strings.ToLower(text))
	return valueNamed[State]("state", stateNames, name)
}

// String returns the name of the state in JSON and metrics, such as "not_found".
func (s State) String() string { return stateNames[s] }

// Words returns the state as people read it, such as "not found".
func (s State) Words() string { return strings.ReplaceAll(s.String(), "_", " ") }

// Slug returns the state as people type it in commands and addresses, such as "not-found".
func (s State) Slug() string { return strings.ReplaceAll(s.String(), "_", "-") }

// LacksKeys reports whether an item in this state has its copies, and too few keys.
func (s State) LacksKeys() bool { return s == StateOneKey || s == StateNoKey }

// IsAlarm reports whether somebody has to act for the copies of an item in this state.
func (s State) IsAlarm() bool { return s >= StateShortOfCopies }

// IsOutOfReach reports whether an item in this state has had a copy, and has none online now.
func (s State) IsOutOfReach() bool { return s >= StateLost }

func (s State) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

func (s *State) UnmarshalText(text []byte) (err error) {
	*s, err = ParseState(string(text))
	return err
}

// Verdict says whether everything is all right in a cluster, as one peer sees it. Only package judge
// gives a verdict. The zero value claims nothing.
type Verdict uint8

const (
	VerdictUnknown   Verdict = iota // a proof is missing
	VerdictOK                       // all proofs are there, and there is no note
	VerdictNoted                    // nobody has to act, but there is something to know
	VerdictBusy                     // members are making copies, or a proof is expected soon
	VerdictAttention                // somebody has to act
	VerdictAlone                    // items lack only a second copy, and there never was a second member
	VerdictDanger                   // an item is lost, or has no copy online
)

var verdictNames = []string{"unknown", "ok", "noted", "busy", "attention", "alone", "danger"}

// Verdicts returns all verdicts.
func Verdicts() []Verdict { return valuesOf[Verdict](verdictNames) }

// String returns the name of the verdict in JSON and metrics.
func (v Verdict) String() string { return verdictNames[v] }

// Passes reports whether `pinfold health` succeeds.
func (v Verdict) Passes() bool { return v == VerdictOK || v == VerdictNoted || v == VerdictBusy }

func (v Verdict) MarshalText() ([]byte, error) { return []byte(v.String()), nil }

func (v *Verdict) UnmarshalText(text []byte) (err error) {
	*v, err = valueNamed[Verdict]("verdict", verdictNames, string(text))
	return err
}

func valuesOf[T ~uint8](names []string) (all []T) {
	for i := range names {
		all = append(all, T(i))
	}
	return all
}

func valueNamed[T ~uint8](what string, names []string, name string) (T, error) {
	i := slices.Index(names, name)
	if i < 0 {
		return 0, Invalid("%s %q: want one of %s", what, name, strings.Join(names, ", "))
	}
	return T(i), nil
}

// Until returns when the pin will go, or zero if it stays. The pin of a source goes in the first
// good pass after that time.
func (p Pin) Until() time.Time {
	end := unix(p.ExpireAt)
	if end == 0 && p.Notes != nil && p.Notes.Locked == "" {
		end = p.Notes.Ends
	}

	const last = 253402300799 // JSON has no years after 9999, and a writer can store any number
	return fromUnix(max(0, min(end, last)))
}

// FormatUntil returns a text such as "until 7 January", in local time. It has the time of day if the
// end is near, and the year if it is far.
func FormatUntil(end, now time.Time) string {
	layout := "2 January"
	switch left := end.Sub(now); {
	case left < -time.Hour: // only the pin of a source outlasts its end
		return "until its source is read again"
	case left < 48*time.Hour:
		layout += " 15:04"
	case left > 300*24*time.Hour:
		layout += " 2006"
	}
	return "until " + end.Local().Format(layout)
}
