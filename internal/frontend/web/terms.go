package web

import (
	"maps"
	"regexp"
	"slices"
	"strings"
)

// pageTerms has the page's words for those of the terminal; see docs/glossary.md. No term is a single
// "pin" or "cluster", which can be a verb or part of a name. The actions in advice do not pass through it.
var pageTerms = map[string]string{
	"this peer": "this computer", "your peer": "this computer", "the peer": "the computer", "its peer": "its computer", "their peer": "their computer", "admin's peer": "admin's computer",
	"both peers": "both computers", "two peers": "two computers", "the peers": "the computers",
	"a cluster": "an archive", "the cluster": "the archive", "this cluster": "this archive", "that cluster": "that archive",
	"another cluster": "another archive", "other cluster": "other archive", "public cluster": "public archive", "the clusters": "the archives",
	"pinset": "list of items", "pinsets": "lists of items", "pins": "items",
	"a pin": "an item", "1 pin": "1 item", "the pin": "the item", "this pin": "this item", "every pin": "every item", "each pin": "each item",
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
