package health

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pinfold/pinfold/internal/text/shell"
	"github.com/pinfold/pinfold/pinset"
)

// Kind declares a problem. Each package lists its kinds in problems.go, and docs/problems.md is
// generated from them. Kinds that share a code are stages of one problem.
//
// Title, Detail and Cure can contain arguments such as {member}, which Found fills in.
type Kind struct {
	Code     string
	Severity Severity
	For      Delay
	CuredBy  Who
	Message  Urgency

	// HiddenBy has the codes of the problems that cause this one, or say the same about the same computer.
	HiddenBy []string

	CountsLosses bool // whether each rise of its count is worse, as for an error
	AffectsAll   bool // whether it also hides problems on other computers
	IsWork       bool // whether it is work that ends by itself, so that the verdict is busy
	InOverview   bool // see Finding.InOverview

	Title   string
	Detail  string
	Cure    pinset.Todo // a check can replace it by more exact advice
	Meaning string      // for the documents, if the arguments make up most of the title
}

// Delay is how long a problem must last before it is an alarm. It is zero if only a person can end it.
type Delay time.Duration

const (
	TenMinutes = Delay(10 * time.Minute) // a restart or a retry ends the problem
	Day        = Delay(24 * time.Hour)   // sleep explains it
	ThreeDays  = 3 * Day                 // a weekend or a journey explains it
)

// Who says who can cure a problem. For everybody else, it is a note.
type Who uint8

const (
	Owner Who = iota // the owner of the computer that has the problem, and the admins
	Admins
	Anybody
)

// Urgency says when an alarm becomes a message.
type Urgency uint8

const (
	Soon   Urgency = iota // after a minute, or after an hour for the severity Unknown
	AtOnce                // somebody may be taking over the cluster, or a server is down
	Never                 // it is no news to its reader
)

// declared is written only while the program initialises its variables.
var declared []*Kind

// Declare adds a kind to Kinds. Call it only to initialise a package's variable.
func Declare(k Kind) *Kind {
	declared = append(declared, &k)
	return &k
}

// Kinds returns the kinds of all packages that are linked into the program, sorted by code.
func Kinds() []*Kind {
	return slices.SortedFunc(slices.Values(declared), func(a, b *Kind) int {
		return cmp.Or(cmp.Compare(a.Code, b.Code), b.Severity.rank()-a.Severity.rank(), cmp.Compare(a.Title, b.Title), cmp.Compare(b.For, a.For), cmp.Compare(a.Meaning, b.Meaning))
	})
}

// Milder declares a stage of the same problem that needs nothing from anybody.
func (k *Kind) Milder(s Severity, meaning string) *Kind {
	return Declare(Kind{Code: k.Code, Severity: s, InOverview: k.InOverview, Title: k.Title, Detail: k.Detail, Cure: k.Cure, Meaning: meaning})
}

// OnServers declares the same problem for computers that never sleep.
func (k *Kind) OnServers() *Kind {
	sooner := *k
	sooner.For = TenMinutes
	sooner.Message = AtOnce
	sooner.Meaning = "the same among hosts with a shared secret, which never sleep"
	return Declare(sooner)
}

// CanAlarm reports whether a problem of this kind can make `pinfold health` fail.
func (k *Kind) CanAlarm() bool { return k.Severity.AtLeast(Unknown) }

// Args has the values for the arguments of a kind, which are printed as fmt.Sprint does. A missing one
// is printed as its name in capitals.
type Args map[string]any

// Found returns a finding of this kind. args can be nil.
func (k *Kind) Found(args Args) Finding {
	return Finding{
		Kind: k, Code: k.Code, Severity: k.Severity, InOverview: k.InOverview,
		Title: args.fill(k.Title), Detail: args.fill(k.Detail), Todo: args.fillCure(k.Cure),
	}
}

var argument = regexp.MustCompile(`"\{\w+\}"|\{\w+\}`)

func (a Args) text(argument string) string {
	name := strings.Trim(argument, `"'{}`)
	if value, ok := a[name]; ok {
		return fmt.Sprint(value)
	}
	return strings.ToUpper(name)
}

// fill replaces the arguments in a text. It escapes those that stand between double quotes.
func (a Args) fill(text string) string {
	return argument.ReplaceAllStringFunc(text, func(found string) string {
		if found[0] == '"' {
			return strconv.Quote(a.text(found))
		}
		return a.text(found)
	})
}

// fillCure is like fill. In a command, an argument is a whole word, and is quoted for the shell.
func (a Args) fillCure(cure pinset.Todo) (out pinset.Todo) {
	rest := cure.Advice
	for _, action := range cure.Actions {
		before, after, _ := strings.Cut(rest, action.String())
		rest = after

		var words []any
		for _, word := range action.Args {
			if argument.MatchString(word) {
				words = append(words, pinset.Name(a.text(word)))
			} else {
				words = append(words, shell.Text(word))
			}
		}
		filled := action.Kind.With(words...)
		filled.Remote = action.Remote

		out.Advice += a.fill(before) + filled.String()
		out.Actions = append(out.Actions, filled)
	}
	out.Advice += a.fill(rest)
	return out
}
