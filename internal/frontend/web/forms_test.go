package web_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/internal/features/rules"
	"github.com/pinfold/pinfold/internal/features/unlisted"
	"github.com/pinfold/pinfold/internal/features/volunteer"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// formUse says how TestSubmitEveryForm uses a form. In its texts, ITEM stands for the CID of an album
// with two versions, OLD for that of the older one, and FOLDER for a folder on this computer.
type formUse struct {
	Given func(*archive) // can be nil
	Page  string
	After string // in place of Given and Page: the form that leads to this one

	Choose string            // selector of a field outside the form, in which two files are chosen first
	Fill   map[string]string // by the name or ID of the field; for a file, its content
	Press  string            // value of the button; by default the last one, or the Enter key

	// If both are empty, the form must go away.
	Sends string // regular expression for the method, URL and body of a request
	Shows string

	Status int // of a response that is meant to be an error
}

type fields = map[string]string

// formUses has an entry for the attribute data-form of each form in the templates.
var formUses = map[string]formUse{
	"autostart":    {Page: "/web/computer", Sends: "POST /computer/autostart"},
	"phone-off":    {After: "phone-done", Sends: "POST /computer/phone", Shows: "in your network is off"},
	"phone-on":     {Page: "/web/computer?phone", Shows: "scan the code"},
	"phone-done":   {After: "phone-on"},
	"phone-cancel": {Page: "/web/computer?phone"},

	"add-address": {Page: "/web/add", Fill: fields{"address": "ipfs://ITEM", "name": "Sea"}, Sends: "POST /pins/ITEM.*name=Sea"},
	"add-album":   {Page: "/web/add", Choose: "#choose-files", Fill: fields{"album-name": "Lake"}, Sends: "POST /add.*Lake%2F"},

	"cluster-change":    {Page: "/web/clusters", Fill: fields{"name": "Choir"}, Press: "rename", Sends: "POST /clusters/rename.*Choir"},
	"cluster-join":      {Page: "/web/clusters", Fill: fields{"invite": "pinfold1abc"}, Sends: "POST /cluster/join.*pinfold1abc"},
	"cluster-restore":   {Page: "/web/clusters", Fill: fields{"key": "the key", "invite": "pinfold1abc"}, Sends: "POST /cluster/join.*the key"},
	"cluster-new":       {Page: "/web/clusters", Fill: fields{"name": "Papers"}, Sends: "POST /clusters.*Papers"},
	"cluster-volunteer": {Page: "/web/clusters", Fill: fields{"archive": "/ipns/example.org", "give": "5", "only": "sea"}, Sends: "POST /clusters.*example.org.*sea"},

	"resume":       {After: "pause", Sends: "POST /resume"},
	"pause":        {Page: "/web/computer", Press: "hour", Sends: "POST /pause.for=1h"},
	"lend":         {Page: "/web/computer", Fill: fields{"give": "1.25"}, Sends: "POST /config.*1.25"},
	"lend-more":    {Given: withoutAttic, Page: "/web/computer", Sends: "POST /config.*give"},
	"place":        {Page: "/web/computer", Fill: fields{"region": "Oslo"}, Sends: "POST /config.*Oslo"},
	"alarms":       {Page: "/web/computer", Fill: fields{"notify.webhook": "https://ntfy.example/a"}, Sends: "POST /events/test"},
	"drain":        {Page: "/web/computer", Sends: "POST /peers/.*/drain"},
	"traffic":      {Page: "/web/computer", Fill: fields{"traffic.day": "7 GB"}, Sends: "POST /config.*7 GB"},
	"dav":          {Page: "/web/computer", Fill: fields{"device": "tablet"}, Sends: "POST /tokens.*tablet", Shows: "Connect your file manager"},
	"pinning":      {Page: "/web/computer", Fill: fields{"app": "desktop"}, Sends: "POST /tokens.*desktop", Shows: "Connect your program"},
	"logout":       {Page: "/web/computer", Sends: "DELETE /tokens/", Shows: "Log in", Status: 401},
	"pinning-done": {After: "pinning"},
	"dav-done":     {After: "dav"},
	"leave":        {Page: "/web/computer?leave", Shows: "You have left the cluster"},

	"deleted-search":  {Page: "/web/items/ITEM/deleted", Fill: fields{"q": "boat"}, Sends: "GET /web/items/ITEM/deleted.q=boat"},
	"deleted-restore": {Page: "/web/items/ITEM/deleted", Sends: "POST /versions/OLD/restore-file.*read"},

	"follow-folder": {Given: withSlowDisk, Page: "/web/follow?folder=FOLDER", Fill: fields{"name": "Photos"}, Sends: "POST /sources.*Photos"},
	"follow-back":   {Given: withEarlierFolder, Page: "/web/follow/back?source=Photos", Fill: fields{"folder": "FOLDER"}, Sends: `POST /sources.*Photos.*"from"`, Shows: "Bringing back Photos"},
	"follow-path":   {Page: "/web/follow", Fill: fields{"folder": "FOLDER"}, Shows: "Follow this folder"},

	"version-restore":   {Page: "/web/items/OLD", Sends: "POST /versions/OLD/restore"},
	"version-merge":     {Given: withConflict, Page: "/web/items/ITEM", Sends: "POST /versions/OLD/merge"},
	"version-remove":    {Given: withOwnFiles, Page: "/web/items/ITEM", Sends: "POST /acts/plan .*remove.*ITEM", Status: 422},
	"share-end":         {After: "share", Sends: "DELETE /shares/"},
	"share":             {Page: "/web/items/OLD", Fill: fields{"path": "2019", "shows": "Always"}, Sends: "POST /shares.*2019.*latest"},
	"item-change":       {Page: "/web/items/ITEM", Fill: fields{"name": "Fair"}, Sends: "POST /acts .*rename.*ITEM.*Fair"},
	"item-remove":       {Page: "/web/items/ITEM", Sends: "POST /acts .*remove.*ITEM"},
	"folder-new":        {Page: "/web/items/ITEM", Fill: fields{"name": "Boats"}, Sends: "POST /folders/ITEM.*Boats"},
	"picture-close":     {Given: withPicture, Page: "/web/items/" + testCID("sun.jpg").String()},
	"folder-remove":     {Page: "/web/items/ITEM?file=2019", Sends: "DELETE /folders/ITEM.*2019"},
	"folder-restore":    {Page: "/web/items/OLD?file=2019", Sends: "POST /versions/OLD/restore-file.*2019"},
	"folder-search":     {Page: "/web/items/ITEM", Fill: fields{"q": "diary"}, Shows: "diary.txt"},
	"file-remove":       {Page: "/web/items/ITEM?file=2019/July/diary.txt", Sends: "DELETE /folders/ITEM.*diary"},
	"folder-withdraw":   {Page: "/web/items/ITEM?file=2019", Sends: "POST /acts .*withdraw.*ITEM"},
	"file-withdraw":     {Given: withCopies, Page: "/web/items/ITEM?file=2019/July/diary.txt", Sends: "POST /acts/plan .*withdraw.*ITEM", Status: 422},
	"offer-withdraw":    {Given: withCopies, Page: "/web/withdrawals", Sends: "POST /acts/plan .*withdraw", Status: 422},
	"withdraw-copies":   {After: "file-withdraw", Sends: `POST /acts/plan .*"copies":true`, Status: 422},
	"withdrawal-undo":   {Page: "/web/withdrawals", Sends: "DELETE /withdrawals/abc"},
	"withdrawal-remove": {Page: "/web/withdrawals", Sends: "POST /acts .*remove.*own-files"},
	"withdrawal-delete": {Page: "/web/withdrawals", Sends: "POST /trash/empty.*keys="},
	"file-restore":      {Page: "/web/items/OLD?file=2019/July/diary.txt", Sends: "POST /versions/OLD/restore-file.*diary"},
	"file-close":        {Page: "/web/items/ITEM?file=2019/July/diary.txt"},

	"find":           {Page: "/web/find?search=sea", Fill: fields{"search": "lake"}, Shows: "“lake”"},
	"items-search":   {Page: "/web/items", Fill: fields{"search": "lake"}, Shows: "1 to 1 of 1"},
	"items-remove":   {Page: "/web/items", Fill: fields{"cid": "ITEM"}, Sends: "POST /acts .*remove.*ITEM"},
	"act-anyway":     {After: "version-remove", Sends: "POST /acts .*remove.*ITEM.*own-files"},
	"items-download": {Given: asKeeper, Page: "/web/items", Fill: fields{"cid": "ITEM"}, Sends: "GET /web/download.cid=ITEM"},
	"items-restore":  {Given: withRemoved, Page: "/web/items?state=removed", Sends: "POST /acts .*restore"},
	"trash-empty":    {Given: withRemoved, Page: "/web/items?state=removed", Sends: "POST /trash/empty"},

	"undo": {After: "items-remove", Sends: "POST /acts .*restore"},

	"list-force":   {After: "list-actions", Sends: "DELETE /lists/art.force=true"},
	"list-actions": {Given: refusing("DELETE /lists/art"), Page: "/web/lists", Press: "remove", Sends: "DELETE /lists/art", Status: 422},
	"list-against": {Page: "/web/lists", Fill: fields{"file": listedCID}, Sends: "POST /web/lists/report.*" + listedCID},
	"list-options": {Page: "/web/lists", Fill: fields{"copies": "4"}, Sends: "POST /lists/art.*replication=4"},
	"list-add":     {Page: "/web/lists", Fill: fields{"name": "art", "file": listedCID}, Sends: "POST /lists/art.*" + listedCID, Shows: "1 address added"},

	"members-search":  {Given: withManyMembers, Page: "/web/members", Fill: fields{"search": "nobody"}, Shows: "No member matches"},
	"invite-close":    {After: "invite-done", Sends: "DELETE /invites/a3f9ab"},
	"former-evict":    {Given: withFormerAttic, Page: "/web/members?former=" + testPeer("dead").String(), Shows: "can no longer return"},
	"invite":          {Page: "/web/members?invite", Fill: fields{"uses": "3"}, Sends: "POST /cluster/invite.*uses=3", Shows: "Copy the message"},
	"invite-done":     {After: "invite"},
	"secret":          {Page: "/web/members?do=secret", Sends: "POST /cluster/secret/rotate"},
	"member-change":   {Page: "/web/members?do=rename&member=" + testPeer("study-pc").String(), Fill: fields{"to": "den"}, Sends: "POST /config.*den"},
	"steward-done":    {After: "steward"},
	"steward-preview": {Page: "/web/members?steward=claim", Fill: fields{"since": "2d"}, Sends: "GET /web/members.*since=2d"},
	"steward":         {After: "steward-preview", Shows: "Tell the other members"},

	"file-rename": {Page: "/web/items/ITEM/move?file=2019", Fill: fields{"name": "Then"}, Sends: "POST /folders/ITEM/move.*Then"},
	"file-move":   {Page: "/web/items/ITEM/move?file=2019&into=2020", Sends: "POST /folders/ITEM/move.*2020"},

	"mute":            {Given: withFinding("disk-reserve"), Page: "/web/computer", Sends: "POST /health/mutes/disk-reserve"},
	"policy-undo":     {Given: withFinding(history.MassRemovalCode), Page: "/", Sends: "POST /policy.*replication"},
	"removal-undo":    {Given: withRemoved, Page: "/", Sends: `POST /acts .*restore.*"by"`},
	"trash-accept":    {Given: withFinding(pinset.TrashRequestCode), Page: "/", Sends: "POST /trash/accept"},
	"unlisted-pin":    {Given: withFinding(unlisted.Code), Page: "/", Sends: "POST /unlisted/pin"},
	"unlisted-delete": {Given: withFinding(unlisted.Code), Page: "/", Sends: "POST /unlisted/delete"},

	"follow-cancel": {After: "follow-folder"},
	"sheet-confirm": {Page: "/web/computer/sheet", Fill: fields{"text": "ABC123"}, Sends: "POST /private/sheet.*ABC123"},
	"sheet-add":     {Page: "/web/computer/sheet", Fill: fields{"text": "AGE-SECRET"}, Sends: "POST /private/keys.*AGE-SECRET"},
	"key-save":      {Page: "/web/computer", Sends: "POST /web/computer/key"},
	"member-move":   {Page: "/web/members?do=move&member=" + testPeer("attic").String(), Sends: "GET /web/members.*replace="},
	"replace":       {After: "member-move", Sends: "POST /peers/.*/replace.*step=move"},
	"guest-confirm": {Given: withGuest, Page: "/", Shows: "now a confirmed member"},
	"second-admin":  {Given: withFinding("only-admin"), Page: "/", Fill: fields{"admin": "attic"}, Sends: "POST /peers/.*role=admin"},
	"links-open":    {After: "share", Sends: "POST /shares/open"},
	"links-close":   {After: "links-open", Sends: "POST /shares/close"},

	"plan": {Page: "/web/plan?who=new", Fill: fields{"size": "7"}, Sends: "GET /web/plan.*size=7"},

	"rule-remove": {Given: withRule, Page: "/web/rules", Sends: "DELETE /rules/news"},
	"rule-add":    {Page: "/web/rules", Fill: fields{"id": "news", "copies": "5", "name": "daily*"}, Sends: "POST /rules/news.*daily"},
	"publish":     {Page: "/web/rules", Sends: "POST /state/published"},

	"volunteer-change": {Given: asVolunteer, Page: "/web/sources", Fill: fields{"only": "sea, list:art", "nickname": "Ida"}, Sends: `POST /volunteer.*maps.example.org.*"sea","list:art".*Ida`},

	"inbox-accept":   {Given: withInbox, Page: "/web/follow/inbox?source=Photos", Press: "save", Sends: `POST /inbox.*Photos.*"save":\["1"\]`},
	"source-readers": {Given: withPrivateSource, Page: "/web/sources", Sends: `POST /sources.*"readers":\["\w+"\]`},
	"source-change":  {Given: withSource, Page: "/web/sources", Sends: "DELETE /sources/docs"},
	"source-add":     {Page: "/web/sources", Fill: fields{"address": "/ipns/example.org"}, Sends: "POST /sources.*example.org"},

	"start": {Given: atFirstStart, Page: "/", Fill: fields{"name": "Family"}, Shows: "You are in Family"},
}

func withoutAttic(a *archive) { a.goOffline("attic", time.Now().Add(-50*time.Hour)) }
func withConflict(a *archive) { a.versions[0].Conflict = true }
func withInbox(a *archive) {
	a.inbox = []follow.InboxFile{{ID: "1", Path: "1920/church.jpg", Size: 2e6, From: "Bob", State: follow.FileWaiting},
		{ID: "2", Path: ".profile", Size: 20, From: "Bob", State: follow.FileWaiting, IsRisky: true}}
}

func withSlowDisk(a *archive) { a.unanswered = "POST /sources" }
func asKeeper(a *archive)     { a.members[0].Role = "keeper" }
func withRule(a *archive)     { a.rules = []rules.Listed{{ID: "news"}} }
func asVolunteer(a *archive) {
	a.sources = []follow.Source{{Name: "maps", Kind: volunteer.Kind, Source: "/ipns/maps.example.org", State: follow.StateFollowed, Pins: 1205}}
}

func withSource(a *archive) {
	a.sources = []follow.Source{{Name: "docs", Kind: "name", State: follow.StateSafe}}
}

func withPrivateSource(a *archive) {
	a.sources = []follow.Source{{
		Name: "Papers", Kind: follow.KindFolder, Path: "/papers", Peer: a.members[0].ID, State: follow.StateSafe, IsPrivate: true, Readers: []peer.ID{a.members[1].ID},
	}}
}

func withRemoved(a *archive) { a.removed, a.items = a.items[:massRemoval], a.items[massRemoval:] }

func withOwnFiles(a *archive) {
	a.questions = []pinset.Question{{Code: items.OwnFiles, Text: `version 2 of "Summer" goes, and no other version has "dog.jpg"`}}
}

func withCopies(a *archive) {
	a.questions = []pinset.Question{{Code: items.CopiesStay, Text: `the same content stays in "Summer" as "copy.txt"`}}
}

func withPicture(a *archive) {
	a.files[a.add("sun.jpg", 1000, time.Now()).Pin.CID.String()] = landscape(1)
}

func withFinding(code string) func(*archive) {
	return func(a *archive) {
		a.findings = []health.Finding{{Code: code, Severity: health.Warning, Title: "look at this"}}
	}
}

func refusing(request string) func(*archive) {
	return func(a *archive) { a.refusedOnce = request }
}

func withManyMembers(a *archive) {
	for i := range 20 {
		name := fmt.Sprint("member ", i)
		a.members = append(a.members, pinset.Peer{ID: testPeer(name), Name: name, Role: "writer"})
	}
}

func withFormerAttic(a *archive) {
	a.former = []rights.FormerMember{{ID: testPeer("dead"), Name: "attic"}}
}

func withGuest(a *archive) {
	withFinding("guests-wait")(a)
	a.members[3].Guest = true
}

func atFirstStart(a *archive) {
	a.items = nil
	a.members = a.members[:1]
	a.clusters[0].FirstStart = true
}

func TestEveryFormHasABrowserTest(t *testing.T) {
	own, _ := filepath.Glob("templates/*.html")
	shared, _ := filepath.Glob("../fileview/*.html")
	form := regexp.MustCompile(`(?i)<form\b(?: data-form="([^"]*)")?`)
	seen := map[string]bool{}
	for _, file := range append(own, shared...) {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}

		for i, line := range strings.Split(string(text), "\n") {
			for _, match := range form.FindAllStringSubmatch(line, -1) {
				name := match[1]
				if _, isTested := formUses[name]; !isTested || seen[name] {
					t.Errorf(`%s:%d: begin the form with <form data-form="NAME", and add that new name to formUses`, file, i+1)
				}
				seen[name] = true
			}
		}
	}

	for name := range formUses {
		if !seen[name] {
			t.Errorf("no template has the form %s", name)
		}
	}
}

func withEarlierFolder(a *archive) {
	withSlowDisk(a)
	a.sources = afterDeadLaptop().sources
	a.sources[0].Earlier = &follow.Earlier{Folder: "Photos", Versions: a.sources[0].Versions}
}
