package web

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/pinfold/pinfold/cluster/members"
	"github.com/pinfold/pinfold/features/follow"
	"github.com/pinfold/pinfold/features/history"
	"github.com/pinfold/pinfold/features/overview"
	"github.com/pinfold/pinfold/httpapi/client"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// answer tells whether all items have enough copies, and what to do if not.
type answer struct {
	State   overview.Safety
	Icon    string
	Title   string   // such as "All 1,204 items are safe"
	Text    string   // explanation below the title
	Short   string   // short form of Title, for the top of all pages except the overview
	Actions []action // what the user can do, the best action first

	AllRemoved bool // whether there are no items because all were removed
}

type action struct{ Text, URL string }

var (
	inviteSomeone = action{"Invite someone", "/web/members?invite"}
	lendMore      = action{"Lend more disk", "/web/computer"}
	addFiles      = action{"Add files", "/web/add"}
)

// answer is answerTo, but does not call an archive empty if its items were removed.
func (s *Server) answer(r *http.Request, o *overview.Overview, now time.Time, diskIsFull bool) (answer, error) {
	if o.Items == 0 && o.State == overview.SafetySafe {
		for last, err := range client.Stream(r.Context(), s.API, history.ListRemoved, history.Query{}) {
			if err != nil {
				return answer{}, err
			}
			if !last.Pin.IsPlaceholder() {
				return allRemoved(&last), nil
			}
		}
	}

	a := answerTo(o, now, diskIsFull)
	if o.Counting && o.Age > 0 {
		a.Text = strings.TrimSpace(a.Text + " Still counting: these figures are from " + pinset.FormatRoughly(o.Age) + " ago.")
	}
	return a, nil
}

// withRemoval replaces the answer of a peer that was removed, and so knows nothing of the copies.
func (a answer) withRemoval(v *view) answer {
	i := slices.IndexFunc(v.Findings, func(f health.Finding) bool { return f.Title == members.RemovedTitle })
	if i < 0 {
		return a
	}
	return answer{
		State: overview.SafetyUnknown, Icon: "triangle-alert", Title: "This computer was removed from the archive", Short: "Removed",
		Text: v.Say(v.Findings[i].Detail) + " " + v.plainAdvice(v.Findings[i].Todo),
	}
}

func (a answer) isReassuring() bool {
	return a.State == overview.SafetySafe || a.State == overview.SafetyBusy
}

// withSources replaces a reassuring answer if a source of this computer is not saved, or has lost
// much at once.
func (a answer) withSources(findings []health.Finding, inactive *inactiveFolder, now time.Time) answer {
	a = a.withInactive(inactive, now)
	i := slices.IndexFunc(findings, follow.IsAlarm)
	if i < 0 || !a.isReassuring() {
		return a
	}

	f, next := findings[i], action{"Show sources", "/web/sources"}
	if f.Code == "source-"+string(follow.StateStopped) { // the list of sources may lack it
		next = action{"Show what to do", "/web/computer"}
	}

	return answer{
		State: overview.SafetyShort, Icon: "triangle-alert", Title: strings.TrimSuffix(message(f.Title), "."), Short: "Check a source",
		Text: message(f.Detail), Actions: []action{next},
	}
}

// allRemoved is the answer after the last item was removed. It warns while that can be undone.
func allRemoved(last *history.Removed) answer {
	a := answer{
		State: overview.SafetyUnknown, Icon: "trash-2", Title: "All items were removed", Short: "All removed", AllRemoved: true,
		Text:    "No member who is online has the last one in the trash.",
		Actions: []action{{"Show removed items", "/web/items?state=removed"}, addFiles},
	}
	if len(last.Holders) > 0 {
		a.State, a.Icon = overview.SafetyShort, "triangle-alert"
		a.Text = "If that was a mistake, restore them before the members delete the data."
	}
	return a
}

// answerTo adds the page's colour, explanation and buttons to the verdict.
func answerTo(o *overview.Overview, now time.Time, diskIsFull bool) answer {
	v := o.Verdict()
	a := answer{State: o.State, Title: pageWords(v.Title)}
	show := []action{{"Show " + these(v.Items), itemsURL(v.Words...)}}
	switch v.Kind {
	case overview.VerdictReading:
		a.State, a.Icon, a.Short = overview.SafetyUnknown, "clock", "Reading"
		a.Text = "This takes a few seconds after a start."
	case overview.VerdictCounting:
		a.Icon, a.Short = "clock", "Counting"
		a.Text = "This page updates itself."
	case overview.VerdictCutOff:
		a.Icon, a.Short = "wifi-off", "No member answers"
		a.Text = fmt.Sprintf("Either they are offline, or this computer is. At %s, %s. This page updates itself when one answers.", o.At.Local().Format("15:04"), lastKnown(o))
	case overview.VerdictEmpty:
		a.State, a.Icon, a.Short = overview.SafetyUnknown, "folder-open", "Empty"
		a.Text, a.Actions = "Add the first files, or invite the people who will keep them with you.", []action{addFiles, inviteSomeone}
	case overview.VerdictLost:
		a.Icon = "octagon-x"
		a.Text, a.Actions = whyLost(o, now), show
	case overview.VerdictAlone:
		a.State, a.Icon, a.Short = overview.SafetyBusy, "users", "Only your copy"
		a.Text, a.Actions = "Next, invite someone who keeps another copy.", []action{inviteSomeone}
	case overview.VerdictShort:
		a.Icon = "triangle-alert"
		a.Text, a.Actions = whatHelps(o, diskIsFull)
	case overview.VerdictBusy:
		a.Icon = "circle-arrow-down"
		if safe := o.Counts[overview.ItemSafe]; safe > 0 && safe+v.Items == o.Items && !o.Counting {
			a.Text = fmt.Sprintf("The other %s safe. ", strings.Replace(items(safe, "is", "are"), " items", "", 1))
		}
		if o.Left > 0 {
			a.Text += "About " + left(o.Left) + "."
		} else if len(o.Obstacles) > 0 {
			a.Text += reasonAndCure(o.Obstacles[0].MissingCopy)
		}
	case overview.VerdictNotFound:
		a.State, a.Icon = overview.SafetyBusy, "clock"
		a.Text, a.Actions = "What exists has its copies. The members keep searching for the rest.", show
	case overview.VerdictShare:
		a.Icon, a.Short = "circle-check", "Share arrived"
		a.Text = "You keep one copy of each item for a public archive."
		a.Actions = []action{{"Show your share", "/web/sources"}}
	case overview.VerdictOneCopy:
		a = oneCopy(a.Title, o.Items)
	case overview.VerdictIncomplete:
		a = allFoundIsSafe(a.Title, o)
	case overview.VerdictSafe:
		a.Icon, a.Short, a.Text = "circle-check", "All safe", howSafe(o.Items, o)
	}

	if a.Short == "" {
		a.Short = a.Title
	}
	return a
}

// oneCopy is the answer if no copy is missing, but some items are meant to have only one.
func oneCopy(title string, items int) answer {
	a := answer{
		State: overview.SafetyUnknown, Icon: "triangle-alert", Title: title, Short: "Only one copy",
		Text:    "Each depends on a single member. They are set to one copy. To keep more, open an item and choose “Change”.",
		Actions: []action{{"Show items", "/web/items"}},
	}
	if items == 1 {
		a.Text = "It depends on a single member. It is set to one copy. To keep more, open it and choose “Change”."
	}
	return a
}

// items returns a number of items with the right form of the verb, as in "12 items are".
func items(n int, one, many string) string {
	if n == 1 {
		return "1 item " + one
	}
	return count(n) + " items " + many
}

func these(n int) string {
	if n == 1 {
		return "the item"
	}
	return fmt.Sprintf("the %s items", count(n))
}

func lastKnown(o *overview.Overview) string {
	if safe := o.Counts[overview.ItemSafe]; safe < o.Items {
		return fmt.Sprintf("%s of %s items were safe", count(safe), count(o.Items))
	}
	return fmt.Sprintf("all %s items were safe", count(o.Items))
}

func howSafe(items int, o *overview.Overview) string {
	it, worst, copies := "Each has at least", "the least safe item", o.Fewest
	if items == 1 {
		it, worst = "It has", "it"
	}

	switch {
	case o.FewestOnline < copies:
		return fmt.Sprintf("With the members that are online, %s %s. It survives %d when all are back.", worst, pinset.SurvivesMore(o.FewestOnline), copies-1)
	case o.Coded: // shards are no copies
		return sentence(worst + " " + pinset.Survives(copies))
	case copies == 0: // not counted yet
		return ""
	case copies == 2:
		return it + " 2 copies. If any one disk breaks, nothing is lost."
	}
	return fmt.Sprintf("%s %d copies. If any %d members lose their disks, nothing is lost.", it, copies, copies-1)
}

func whyLost(o *overview.Overview, now time.Time) string {
	for _, b := range o.Obstacles {
		switch b.Cause {
		case overview.CauseOffline:
			return fmt.Sprintf("Only members that are offline have the data. %s is %s. Ask them to switch their computer on.", b.Name, offline(b.MissingCopy, now))
		case overview.CauseDiskAway:
			return reasonAndCure(b.MissingCopy)
		case overview.CauseNoProvider:
			return "Nobody who is online has the data. Ask the person who shared it to switch on their computer."
		}
	}
	return "The members keep trying to find the data."
}

// whatIsLeft says how bad it is that items lack copies.
func whatIsLeft(o *overview.Overview) string {
	each, copies := "each", "a copy"
	if o.Items-o.Counts[overview.ItemSafe] == 1 {
		each = "it"
	}
	if o.Fewest > 1 {
		copies = fmt.Sprintf("%d copies", o.Fewest)
	}

	switch {
	case o.Fewest == 0:
		return "Some data has no confirmed copy at all. "
	case o.Coded || o.FewestOnline < o.Fewest:
		return "Nothing is lost. The least safe item " + pinset.SurvivesMore(o.FewestOnline) + ". "
	}
	return fmt.Sprintf("Nothing is lost: %s still has %s. ", each, copies)
}

// whatHelps says how the missing copies can be made, and returns the matching actions.
func whatHelps(o *overview.Overview, diskIsFull bool) (string, []action) {
	text := whatIsLeft(o)
	if i := slices.IndexFunc(o.Obstacles, func(b overview.Obstacle) bool { return b.Cause == overview.CauseDiskAway }); i >= 0 {
		return text + reasonAndCure(o.Obstacles[i].MissingCopy), []action{{"Show items", itemsURL(o.Verdict().Words...)}}
	}

	for _, b := range o.Obstacles {
		if b.Cause == overview.CauseTooFew {
			return text + reasonAndCure(b.MissingCopy), []action{inviteSomeone}
		}
	}

	if o.NeedSpace > 0 {
		help, actions := "or invite someone", []action{inviteSomeone}
		other := slices.IndexFunc(o.NeedAt, func(n overview.SpaceNeed) bool { return !n.Self })
		if o.NeedHere() > 0 && !diskIsFull {
			help, actions = "lend "+size(o.NeedHere())+" more, "+help, []action{lendMore, inviteSomeone}
		} else if other >= 0 {
			help = "ask " + isolate(o.NeedAt[other].Name) + " to lend " + size(o.NeedAt[other].Bytes) + " more, " + help
		}
		if i := slices.IndexFunc(o.Obstacles, func(b overview.Obstacle) bool { return b.Cause == overview.CauseOffline }); i >= 0 {
			help = "ask " + isolate(o.Obstacles[i].Name) + " to switch their computer on, " + help
		}
		return text + sentence(strings.TrimPrefix(help, "or ")), actions
	}

	if len(o.Obstacles) > 0 {
		text += reasonAndCure(o.Obstacles[0].MissingCopy)
	}
	return text, []action{{"Show items", itemsURL(o.Verdict().Words...)}}
}
