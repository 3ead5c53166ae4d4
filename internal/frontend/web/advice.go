package web

import (
	"cmp"
	"errors"
	"html/template"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/pinfold/pinfold/pinset"
)

// pageAction is how the page shows a kind of action: as a link, as plain words, or as a command.
type pageAction struct {
	url, text   string
	unlessNamed bool // whether the command is shown if it names a member or an item, which the link does not
	choosesPeer bool // whether the command must not get the options that select this cluster
}

// The page has no button for these actions.
var (
	inTerminal = pageAction{}
	asItIs     = pageAction{choosesPeer: true}
)

// pageActions has a row for each kind of action.
var pageActions = map[pinset.ActionKind]pageAction{
	pinset.DoClusterLs:            {url: "/web/clusters", text: "Show your clusters"},
	pinset.DoConfigSetGive:        {url: "/web/computer#disk", text: "Change what you lend"},
	pinset.DoConfigSetTrafficDay:  {url: "/web/computer#traffic", text: "Change the limits"},
	pinset.DoConfirmRole:          {text: "choose “Change role” in the menu of that member"},
	pinset.DoDrainStop:            {url: "/web/computer#leave", text: "Leave the cluster, or stay"},
	pinset.DoEvents:               {url: "/web/computer?events", text: "Show all events"},
	pinset.DoFollowAccept:         {url: "/web/sources", text: "Choose “Open the inbox” under Sources"},
	pinset.DoFollowLs:             {url: "/web/sources", text: "Show sources"},
	pinset.DoFollowRm:             {url: "/web/sources", text: "Choose “Stop following” under Sources"},
	pinset.DoFollowSync:           {url: "/web/sources", text: "Choose “Look now” under Sources"},
	pinset.DoHealthMute:           {url: "/web/computer#problems", text: "Choose “Mute”"},
	pinset.DoHealthUnmute:         {url: "/web/computer#problems", text: "Choose “Unmute”"},
	pinset.DoInvite:               {url: "/web/members?invite", text: "Invite someone"},
	pinset.DoInviteLs:             {url: "/web/members", text: "Show the invites"},
	pinset.DoInviteReplace:        {url: "/web/members", text: "Choose “They have a new computer”"},
	pinset.DoInviteRm:             {url: "/web/members", text: "Close the invite"},
	pinset.DoJoin:                 {url: "/web/clusters#join", text: "Join a cluster"},
	pinset.DoJoinAgain:            {url: "/web/members?steward=again", text: "Join again"},
	pinset.DoKeyAdd:               {url: sheetPath + "#earlier", text: "Add the key"},
	pinset.DoKeyPrint:             {url: sheetPath, text: "Print my sheet"},
	pinset.DoKeyRestore:           inTerminal,
	pinset.DoKeySave:              {url: "/web/computer#key", text: "Save my sheet"},
	pinset.DoLeave:                {url: "/web/computer#leave", text: "Leave the cluster, or stay"},
	pinset.DoPeers:                {url: "/web/members", text: "Show the members"},
	pinset.DoPeersEvict:           {url: "/web/members", text: "Show the members", unlessNamed: true},
	pinset.DoPeersReplace:         {url: "/web/members#new-computers", text: "Say yes to the new computer"},
	pinset.DoPeersRole:            {url: "/web/members", text: "Show the members", unlessNamed: true},
	pinset.DoPinLs:                {url: "/web/items", text: "Show items", unlessNamed: true},
	pinset.DoPinRestore:           {url: "/", text: "Undo on the overview"},
	pinset.DoPolicySetReplication: {url: "/", text: "Undo on the overview"},
	pinset.DoQueueResume:          {url: "/web/computer", text: "Fetch again"},
	pinset.DoRuleLs:               {url: "/web/rules", text: "Show the rules"},
	pinset.DoStatusFilterShort:    {url: itemsURL(pinset.States()[pinset.StatePartlyFound:]...), text: "Show items"},
	pinset.DoSteward:              {url: "/web/members", text: "Show the members"},
	pinset.DoStewardClaim:         {url: "/web/members?steward=claim", text: "Become the steward"},
	pinset.DoStewardGive:          {url: "/web/members", text: "Choose “Hand over to them” in the menu of that member"},
	pinset.DoSecretRotate:         {url: "/web/members?do=secret", text: "Change the secret"},
	pinset.DoTrash:                {url: "/web/items?state=removed", text: "Show removed items"},
	pinset.DoTrashAccept:          {url: "/", text: "Accept on the overview"},
	pinset.DoTrashEmpty:           {url: "/web/items?state=removed", text: "Show removed items"},
	pinset.DoWithdraw:             {url: "/web/withdrawals", text: "Show what was withdrawn"},
	pinset.DoUnlisted:             {url: "/", text: "Open the overview"},
	pinset.DoUnlistedDelete:       {url: "/", text: "Delete it on the overview"},
	pinset.DoUnlistedPin:          {url: "/", text: "Add it again on the overview"},

	pinset.DoAdd:             inTerminal,
	pinset.DoAuditReport:     inTerminal,
	pinset.DoClusterNew:      inTerminal,
	pinset.DoConfigSet:       inTerminal,
	pinset.DoConfigShow:      inTerminal,
	pinset.DoConfigUnset:     inTerminal,
	pinset.DoDown:            inTerminal,
	pinset.DoDrain:           inTerminal,
	pinset.DoFollowAdd:       inTerminal,
	pinset.DoFollowRmUnpin:   inTerminal,
	pinset.DoFollowSyncForce: inTerminal,
	pinset.DoPeersEvictForce: inTerminal,
	pinset.DoGC:              inTerminal,
	pinset.DoGet:             inTerminal,
	pinset.DoHealth:          inTerminal,
	pinset.DoInit:            inTerminal,
	pinset.DoLeaveForce:      inTerminal,
	pinset.DoLinkInvite:      inTerminal,
	pinset.DoLinkJoin:        inTerminal,
	pinset.DoLinkLs:          inTerminal,
	pinset.DoLinkRm:          inTerminal,
	pinset.DoListRm:          inTerminal,
	pinset.DoListShow:        inTerminal,
	pinset.DoLs:              inTerminal,
	pinset.DoMirrorAdd:       inTerminal,
	pinset.DoMirrorLs:        inTerminal,
	pinset.DoOtherProgram:    asItIs,
	pinset.DoPeersConfirm:    inTerminal,
	pinset.DoPeersVouchAll:   inTerminal,
	pinset.DoPeersWide:       inTerminal,
	pinset.DoPinAdd:          inTerminal,
	pinset.DoPinDeleted:      inTerminal,
	pinset.DoPinMerge:        inTerminal,
	pinset.DoPinRm:           inTerminal,
	pinset.DoPinVersions:     inTerminal,
	pinset.DoPlan:            inTerminal,
	pinset.DoPolicySet:       inTerminal,
	pinset.DoPolicyShow:      inTerminal,
	pinset.DoQueue:           inTerminal,
	pinset.DoRelay:           inTerminal,
	pinset.DoService:         inTerminal,
	pinset.DoShare:           inTerminal,
	pinset.DoShareLs:         inTerminal,
	pinset.DoShareOpen:       inTerminal,
	pinset.DoShareRm:         inTerminal,
	pinset.DoStateExport:     inTerminal,
	pinset.DoStateImport:     inTerminal,
	pinset.DoStatePublish:    inTerminal,
	pinset.DoStateTakeOver:   inTerminal,
	pinset.DoStatus:          inTerminal,
	pinset.DoStewardAccept:   inTerminal,
	pinset.DoTokenAdd:        inTerminal,
	pinset.DoTokenLs:         inTerminal,
	pinset.DoTokenRm:         inTerminal,
	pinset.DoUp:              inTerminal,
	pinset.DoVerify:          inTerminal,
	pinset.DoVolunteer:       inTerminal,
	pinset.DoWeb:             inTerminal,
	pinset.DoWithAPI:         asItIs,
	pinset.DoWithCluster:     asItIs,
	pinset.DoWithDir:         asItIs,
	pinset.DoWithToken:       asItIs,
}

// Command returns a command of pinfold, with the options that it needs to reach this cluster.
func (v *view) Command(words string) string { return cmp.Or(v.Program, "pinfold") + " " + words }

// Advice returns advice as sentences, with links for the actions that the page can do.
func (v *view) Advice(todo pinset.Todo) template.HTML {
	lines := v.advice(todo, template.HTMLEscapeString, func(url, text string) string {
		text = template.HTMLEscapeString(text)
		if url == "" {
			return "<code>" + text + "</code>"
		}
		return `<a href="` + url + `">` + text + `</a>`
	})
	return template.HTML(strings.ReplaceAll(lines, "\n", "<br>"))
}

// plainAdvice is like Advice, for places that cannot have links.
func (v *view) plainAdvice(todo pinset.Todo) string {
	return v.advice(todo, func(text string) string { return text }, func(_, text string) string { return text })
}

// advice turns each line of advice into a sentence. It formats words with escape, and links and
// commands with mark. A command has no URL, and ends its line.
func (v *view) advice(todo pinset.Todo, escape func(string) string, mark func(url, text string) string) string {
	const slot = "\uFFFC" // stands for an action while the words around it become sentences
	var shown []string
	texts := todo.Split()
	for i := range texts {
		texts[i] = strings.NewReplacer(slot, "", "`", "").Replace(texts[i])
	}

	for i, a := range todo.Actions {
		page := pageActions[a.Kind]
		if a.Kind == pinset.DoStatus && len(a.Args) == 2 {
			// With "refused", the command also lists items that have copies.
			if w, err := pinset.ParseState(a.Args[1]); err == nil && w != pinset.StateRefused {
				page.url = itemsURL(w)
				page.text = "Show items"
			}
		}

		switch {
		case a.Remote || page.choosesPeer:
			shown = append(shown, mark("", a.String())+"\n")
		case page.text == "" || page.unlessNamed && isNamed(a):
			shown = append(shown, mark("", a.At(v.Program).String())+" (in a terminal)\n")
		case page.url == "":
			shown = append(shown, escape(page.text))
		default:
			shown = append(shown, mark(page.url, page.text))
			texts[i] = strings.TrimSuffix(strings.TrimSuffix(texts[i], "run: "), "type: ") // nobody types a link
		}
	}

	var lines []string
	for line := range strings.Lines(strings.Join(texts, slot)) {
		lines = append(lines, escape(v.Say(line)))
	}

	between := strings.Split(strings.Join(lines, " "), slot)
	out := between[0]
	for i, action := range shown {
		out += action + between[i+1]
	}
	return strings.TrimSpace(punctuationAfterBreak.ReplaceAllString(out, "$1\n"))
}

var punctuationAfterBreak = regexp.MustCompile(`\n([.,;:)]*) *`)

// isNamed reports whether an action is about something particular, and not about a word in capitals
// that the user has to fill in.
func isNamed(a pinset.Action) bool {
	return len(a.Args) > 0 && (a.Args[0] == "--" || a.Args[0] != strings.ToUpper(a.Args[0]))
}

// Say is like sentence, but a name at the beginning keeps its small letter.
func (v *view) Say(text string) string {
	text = strings.TrimSpace(text)
	beginsWith := func(name string) bool {
		rest, found := strings.CutPrefix(text, name)
		next, _ := utf8.DecodeRuneInString(rest)
		return found && name != "" && !unicode.IsLetter(next) && !unicode.IsDigit(next)
	}
	if slices.ContainsFunc(v.Members, func(m memberBar) bool { return beginsWith(m.Name) }) {
		return withPeriod(text)
	}
	return sentence(text)
}

// pageWords replaces the texts that are those of Kubo, because its clients compare them.
var pageWords = map[pinset.Cause]string{
	pinset.ErrNotPinned:  "the cluster does not have this item. Somebody may have removed it",
	pinset.ErrNoSuchPath: "this folder has no file or folder with this name",
}

// settingWords replaces the keys of the settings that the page has fields for.
var settingWords = strings.NewReplacer(`setting "give"`, "what you lend", "notify.webhook", "the address for alarms",
	"traffic.day", "the daily limit", "traffic.month", "the monthly limit", "setting traffic.schedule", "the hours", "traffic.schedule", "the hours")

func inPageWords(err error) error {
	if cause, _ := errors.AsType[pinset.Cause](err); pageWords[cause] != "" {
		return pinset.Errorf(pinset.KindOf(err), "%s", pageWords[cause])
	}
	return err
}

// problem returns what the page says about an error.
func (v *view) problem(form string, err error) *problem {
	err = inPageWords(err)
	return &problem{Form: form, Text: v.Say(err.Error()), Hint: v.Advice(pinset.TodoOf(err))}
}

// errorText returns an error with its hint as plain text.
func (v *view) errorText(err error) string {
	err = inPageWords(err)
	return v.Say(err.Error()) + " " + v.plainAdvice(pinset.TodoOf(err))
}
