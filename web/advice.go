package web

import (
	"html/template"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/pinfold/pinfold/pinset"
)

// Advice and hints are written for the command line. The page shows a link in place of a command
// that it has a button for, and makes the other commands select this cluster.

// commandLinks contains the commands that the page can do. Those with the names of members stay,
// because the name is part of the advice.
var commandLinks = []struct {
	command   *regexp.Regexp
	url, text string
}{
	{command(`config set give SIZE`), "/web/computer#disk", "Change what you lend"},
	{command(`config set traffic.day \w+ traffic.month \w+`), "/web/computer#traffic", "Change the limits"},
	{command(`key save FILE`), "/web/computer#key", "Save my key"},
	{command(`queue resume`), "/web/computer", "Fetch again"},
	{command(`invite rm \w+`), "/web/members", "Close the invite"},
	{command(`invite`), "/web/members?invite", "Invite someone"},
	{command(`(?:peers|peers evict NAME|peers role NAME admin|steward give NAME|steward)`), "/web/members", "Show the members"},
	{command(`peers replace \w+ \w+(?:; then pinfold peers evict \w+)?`), "/web/members#successors", "Confirm the new computer"},
	{command(`steward claim`), "/web/members?steward=claim", "Become the steward"},
	{command(`join --again`), "/web/members?steward=again", "Join again"},
	{command(`(?:leave|drain --stop)`), "/web/computer#leave", "Leave the archive, or stay"},
	{command(`cluster ls`), "/web/clusters", "Show your archives"},
	{command(`join NEW-INVITE`), "/web/clusters#join", "Join an archive"},
	{command(`status --filter short`), "/web/items?state=short,lost,failed", "Show items"},
	{command(`pin restore --by \w+ --since [\w:+-]+`), "/", "Undo on the overview"},
	{command(`policy set replication=[\w.-]*\w`), "/", "Undo on the overview"},
	{command(`trash accept`), "/", "Accept on the overview"},
	{command(`trash(?: empty)?`), "/web/items?state=removed", "Show removed items"},
	{command(`unlisted(?: pin| delete)?`), "/", "Open the overview"},
	{command(`rule ls`), "/web/rules", "Show the rules"},
	{command(`pin ls`), "/web/items", "Show items"},
	{command(`invite ls`), "/web/members", "Show the invites"},
	{command(`follow ls`), "/web/sources", "Show sources"},
	{command(`follow sync &#34;[^&]*&#34;`), "/web/sources", "Choose “Look now” under Sources"},
	{command(`follow rm &#34;[^&]*&#34;`), "/web/sources", "Choose “Stop following” under Sources"},
	{command(`events`), "/web/computer?events", "Show all events"},
}

// unlistedChoices matches three lines of advice whose links would all be the same.
var unlistedChoices = regexp.MustCompile(`To see it: pinfold unlisted\n.*\n.*pinfold unlisted delete`)

// command matches a whole command, and not the beginning of a longer one. The first group is the
// punctuation after it.
func command(pattern string) *regexp.Regexp {
	return regexp.MustCompile("(?:(?:run|type): )?`?pinfold " + pattern + "(?:`|([.;,)\n]|$))")
}

// clusterCommand matches the commands that act on one cluster, and not "pinfold tries again".
var clusterCommand = regexp.MustCompile(`\bpinfold (add|audit|cluster secret|config|drain|follow|gc|get|health|invite|key|leave|link|` +
	`mirror|network|peers|pin|plan|policy|queue|rule|share|state|status|steward|token|trash|unlisted|up|verify)\b`)

// Commands returns the text with the options that its commands need to reach this cluster.
func (v *view) Commands(text string) string { return withProgram(v.Program, text) }

func withProgram(program, text string) string {
	if program == "" {
		return text
	}
	return clusterCommand.ReplaceAllStringFunc(text, func(found string) string { return program + strings.TrimPrefix(found, "pinfold") })
}

// Advice returns advice as sentences, with links in place of the commands that the page can do.
func (v *view) Advice(text string) template.HTML {
	text = unlistedChoices.ReplaceAllString(text, "To add it again or delete it: pinfold unlisted")
	text = strings.ReplaceAll(pageWords(text), " with `pinfold ", ": `pinfold ")
	var lines []string
	for line := range strings.Lines(text) {
		line = template.HTMLEscapeString(strings.TrimSpace(line))
		for _, l := range commandLinks {
			line = l.command.ReplaceAllString(line, `<a href="`+l.url+`">`+l.text+`</a>$1`)
		}
		line = strings.ReplaceAll(line, "`", "")
		if strings.HasPrefix(line, "pinfold ") { // keeps its small letter
			line = strings.TrimSuffix(line, ".") + "."
		} else {
			line = sentence(line)
		}
		lines = append(lines, line)
	}
	return template.HTML(withProgram(template.HTMLEscapeString(v.Program), strings.Join(lines, " ")))
}

// pageHint returns the hint of an error for somebody who has never typed a command.
func pageHint(err error) string {
	return strings.NewReplacer("copy the whole line that pinfold invite printed", "copy the whole long line from your friend’s message",
		"a new one: pinfold invite", "a new one",
		"repeat the command with --yes", "choose “Change role” in the menu of that member",
		"pinfold steward give NAME", "choose “Hand over to it” in the menu of that member").Replace(pageWords(pinset.HintOf(err)))
}

// pageTerms has the page's words for those of the terminal; see docs/glossary.md. No term is a single
// "pin" or "cluster", so that commands stay as they are.
var pageTerms = map[string]string{
	"restart your peer": "restart pinfold", "stop your peer": "stop pinfold", "stop this peer": "stop pinfold",
	"this peer": "this computer", "your peer": "this computer", "the peer": "the computer", "its peer": "its computer", "admin's peer": "admin's computer",
	"both peers": "both computers", "two peers": "two computers", "the peers": "the computers",
	"a cluster": "an archive", "the cluster": "the archive", "this cluster": "this archive", "that cluster": "that archive",
	"another cluster": "another archive", "other cluster": "other archive", "public cluster": "public archive", "the clusters": "the archives",
	"pinset": "list of items", "pinsets": "lists of items", "pins": "items",
	"a pin": "an item", "1 pin": "1 item", "the pin": "the item", "this pin": "this item", "every pin": "every item", "each pin": "each item",
	"pinning is paused": "nothing is stored", "nothing new is pinned": "nothing new is stored", "unpin something": "remove something",
	"evicted it": "removed it", "an evicted member": "a removed member", "been evicted": "been removed", "is evicted": "is removed",
	"is draining": "moves its copies to others", "to stop draining": "to stay",
	"evict a member": "remove a member", "evict members": "remove members",
}

// terminalTerm matches a term of pageTerms. Before that it matches what must not change: names in
// quotes, paths, "pins" as a verb, and "peer ID".
var terminalTerm = regexp.MustCompile(`"[^"]*"|“[^”]*”|\S*(?:/|\.\w)\S*|pinfold pins|[Tt]he peer ID|(?i)\b(?:` + strings.Join(slices.Sorted(maps.Keys(pageTerms)), "|") + `)\b`)

// pageWords returns a message of the peer in the words of the page.
func pageWords(text string) string {
	return terminalTerm.ReplaceAllStringFunc(text, func(found string) string {
		term, known := pageTerms[strings.ToLower(found)]
		switch {
		case !known:
			return found
		case found != strings.ToLower(found):
			return strings.ToUpper(term[:1]) + term[1:]
		}
		return term
	})
}

// message is sentence for a message of the peer, which is written for the terminal.
func message(text string) string { return sentence(pageWords(text)) }
