//go:build secondtier

package web_test

import (
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/features/rules"
	localfolder "github.com/pinfold/pinfold/internal/storage/folder"
	"github.com/pinfold/pinfold/pinset"
)

// addSourcesAndRules adds an IPNS name, a folder that is missing, a node and a rule.
func (a *archive) addSourcesAndRules() {
	now := time.Now()
	week := 7 * 24 * time.Hour
	a.sources = []follow.Source{
		{Name: "Newsletter", Kind: "name", Source: "/ipns/" + testKey, State: follow.StateSafe, RecordEnds: now.Add(week), Pins: 2, Versions: []follow.SourceVersion{
			{CID: a.items[0].Pin.CID, Created: now, Size: gb}, {CID: a.items[1].Pin.CID, Created: now.Add(-week), Size: gb, Expires: now.Add(week)}}},
		{Name: "Photos", Kind: "folder", Source: "a folder on study-pc", Peer: a.members[0].ID, State: follow.StateFailed, Detail: "the folder is empty", Todo: pinset.Todo{Advice: "check that its disk is mounted"}},
		{Name: "attic", Kind: "node", Source: "the IPFS node of attic", Peer: a.members[2].ID, State: follow.StateFollowed, Pins: 10000},
	}
	a.rules = []rules.Listed{{ID: "small", Rule: rules.Rule{Smaller: gb, Min: -1, Max: -1}, Pins: 1204, Bytes: 3 * gb}}
}

func TestSourceNamesWhatItLeavesOut(t *testing.T) {
	a := harbourStreet()
	const unread = `could not read 1 entry: "Disk/lost+found" (permission denied)`
	a.sources = []follow.Source{{Name: "Disk", Kind: follow.KindFolder, State: follow.StateIncomplete, Detail: unread, Omitted: []localfolder.Omission{
		{Reason: localfolder.Unreadable, Text: unread}, {Reason: localfolder.Hidden, Text: `left out 1 hidden entry: "Disk/.env"`, Todo: pinset.Todo{Advice: "add again with --hidden"}}}}}
	b := open(t, a, "/web/sources", desktop)
	b.sees(`Could not read 1 entry: "Disk/lost+found" (permission denied).`)
	b.sees(`Left out 1 hidden entry: "Disk/.env". Add again with --hidden`)
}

func TestSourceLeadsToItsLastGoodVersion(t *testing.T) {
	a := harbourStreet()
	good := a.items[1].Pin
	a.sources = []follow.Source{{Name: "Disk", Kind: follow.KindFolder, State: follow.StateLocked, Versions: []follow.SourceVersion{
		{CID: a.items[0].Pin.CID, Locked: "34 of 100 files"}, {CID: good.CID, Locked: "34 of 100 files", LastGood: true}}}}
	b := open(t, a, "/web/sources", desktop)
	b.press("Show the last good version")
	b.sees(good.Name)
}

func TestSources(t *testing.T) {
	a := harbourStreet()
	a.addSourcesAndRules()
	b := open(t, a, "/web/sources", desktop)
	b.sees("The folder is empty")
	b.views("sources")
	b.enter("[name=address]", "https://docs-example-org.ipns.dweb.link/guide")
	b.enter("[name=name]", "docs")
	b.press("Follow")
	b.sees("/ipns/docs.example.org/guide")
	b.press("Look now")
	b.sees("Looked at")
	b.press("Stop following")
	b.sees("Its items stay")
	if got := a.lastRequest(); got != "DELETE /sources/docs" {
		t.Errorf("the last request is %s", got)
	}
}

func TestRules(t *testing.T) {
	a := harbourStreet()
	a.addSourcesAndRules()
	b := open(t, a, "/web/rules", desktop)
	b.sees("Now 1,204 items with 3 GB")
	b.enter("[name=id]", "news")
	b.enter("[name=copies]", "5")
	b.enter("[name=name]", "news*")
	b.enter("[name=days]", "90")
	b.press("Add rule")
	b.sees("5 copies: named news*, younger than 90 days")
	if got := b.text("form:has([value=news]) button"); got != "Remove" {
		t.Errorf("the button that removes the new rule says %q", got)
	}

	b.sees("public IP addresses")
	b.press("Publish to everybody")
	b.sees("study-pc publishes it as")
	b.views("rules")
	b.press("Stop publishing")
	b.sees("has stopped publishing")
	b.press("Remove")
	b.sees("Removed the rule")
	if got := a.lastRequest(); got != "DELETE /rules/news" {
		t.Errorf("the last request is %s", got)
	}
}

func TestPageShowsWhoCanFetch(t *testing.T) {
	a := harbourStreet()
	asVolunteer(a)
	a.members[1].ServesStrangers = true
	a.members[0].Readers = "members of the cluster"
	a.policy = []pinset.Rule{{Key: "isolated", Value: "true"}}
	for page, text := range map[string]string{
		"/web/sources": "you keep 1,204 of the 12,408 items of Maps (49 GB)",
		"/web/members": "Gives files to strangers",
		"/web/add":     "Who can fetch the files: members of the cluster.",
		"/web/items/" + a.items[0].Pin.CID.String(): "This cluster is isolated",
	} {
		t.Run(text, func(t *testing.T) { open(t, a, page, desktop).sees(text) })
	}
}
