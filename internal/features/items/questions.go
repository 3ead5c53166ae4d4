package items

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pinfold/pinfold/pinset"
)

// The questions that an act can raise.
const (
	SeveralVersions pinset.QuestionCode = "all-versions"
	OwnFiles        pinset.QuestionCode = "own-files"
	OwnEdits        pinset.QuestionCode = "own-edits"
	OthersItem      pinset.QuestionCode = "others-item"
	NewRescue       pinset.QuestionCode = "new-rescue"
	LinkEnds        pinset.QuestionCode = "link-ends"
	LinkOpens       pinset.QuestionCode = "link-opens"
	WithdrawnFile   pinset.QuestionCode = "withdrawn-file"
	Withdraws       pinset.QuestionCode = "withdraws"
	CopiesStay      pinset.QuestionCode = "copies-stay"
	DropsStay       pinset.QuestionCode = "drops-stay"
	KeysLost        pinset.QuestionCode = "keys-lost"
	PathOnly        pinset.QuestionCode = "path-only"
)

// allQuestions has them in the order in which people are asked.
var allQuestions = []pinset.Question{
	{Code: CopiesStay, ScriptMayPass: true}, {Code: PathOnly, ScriptMayPass: true},
	{Code: SeveralVersions}, {Code: OwnFiles}, {Code: Withdraws}, {Code: KeysLost},
	{Code: OwnEdits, ScriptMayPass: true}, {Code: OthersItem, ScriptMayPass: true}, {Code: NewRescue, ScriptMayPass: true},
	{Code: LinkEnds, ScriptMayPass: true}, {Code: LinkOpens, ScriptMayPass: true}, {Code: WithdrawnFile, ScriptMayPass: true},
	{Code: DropsStay, ScriptMayPass: true},
}

// maxFindings is the number of cases that one question names.
const maxFindings = 5

// ask adds a case to a question.
func (p *planner) ask(code pinset.QuestionCode, format string, args ...any) {
	p.findings[code] = append(p.findings[code], fmt.Sprintf(format, args...))
}

// isOpen reports whether it is worth the time to look for cases of a question, whose text names files or links.
func (p *planner) isOpen(code pinset.QuestionCode) bool {
	return !slices.Contains(p.act.Yes, code) && !p.by.CannotRead
}

func (p *planner) questions() []pinset.Question {
	due := []pinset.Question{}
	for _, q := range allQuestions {
		cases := p.findings[q.Code]
		if more := len(cases) - maxFindings; more > 0 {
			cases = append(cases[:maxFindings], fmt.Sprintf("and %d more of these", more))
		}
		if q.Text = strings.Join(cases, "; "); q.Text != "" {
			due = append(due, q)
		}
	}
	return due
}

// askAboutLinks asks about each share link that depends on the pins of the plan. The token of an owner sees no links.
func (p *planner) askAboutLinks(ctx context.Context, code pinset.QuestionCode, fate string) error {
	if _, isBound := p.by.Bound(); isBound || !p.isOpen(code) {
		return nil
	}
	names, err := p.cfg.LinksNeeding(ctx, p.changed)
	for _, name := range names {
		p.ask(code, "the share link to %q %s", name, fate)
	}
	return err
}

// nameOf returns the name of a pin for a question.
func nameOf(p pinset.Pin) string { return strconv.Quote(cmp.Or(p.Title(), p.CID.String())) }
