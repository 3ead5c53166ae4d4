package web

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"

	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// answer is the verdict as the page shows it, with what to do.
type answer struct {
	Tone    tone
	Icon    string
	Title   string   // such as "All 1,204 items are safe"
	Text    string   // explanation below the title
	Short   string   // short form of Title, for the top of all pages except the overview
	Actions []action // what the user can do, the best action first

	AllRemoved bool // whether there are no items because all were removed
}

// tone is the colour of an answer. It is a class in style.css, and the name of the tab's icon.
type tone string

const (
	toneSafe    tone = "safe"    // green
	toneBusy    tone = "busy"    // blue
	toneShort   tone = "short"   // amber
	toneLost    tone = "lost"    // red
	toneUnknown tone = "unknown" // grey
)

var tones = map[pinset.Verdict]tone{
	pinset.VerdictDanger: toneLost, pinset.VerdictAlone: toneBusy, pinset.VerdictAttention: toneShort, pinset.VerdictUnknown: toneUnknown,
	pinset.VerdictBusy: toneBusy, pinset.VerdictNoted: toneSafe, pinset.VerdictOK: toneSafe,
}

type action struct{ Text, URL string }

var (
	inviteSomeone = action{"Invite someone", "/web/members?invite"}
	lendMore      = action{"Lend more disk", "/web/computer"}
	addFiles      = action{"Add files", "/web/add"}
)

// toneOf returns the colour of the verdict. But green and blue are good news, so they never stand behind a title
// about data that cannot be read, even if nobody has to act yet.
func toneOf(o *overview.Overview) tone {
	t := tones[o.Verdict]
	switch {
	case t != toneSafe && t != toneBusy:
		return t
	case isMuted(o):
		return toneUnknown
	case o.Lost() > 0:
		return toneShort
	case slices.Contains(o.About, pinset.StateNotFound), slices.Contains(o.About, pinset.StatePartlyFound):
		return toneUnknown
	}
	return t
}

// isMuted reports whether the title is about a problem that the user has muted.
func isMuted(o *overview.Overview) bool {
	return o.Verdict == pinset.VerdictNoted && (o.IsAboutAlarm() || o.CutOff)
}

// answer explains the verdict in v.Overview. Whatever words it chooses, the colour is that of toneOf.
func (s *Server) answer(r *http.Request, v *view) (answer, error) {
	o := &v.Overview
	a := answerTo(o, v.Now, v.DiskIsFull())
	isCounted := o.Verdict != pinset.VerdictUnknown && !o.CutOff && !o.Reading
	if o.Items == 0 && isCounted {
		for last, err := range s.API.Stream(r.Context(), history.ListRemoved, history.Query{}) {
			if err != nil {
				return answer{}, err
			}
			if !last.Pin.IsPlaceholder() {
				a = allRemoved(&last)
				break
			}
		}
	}

	if work := o.ComingText(); work != "" && len(o.About) == 0 && !isUrgent(o) { // otherwise the title says what is missing
		a.Text = strings.TrimSpace(a.Text + " " + work + ".")
	}
	if o.Counting && o.Age > 0 {
		a.Text = strings.TrimSpace(a.Text + " Still counting: these figures are from " + pinset.FormatRoughly(o.Age) + " ago.")
	}
	a = a.withSources(o, s.inactiveFolder(r.Context(), v), v.Now).withRemoval(v)
	if o.Items == 0 && v.unlistedData() != nil {
		a = onlyUnlisted
	}

	a.Tone = toneOf(o)
	if isMuted(o) {
		a.Text += " You have muted this problem."
	}
	return a, nil
}

// withRemoval replaces the answer of a peer that was removed, and so knows nothing of the copies.
func (a answer) withRemoval(v *view) answer {
	i := slices.IndexFunc(v.Findings, func(f health.Finding) bool { return members.IsRemoval(f) })
	if i < 0 {
		return a
	}
	return answer{
		Icon: "triangle-alert", Title: "This computer was removed from the cluster", Short: "Removed",
		Text:    v.Say(v.Findings[i].Detail) + " It keeps its data.",
		Actions: []action{{"Join again with a new invite", "/web/clusters#join"}, {"Leave", "/web/computer#leave"}},
	}
}

// isUrgent reports whether the title must stay, because items need help or nothing is known about them.
func isUrgent(o *overview.Overview) bool { return o.IsAboutAlarm() || o.Reading || o.CutOff }

// withSources names a source that is not saved or has lost much at once, unless the answer is more urgent.
func (a answer) withSources(o *overview.Overview, inactive *inactiveFolder, now time.Time) answer {
	if inactive != nil && isReadable(&inactive.item) {
		return a.withInactive(o, inactive, now)
	}
	i := slices.IndexFunc(o.Findings, health.Finding.IsSourceAlarm)
	if i < 0 || isUrgent(o) {
		return a
	}

	f := o.Findings[i]
	next := action{"Show sources", "/web/sources"}
	if f.Code == "source-"+string(follow.StateStopped) { // the list of sources may lack it
		next = action{"Show what to do", "/web/computer"}
	}

	return answer{
		Icon: "triangle-alert", Title: strings.TrimSuffix(sentence(f.Title), "."), Short: "Check a source",
		Text: sentence(f.Detail), Actions: []action{next},
	}
}

// allRemoved is the answer after the last item was removed. It warns while that can be undone.
func allRemoved(last *history.Removed) answer {
	a := answer{
		Icon: "trash-2", Title: "All items were removed", Short: "All removed", AllRemoved: true,
		Text:    "No member who is online has the last one in the trash.",
		Actions: []action{{"Show removed items", "/web/items?state=removed"}, addFiles},
	}
	if len(last.Holders) > 0 {
		a.Icon = "triangle-alert"
		a.Text = "If that was a mistake, restore them before the members delete the data."
	}
	return a
}

// answerTo adds the page's explanation and buttons to the verdict.
func answerTo(o *overview.Overview, now time.Time, diskIsFull bool) answer {
	a := answer{Tone: toneOf(o), Title: o.Title}
	counted := 0
	for _, state := range o.About {
		counted += o.Counts[state]
	}
	show := []action{{"Show " + these(o.In(o.About...)), itemsURL(o.About...)}}

	switch {
	case o.Lost() > 0:
		a.Icon = "octagon-x"
		a.Text = whyLost(o, now)
		a.Actions = show
	case o.Reading:
		a.Icon = "clock"
		a.Short = "Reading"
		a.Text = "This takes a few seconds after a start."
	case o.CutOff:
		a.Icon = "wifi-off"
		a.Short = "No member answers"
		a.Text = fmt.Sprintf("Either they are offline, or this computer is. At %s, %s. This page updates itself when one answers.", o.At.Local().Format("15:04"), lastKnown(o))
	case o.Verdict == pinset.VerdictAlone && o.Linked:
		a.Icon = "users"
		a.Short = "One linked cluster"
		a.Text = firstProblem(o)
	case o.Verdict == pinset.VerdictAlone:
		a.Icon = "users"
		a.Short = "Only your copy"
		a.Text = "Next, invite someone who keeps another copy."
		a.Actions = []action{inviteSomeone}
	case o.IsAboutAlarm():
		a.Icon = "triangle-alert"
		a.Text, a.Actions = whatHelps(o, diskIsFull)
	case slices.Contains(o.About, pinset.StateNoKey):
		a.Icon = "lock"
		a.Short = "No key"
		a.Text = "The members have the copies, and none of them can open these. Their owner's sheet can."
		a.Actions = append([]action{{"Add the key", sheetPath + "#earlier"}}, show...)
	case slices.Contains(o.About, pinset.StateOneKey):
		a.Icon = "lock"
		a.Short = "One key"
		a.Text = "The members have the copies, but the key would be lost with one computer. Its owner must print the sheet there, or confirm the one that exists."
		a.Actions = append([]action{{"Print my sheet", sheetPath}}, show...)
	case o.Moving.Items > 0 && o.Verdict == pinset.VerdictBusy && counted == 0:
		a.Icon = "circle-arrow-down"
		a.Short = "Copies move"
		a.Text = howBusy(o, 0)
	case o.Moving.Items > 0 && o.Verdict == pinset.VerdictAttention && len(o.Findings) > 0 && o.Findings[0].Code == judge.CodeCopiesMissing:
		a.Icon = "triangle-alert"
		a.Short = "Needs attention"
		a.Text = howBusy(o, 0)
	case o.Verdict == pinset.VerdictAttention:
		a.Icon = "triangle-alert"
		a.Short = "Needs attention"
		a.Text = firstProblem(o)
	case o.Verdict == pinset.VerdictUnknown:
		a.Icon = "circle-question-mark"
		a.Short = "Not known"
		a.Text = firstProblem(o)
	case o.Verdict == pinset.VerdictBusy && counted > 0:
		a.Icon = "circle-arrow-down"
		a.Text = howBusy(o, counted)
	case o.State == pinset.StateUnknown:
		a.Icon = "clock"
		a.Short = "Counting"
		a.Text = "This page updates itself."
	case len(o.Findings) > 0 && o.Findings[0].State == health.Pending:
		a.Icon = "clock"
		a.Short = "Waiting"
		a.Text = firstProblem(o) + " If that lasts, you get a warning."
	case o.FirstScan() != nil:
		a.Icon = "clock"
		a.Short = "First backup"
		a.Text = sentence(o.FirstScan().Detail)
		a.Actions = []action{{"Show the folder", "/web/sources"}}
	case o.Items == 0:
		a.Icon = "folder-open"
		a.Short = "Empty"
		a.Text = "Add the first files, or invite the people who will keep them with you."
		a.Actions = []action{addFiles, inviteSomeone}
	case counted > 0 && !o.Holes:
		a.Icon = "clock"
		a.Text = "Some files of a followed folder could not be read. The others have their copies."
		a.Actions = show
	case counted > 0:
		a.Icon = "clock"
		a.Text = "What exists has its copies. The rest is added when it turns up."
		a.Actions = show
	case o.Volunteer:
		a.Icon = "circle-check"
		a.Short = "Share arrived"
		a.Text = "You keep one copy of each item for a public archive."
		a.Actions = []action{{"Show your share", "/web/sources"}}
	case o.Linked:
		a.Icon = "circle-check"
		a.Short = "All kept"
		a.Text = "That cluster has confirmed each item. Its own policy decides how many copies it makes."
	case o.Fewest == 1:
		a = oneCopy(a, o.Items)
	default:
		a.Icon = "circle-check"
		a.Short = "All safe"
		a.Text = howSafe(o.Items, o)
	}

	if a.Short == "" {
		a.Short = a.Title
	}
	if o.Ending.Items > 0 {
		a.Text = strings.TrimSpace(a.Text + " " + sentence(o.Ending.Text(now)))
	}
	return a
}

// firstProblem returns the most severe finding as a sentence.
func firstProblem(o *overview.Overview) string {
	if len(o.Findings) == 0 {
		return ""
	}
	return sentence(o.Findings[0].Title)
}

// howBusy says how far the members are with some items.
func howBusy(o *overview.Overview, busy int) (text string) {
	if safe := o.Counts[pinset.StateSafe]; busy > 0 && safe > 0 && safe+busy == o.Items {
		text = "The other " + count(safe) + english.PluralWord(safe, " item is", " are") + " safe. "
	}
	if o.Left > 0 {
		text += "About " + left(o.Left) + "."
	} else if len(o.Obstacles) > 0 {
		text += reasonAndCure(o.Obstacles[0].MissingCopy)
	}
	return text
}

// oneCopy explains an answer if no copy is missing, but some items are meant to have only one.
func oneCopy(a answer, items int) answer {
	a.Icon = "triangle-alert"
	a.Short = "Only one copy"
	a.Text = "Each depends on a single member. They are set to one copy. To keep more, open an item and choose “Change”. To list them, type: " + overview.ShowOneCopy.String()
	a.Actions = []action{{"Show items", "/web/items"}}
	if items == 1 {
		a.Text = "It depends on a single member. It is set to one copy. To keep more, open it and choose “Change”."
	}
	return a
}

// itemsAre returns a number of items with the right form of the verb, as in "12 items are".
func itemsAre(n int, one, many string) string {
	if n == 1 {
		return "1 item " + one
	}
	return count(n) + " items " + many
}

func these(a overview.Affected) string {
	if a.Items == 1 {
		return "the " + strings.TrimPrefix(a.String(), "1 ")
	}
	return "the " + a.String()
}

// lastKnown counts the items that would be safe if this computer heard the others.
func lastKnown(o *overview.Overview) string {
	if safe := o.Counts[pinset.StateUnknown]; safe < o.Items {
		return fmt.Sprintf("%s of %s were safe", count(safe), o.All())
	}
	return fmt.Sprintf("all %s items were safe", count(o.Items))
}

func howSafe(items int, o *overview.Overview) string {
	it := "Each has at least"
	each := "each"
	copies := o.Fewest
	if items == 1 {
		it = "It has"
		each = "it"
	}

	offline := copies - o.FewestOnline
	switch {
	case o.Coded && offline > 0:
		return sentence(fmt.Sprintf("%s %s, and %d %s offline now", each, pinset.Survives(copies), offline, english.PluralWord(offline, "is", "are")))
	case o.Coded: // shards are no copies
		return sentence(each + " " + pinset.Survives(copies))
	case offline > 0:
		return fmt.Sprintf("%s %d copies, with %d of them online.", it, copies, o.FewestOnline)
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
		case judge.CauseOffline:
			return "Only members that are offline have the data. " + whoIsOffline(offlineHolders(o, b), now) + " Start pinfold there, or check the network."
		case judge.CauseDiskAway:
			return reasonAndCure(b.MissingCopy)
		case judge.CauseNoProvider:
			return "Nobody who is online has the data. If you have the files, add them again. The members keep searching."
		}
	}
	return "The members keep trying to find the data."
}

// offlineHolders returns the copies of the members that have data which is out of reach, or else that of first.
func offlineHolders(o *overview.Overview, first overview.Obstacle) (copies []judge.MissingCopy) {
	for _, b := range o.Obstacles {
		if b.HasData {
			copies = append(copies, b.MissingCopy)
		}
	}
	if len(copies) == 0 {
		return []judge.MissingCopy{first.MissingCopy}
	}
	return copies
}

// whatIsLeft says how bad it is that items lack copies.
func whatIsLeft(o *overview.Overview) string {
	each := "each"
	copies := "a copy"
	if o.Items-o.Counts[pinset.StateSafe] == 1 {
		each = "it"
	}
	if o.Fewest > 1 {
		copies = fmt.Sprintf("%d copies", o.Fewest)
	}

	switch {
	case o.Fewest == 0:
		return "Some data has no confirmed copy at all. "
	case o.Coded:
		return "Nothing is lost. Right now, the item at most risk " + pinset.Survives(o.FewestOnline) + ". "
	case o.FewestOnline < o.Fewest:
		copies += fmt.Sprintf(", with %d online", o.FewestOnline)
	}
	return fmt.Sprintf("Nothing is lost: %s still has %s. ", each, copies)
}

// whatHelps says how the missing copies can be made, and returns the matching actions.
func whatHelps(o *overview.Overview, diskIsFull bool) (string, []action) {
	text := whatIsLeft(o)
	if i := slices.IndexFunc(o.Obstacles, func(b overview.Obstacle) bool { return b.Cause == judge.CauseDiskAway }); i >= 0 {
		return text + reasonAndCure(o.Obstacles[i].MissingCopy), []action{{"Show items", itemsURL(o.About...)}}
	}

	for _, b := range o.Obstacles {
		if b.Cause == judge.CauseTooFew {
			return text + reasonAndCure(b.MissingCopy), []action{inviteSomeone}
		}
	}

	if o.NeedSpace > 0 {
		help := ""
		actions := []action{inviteSomeone}
		other := slices.IndexFunc(o.NeedAt, func(n overview.SpaceNeed) bool { return !n.Self })
		if o.NeedHere() > 0 && !diskIsFull {
			help = "lend " + size(o.NeedHere()) + " more, "
			actions = []action{lendMore, inviteSomeone}
		} else if other >= 0 {
			help = "ask " + isolate(o.NeedAt[other].Name) + " to lend " + size(o.NeedAt[other].Bytes) + " more, "
		}
		if i := slices.IndexFunc(o.Obstacles, func(b overview.Obstacle) bool { return b.Cause == judge.CauseOffline }); i >= 0 {
			help = "start pinfold on the computer of " + isolate(o.Obstacles[i].Name) + ", check the network, " + help
		}
		if help != "" {
			help += "or "
		}
		return text + sentence(help+"invite someone"), actions
	}

	if len(o.Obstacles) > 0 {
		text += reasonAndCure(o.Obstacles[0].MissingCopy)
	}
	return text, []action{{"Show items", itemsURL(o.About...)}}
}
