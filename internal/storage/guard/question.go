package guard

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"

	"github.com/pinfold/pinfold/pinset"
)

// Question has all that a person must decide before a command goes on.
type Question struct {
	Findings  []Finding
	Unknown   []string // see Shared
	IsPrivate bool
}

// Question returns what must be asked about the findings of a job.
func (r *Rules) Question(reply Reply, findings []Finding) Question {
	q := Question{IsPrivate: r.IsPrivate}
	for _, f := range findings {
		if r.Rule(f, reply) == Asked {
			q.Findings = append(q.Findings, f)
		}
	}

	hasChosen := r.IsPrivate || reply.IsPlain || reply.Answer != nil && *reply.Answer
	if r.IsFirst && !hasChosen {
		q.Unknown = r.Unknown
	}
	return q
}

// Add includes the question of another job, whose root has a name.
func (q *Question) Add(root string, other Question) {
	for _, f := range other.Findings {
		f.IsInside = f.IsInside && f.Path != "" // nothing is put into a file later
		f.Path = path.Join(root, f.Path)
		q.Findings = append(q.Findings, f)
	}
	if len(other.Unknown) > 0 {
		q.Unknown = other.Unknown
	}
	q.IsPrivate = other.IsPrivate
}

// Err returns the question as an error with the cause pinset.ErrMayBePrivate, or nil if there is none.
func (q Question) Err() error {
	sentences := Describe(q.Findings)
	if slices.ContainsFunc(q.Findings, func(f Finding) bool { return f.IsInside }) {
		sentences = append(sentences, "the folder lies inside that item, so a yes also holds for all of its files that you put there later")
	}
	if len(q.Unknown) > 0 {
		sentences = append(sentences, fmt.Sprintf("without their key, this computer cannot tell whether these are files of your private items (%s)", pinset.NamePaths(q.Unknown, len(q.Unknown))))
	}
	if len(sentences) == 0 {
		return nil
	}

	who := "All members could read that"
	if q.IsPrivate {
		who = "Each reader of this item could read that"
	}
	return pinset.Errorf(pinset.KindConflict, "%s. %s", strings.Join(sentences, "; "), who).WithCause(pinset.ErrMayBePrivate).WithHint("%s", q.hint())
}

func (q Question) hint() pinset.Todo {
	isMount := func(f Finding) bool { return f.Reason == Mount }
	hasFiles := slices.ContainsFunc(q.Findings, func(f Finding) bool { return !isMount(f) })

	var lines []string
	switch {
	case hasFiles && q.IsPrivate:
		lines = append(lines, "if the readers may have that, run the command in a terminal")
	case hasFiles, len(q.Unknown) > 0:
		lines = append(lines, "if all members may read that, add --private=false. For an item that only you can read, use --private")
	}
	if slices.ContainsFunc(q.Findings, isMount) {
		lines = append(lines, "to store another file system, add --mount PATH")
	}
	if len(q.Findings) > 0 {
		lines = append(lines, "to leave something out, add --ignore with its path inside the folder")
	}

	hint := pinset.Advise("%s", strings.Join(lines, "\n"))
	if len(q.Unknown) > 0 {
		hint = pinset.Advise("%s\nto end this question, give this computer your sheet: %s", hint, pinset.DoKeyAdd.With("FILE"))
	}
	return hint
}

// Describe returns a sentence for each reason and item among some findings, with their number and three names.
func Describe(findings []Finding) (sentences []string) {
	type group struct {
		reason Reason
		from   string
	}
	var groups []group
	paths := map[group][]string{}
	for _, f := range findings {
		g := group{f.Reason, f.From}
		if paths[g] == nil {
			groups = append(groups, g)
		}
		paths[g] = append(paths[g], f.Path)
	}

	const maxGroups, maxNames = 5, 3
	for _, g := range groups[:min(len(groups), maxGroups)] {
		n := len(paths[g])
		sentences = append(sentences, g.reason.describe(n, g.from)+": "+pinset.NamePaths(paths[g][:min(n, maxNames)], n))
	}
	if more := len(groups) - maxGroups; more > 0 {
		sentences = append(sentences, "there are also files of "+english.Plural(more, "further item", ""))
	}
	return sentences
}

func (r Reason) describe(n int, from string) string {
	files := english.Plural(n, "file", "")
	switch r {
	case Key:
		return files + " " + english.PluralWord(n, "has", "have") + " a sheet or a saved key"
	case Private:
		return fmt.Sprintf("%s %s to the private item %q", files, english.PluralWord(n, "belongs", "belong"), from)
	case WithdrawnElsewhere:
		return fmt.Sprintf("you have withdrawn %s from %q", files, from)
	case Mount:
		return english.Plural(n, "folder is", "folders are") + " on another file system, which can be a vault"
	}
	return files + " " + english.PluralWord(n, "was", "were") + " withdrawn from this item"
}
