package web_test

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"mime"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/cluster/split"
	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/features/events"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/internal/features/lists"
	"github.com/pinfold/pinfold/internal/features/privacy"
	"github.com/pinfold/pinfold/internal/features/publish"
	"github.com/pinfold/pinfold/internal/features/rules"
	"github.com/pinfold/pinfold/internal/features/unlisted"
	"github.com/pinfold/pinfold/internal/features/volunteer"
	"github.com/pinfold/pinfold/internal/frontend/gateway"
	"github.com/pinfold/pinfold/internal/frontend/web"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

// archive is a fictional cluster. It answers the requests that the web page sends to the
// REST API, so that tests and screenshots can show every state.
type archive struct {
	hasKubo bool // whether the computer has a Kubo; it never changes

	invites []rights.ListedInvite

	onlyAdminsInvite bool

	steward        rights.Steward
	lossWithGuests string
	outcome        rights.Outcome // answer to each change of rights
	made           rights.Change  // the last change of rights that was no dry run

	former    []rights.FormerMember
	clusters  []api.Cluster
	created   api.NewCluster // the last request for a new cluster
	autostart bool
	needed    pinset.Amount // what the others need from this computer

	isTrashElsewhere bool // whether only the second member has the data of removed items

	mu        sync.Mutex
	name      string
	overview  overview.Overview
	items     []overview.Item
	removed   []overview.Item
	rows      []lists.Row        // further rows of the list "art"
	versions  []items.Version    // versions of every item
	questions []pinset.Question  // of every act, and of leaving
	deleted   items.DeletedFiles // of every item
	found     []items.Found      // by every search
	diff      items.VersionDiff  // of every version
	files     map[string]string  // content of each file by its path in the form CID/name
	reads     int                // number of reads that count for the rules on demand
	blocks    int                // number of blocks whose links were read
	sources   []follow.Source
	inbox     []follow.InboxFile
	rules     []rules.Listed
	shares    []gateway.Share
	reachable bool // whether the share port is open
	published []publish.Published
	reported  []volunteer.ReportedCopy
	members   []pinset.Peer
	offline   []peer.ID
	findings  []health.Finding
	joined    api.Join

	linked     []pinset.TreeCluster
	refuse     error // answer to uploads, nil to accept them
	server     *web.Server
	lan        string // address of the page on the local network
	isolated   string // why only computers on the local network can join
	settings   map[string]string
	policy     []pinset.Rule
	paused     time.Time
	free       uint64 // free disk space of this computer
	tokens     []api.MadeToken
	stopped    atomic.Bool // whether the peer does not answer
	disconnect func()      // closes the connections of all browsers
	testEnded  <-chan struct{}
	requests   []string      // method and URL of each request that changed something
	changed    chan struct{} // closed and replaced after each change

	traffic     []string // unless nil: method, URL and body of all requests, also those for the page
	refusedOnce string   // method and path of a request that fails the next time
	refusesAll  bool     // whether all requests that would change something fail
	unanswered  string   // method and path of a request that gets no answer
}

const (
	gb = 1_000_000_000
	tb = 1000 * gb
)

func testCID(text string) cid.Cid {
	h, _ := multihash.Sum([]byte(text), multihash.SHA2_256, -1)
	return cid.NewCidV1(cid.Raw, h)
}

func testPeer(text string) peer.ID {
	h, _ := multihash.Sum([]byte(text), multihash.SHA2_256, -1)
	return peer.ID(h)
}

// harbourStreet returns the archive of a neighbourhood in which everything is safe.
func harbourStreet() *archive {
	a := &archive{name: "Harbour Street photos", changed: make(chan struct{}), free: 530 * gb, settings: map[string]string{
		"name": "study-pc", "region": "Kiel", "household": "", "give": "1 TB", "traffic.day": "0 B", "traffic.month": "300 GB", "traffic.schedule": "22:00-07:00", "ipfs.api": "127.0.0.1:5001"}}
	for _, m := range []struct {
		name, place, role string
		lent, used        uint64
	}{
		{"study-pc", "Kiel", "admin", 1000 * gb, 900 * gb}, {"bilal-nas", "Leeds", "admin", 2400 * gb, 2000 * gb}, {"attic", "Kiel", "writer", 1500 * gb, 1300 * gb},
		{"yuki 雪", "Osaka", "writer", 1500 * gb, 1200 * gb}, {"tomasz-workshop", "Gdańsk", "writer", 900 * gb, 760 * gb},
		{"City Library, Harbour Street branch, reading room", "Kiel", "keeper", 500 * gb, 450 * gb},
		{"Oma’s living room", "Lübeck", "keeper", 300 * gb, 260 * gb}, {"Café Zwölf 📷", "Kiel", "writer", 200 * gb, 150 * gb},
	} {
		a.members = append(a.members, pinset.Peer{ID: testPeer(m.name), Name: m.name, Self: len(a.members) == 0, Connected: true, Agrees: true,
			State: "active", Role: m.role, Connection: pinset.ConnectionDirect, IPFS: pinset.NodeID{Agent: "kubo/0.40.1/"}, Household: m.place, Lent: m.lent, Used: m.used, LastSeen: time.Now()})
	}

	for i, row := range []struct {
		name string
		size uint64
	}{
		{"Street festival 2026, all cameras", 3.4 * gb}, {"Lake house, summer 2019 🌊", 18.4 * gb}, {"Wedding of Aylin and Tom, raw video.mp4", 14.2 * gb},
		{"Minka, the neighbour’s cat, 2014 to 2022 🐈", 31 * gb}, {"Grandpa’s slides 1961–1978, scanned at 4800 dpi, boxes 1 to 14 of 22, colours not corrected yet (Jonas)", 96 * gb},
		{"京都の写真 2016", 7.9 * gb}, {"Kitchen table interviews", 5.8 * gb}, {"Choir, Christmas concert 2011.flac", 0.412 * gb}, {"Recipes from four kitchens.pdf", 0.038 * gb},
		{"صور الحفل ٢٠١٨", 2.2 * gb}, {"House papers", 0.64 * gb}, {"Harbour at night.tif", 1.1 * gb},
	} {
		a.add(row.name, row.size, time.Now().Add(-time.Duration(i*i)*7*time.Hour))
	}
	return a
}

// add adds an item with three copies.
func (a *archive) add(name string, size uint64, created time.Time) *overview.Item {
	it := overview.Item{Pin: pinset.Pin{CID: testCID(name), Name: name, Created: created}}
	it.Answer = judge.Answer{State: pinset.StateSafe, Size: size, Copies: 3, Online: 3, Want: 3}
	for i := range 3 {
		it.Holders = append(it.Holders, a.members[(len(a.items)+i)%len(a.members)].ID)
	}
	a.items = append(a.items, it)
	return &a.items[len(a.items)-1]
}

// change changes the archive and tells the pages that are open.
func (a *archive) change(f func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	f()
	close(a.changed)
	a.changed = make(chan struct{})
}

// lastRequest returns the method and URL of the last request that changed something.
func (a *archive) lastRequest() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.requests[len(a.requests)-1]
}

// goOffline makes a member unreachable. Items then lack the copy of this member.
func (a *archive) goOffline(name string, since time.Time) {
	id := testPeer(name)
	a.offline = append(a.offline, id)
	for i := range a.members {
		if a.members[i].ID == id {
			a.members[i].Connected = false
			a.members[i].Connection = ""
			a.members[i].LastSeen = since
		}
	}

	for i := range a.items {
		it := &a.items[i]
		if at := slices.Index(it.Holders, id); at >= 0 {
			it.Holders = slices.Delete(it.Holders, at, at+1)
			it.State = pinset.StateShortOfCopies
			it.Copies--
			it.Missing = append(it.Missing, judge.MissingCopy{Cause: judge.CauseOffline, Reason: pinset.ReasonOffline, Peer: id, Name: name, Since: since})
		}
	}
}

// state returns the overview that follows from the items.
func (a *archive) state() overview.Overview {
	o := a.overview
	o.Items = len(a.items)
	o.Copies = 3
	o.Fewest = 3
	o.Counts = map[pinset.State]int{}
	o.At = time.Now()
	o.FewestOnline = 3
	obstacles := map[string]*overview.Obstacle{}
	for _, it := range a.items {
		if it.Older && it.State == pinset.StateSafe { // the daemon does not count it either
			o.Items--
			continue
		}
		o.Counts[it.State]++
		o.Fewest = min(o.Fewest, it.Copies)
		o.FewestOnline = o.Fewest
		if slices.Contains(it.Holders, a.members[0].ID) {
			o.Here++
		}
		if it.State == pinset.StateFetching {
			o.Fetching = append(o.Fetching, it)
		}

		for _, m := range it.Missing {
			if m.Cause == judge.CauseFetching {
				o.Left = max(o.Left, m.Left)
				o.Missing += it.Size - m.Progress.Bytes
				continue
			}
			key := string(m.Cause) + m.Name
			if obstacles[key] == nil {
				obstacles[key] = &overview.Obstacle{MissingCopy: m}
			}
			obstacles[key].Items++
			obstacles[key].Bytes += it.Size
			o.NeedSpace += it.Size
			o.NeedAt = []overview.SpaceNeed{{Peer: a.members[0].ID, Self: true, Bytes: o.NeedSpace}}
		}
	}

	for _, b := range obstacles {
		o.Obstacles = append(o.Obstacles, *b)
	}
	slices.SortFunc(o.Obstacles, func(a, b overview.Obstacle) int { return cmp.Or(b.Items-a.Items, strings.Compare(a.Name, b.Name)) })

	o.Findings = a.findings
	switch {
	case len(a.removed) >= massRemoval:
		o.Findings = []health.Finding{{Code: history.MassRemovalCode, Severity: health.Warning, Title: "many pins were removed"}}
	case a.free == 0:
		o.Findings = []health.Finding{{Code: "disk-reserve", Severity: health.Error, Title: "the disk is full"}}
	}
	o.Conclude(judge.Proofs{Counted: judge.Proof{Holds: !o.Counting && !o.Reading}, Heard: judge.Proof{Holds: !o.CutOff}, Reported: judge.Proof{Holds: true}})
	return o
}

// page returns the items that a request for GET /items selects.
func (a *archive) page(r *http.Request) overview.ItemPage {
	q := r.URL.Query()
	page := overview.ItemPage{Counts: map[pinset.State]int{}}
	before, _ := time.Parse(time.RFC3339, q.Get("before"))
	for _, it := range a.items {
		if !before.IsZero() && !it.Pin.Created.Before(before) {
			page.Newer++
			continue
		}
		if ask := (overview.ItemQuery{Search: q.Get("search")}); !ask.Finds(&it.Pin) || it.Older {
			continue
		}

		here := slices.Contains(it.Holders, a.members[0].ID)
		page.All++
		page.Counts[it.State]++
		if here {
			page.Here++
		}

		waits := slices.ContainsFunc(it.Missing, func(m judge.MissingCopy) bool { return m.Peer.String() == q.Get("peer") })
		otherState := q.Get("state") != "" && !strings.Contains(q.Get("state"), it.State.String())
		elsewhere := q.Get("here") == "true" && !here
		otherPeer := q.Get("peer") != "" && !waits
		if otherState || elsewhere || otherPeer {
			continue
		}
		page.Items = append(page.Items, it)
	}

	page.Total = len(page.Items)
	slices.SortStableFunc(page.Items, func(a, b overview.Item) int {
		switch overview.ItemOrder(q.Get("sort")) {
		case overview.ItemsByName:
			return strings.Compare(a.Pin.Name, b.Pin.Name)
		case overview.ItemsLargest:
			return cmp.Compare(b.Size, a.Size)
		case overview.ItemsOldest:
			return a.Pin.Created.Compare(b.Pin.Created)
		}
		return b.Pin.Created.Compare(a.Pin.Created)
	})

	var offset, limit int
	_, _ = fmt.Sscan(q.Get("offset"), &offset)
	_, _ = fmt.Sscan(q.Get("limit"), &limit)
	page.Items = page.Items[min(offset, len(page.Items)):min(offset+cmp.Or(limit, 50), len(page.Items))]
	return page
}

// note adds a request to a.traffic.
func (a *archive) note(r *http.Request) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.traffic != nil {
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(strings.NewReader(string(body)))
		a.traffic = append(a.traffic, fmt.Sprintf("%s %s %s", r.Method, r.URL, body))
	}
}

// obstruct handles the requests a.refusedOnce and a.unanswered, and reports whether r was one.
func (a *archive) obstruct(w http.ResponseWriter, r *http.Request) bool {
	request := r.Method + " " + r.URL.Path
	a.mu.Lock()
	isUnanswered := request == a.unanswered && !a.refusesAll
	a.mu.Unlock()
	if isUnanswered {
		select {
		case <-r.Context().Done():
		case <-a.testEnded: // the page does not cancel what it runs in the background
		}
		return true
	}

	a.mu.Lock()
	defer a.mu.Unlock()
	if request != a.refusedOnce && (!a.refusesAll || r.Method == http.MethodGet) {
		return false
	}
	a.refusedOnce = ""
	problem := api.NewProblem(pinset.Errorf(pinset.KindRefused, "this is too much"), 0)
	w.WriteHeader(problem.Status)
	_ = json.NewEncoder(w).Encode(problem)
	return true
}

// ServeHTTP answers the requests of the web page to the REST API.
func (a *archive) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	a.note(r)
	if a.obstruct(w, r) {
		return
	}
	if r.URL.Path == "/overview" && r.URL.Query().Has("follow") {
		a.follow(w, r)
		return
	}
	if path, found := strings.CutPrefix(r.URL.Path, "/data/"); found {
		a.data(w, r, path)
		return
	}

	a.mu.Lock()
	defer a.mu.Unlock()
	if r.Method != http.MethodGet {
		a.requests = append(a.requests, r.Method+" "+r.URL.String())
	}
	if r.Method+" "+r.URL.Path == "GET /lists/art" {
		for _, row := range a.rows {
			_ = json.NewEncoder(w).Encode(row)
		}
	}
	if a.answerFolder(w, r) || answerLists(w, r) {
		return
	}

	var lines []any
	switch path := r.Method + " " + r.URL.Path; path {
	case "GET /overview":
		lines = append(lines, a.state())
	case "GET /items":
		lines = append(lines, a.page(r))
	case "GET /id":
		lines = append(lines, api.Peer{Peer: a.members[0], ClusterName: a.name, ClusterID: "fictional", Peers: []peer.ID{a.members[0].ID, testPeer("attic")}})
	case "GET /peers":
		for _, m := range a.members {
			for _, it := range a.items {
				if slices.Contains(it.Holders, m.ID) || slices.ContainsFunc(it.Missing, func(c judge.MissingCopy) bool { return c.Peer == m.ID && c.Cause == judge.CauseOffline }) {
					m.Held++
				}
			}
			lines = append(lines, api.Peer{Peer: m})
		}
	case "GET /agreement":
		lines = append(lines, pinset.Agreement{Members: len(a.members), Online: len(a.members) - len(a.offline), Offline: a.offline})
	case "GET /capacity":
		c := pinset.Capacity{Members: len(a.members)}
		for i, m := range a.members {
			c.Lent += m.Lent
			c.Used += m.Used
			c.Usable = append(c.Usable, pinset.Fit{Replication: i + 1})
		}
		for i := range c.Usable {
			c.Usable[i].Bytes = c.Lent / uint64(i+1)
		}
		c.Free = (c.Lent - min(c.Lent, c.Used)) / 3
		lines = append(lines, c)
	case "GET /removed":
		holder := a.members[0].ID
		if a.isTrashElsewhere {
			holder = a.members[1].ID
		}
		for _, it := range a.removed {
			lines = append(lines, history.Removed{Pin: it.Pin, By: a.members[0].ID, At: time.Now(), RestorableUntil: time.Now().Add(30 * 24 * time.Hour),
				Holders: []peer.ID{holder}, DataUntil: time.Now().Add(7 * 24 * time.Hour)})
		}
	case "POST /unlisted/pin", "POST /unlisted/delete":
		lines = append(lines, unlisted.Result{Items: 1})
	case "GET /removed/mass":
		if len(a.removed) == 0 {
			lines = append(lines, []history.MassRemoval{{Since: time.Now(), OldReplication: "3"}})
			break
		}
		lines = append(lines, []history.MassRemoval{{By: a.members[1].ID, Name: "attic", Since: time.Now(), Pins: len(a.removed), Of: uint64(len(a.items) + len(a.removed))}})
	case "POST /health/mutes/disk-reserve":
		lines = append(lines, health.Finding{State: health.Muted})
	case "POST /trash/accept":
		a.findings = nil
		lines = append(lines, history.Accepted{Amount: pinset.Amount{Copies: 1, Bytes: 2 * gb}, Erasure: pinset.Erased})
	case "POST /trash/empty":
		if a.isTrashElsewhere {
			lines = append(lines, history.Emptied{})
			break
		}
		a.removed = nil
		lines = append(lines, history.Emptied{Members: []history.EmptiedAt{
			{Peer: a.members[0].ID, Name: "study-pc", Freed: pinset.Amount{Copies: 1, Bytes: 2 * gb}, Erasure: pinset.Erased},
			{Peer: a.members[1].ID, Name: "attic", Error: "offline"},
		}})
	case "POST /acts/plan", "POST /acts":
		lines = a.answerAct(r)
	case "GET /private/sheet":
		lines = append(lines, privacy.Sheet{Text: "# pinfold key sheet\n\nAGE-SECRET-KEY-PQ-1" + strings.Repeat("Q", 52) + "ABC123\n", Unconfirmed: []string{"PINFOLD-KEY-2"}, IsOutdated: true})
	case "POST /private/sheet", "POST /private/keys":
		lines = append(lines, struct{}{})
	case "GET /private/copies":
		lines = append(lines, []privacy.Copies{{Version: a.items[0].Pin, Paths: [][]byte{[]byte("2019/July/diary.txt")}, Text: `all members can read files of your private "Diary"`}})
	case "GET /withdrawals":
		p := a.items[0].Pin
		lines = append(lines, []items.Withdrawal{{ID: "abc", Item: p.Name, Path: "private/tax.pdf", By: a.members[0].ID, At: time.Now(), Left: items.Left{Newest: p, Removable: []pinset.Pin{p}},
			Replaced: []pinset.Pin{p}, Holders: []peer.ID{a.members[0].ID}, Unknown: []peer.ID{a.members[1].ID}}})
	case "DELETE /withdrawals/abc":
	case "GET /acts/questions":
		lines = append(lines, []pinset.Question{})
	case "GET /new-computers":
		lines = append(lines, []rights.NewComputer{{ID: testPeer("attic"), Ref: "attic", Old: testPeer("dead"), Name: "attic", InvitedBy: "bilal-nas", MayAnswer: true}})
	case "GET /replacement":
		plan := rights.ReplacementPlan{Old: testPeer("attic"), Name: "attic", Step: rights.StepMove}
		if r.URL.Query().Get("of") == testPeer("dead").String() {
			plan = rights.ReplacementPlan{Old: testPeer("dead"), Name: "attic", Step: rights.StepEvict, Question: "Have you heard this from attic in person?"}
		}
		lines = append(lines, plan)
	case "POST /peers/" + testPeer("dead").String() + "/replace", "POST /peers/" + testPeer("attic").String() + "/replace":
		lines = append(lines, rights.ReplacementPlan{Old: testPeer("dead"), Name: "attic", Step: rights.Step(r.URL.Query().Get("step"))})
	case "GET /steward":
		lines = append(lines, a.steward)
	case "POST /rights":
		var change rights.Change
		_ = json.NewDecoder(r.Body).Decode(&change)
		if !change.DryRun {
			a.changeRights(change)
		}
		outcome := a.outcome
		if change.Guests == rights.DropGuests {
			outcome.Loss = cmp.Or(a.lossWithGuests, outcome.Loss)
		}
		lines = append(lines, outcome)
	case "GET /invites":
		list := rights.InviteList{Invites: a.invites, Former: a.former}
		if role := a.members[0].Role; role == "admin" || role == "writer" && !a.onlyAdminsInvite {
			list.Roles = []string{"writer", "keeper", "observer"}
		}
		lines = append(lines, list)
	case "DELETE /invites/a3f9ab":
		a.invites = nil
	case "POST /cluster/invite":
		uses, _ := strconv.ParseUint(r.URL.Query().Get("uses"), 10, 64)
		a.invites = []rights.ListedInvite{{ID: "a3f9ab", By: "study-pc", Role: "writer", Uses: uses, State: "open", MayClose: true}}
		lines = append(lines, pinset.Invite{ID: "a3f9ab", Text: "pinfold1" + strings.Repeat("mz4kq7d2xw", 200), Short: "pinfold1" + strings.Repeat("mz4kq7d2xw", 60), LocalOnly: a.isolated})
	case "POST /cluster/secret/rotate":
		lines = append(lines, rights.Rotated{})
	case "GET /events":
		for i := range 20 {
			if limit := r.URL.Query().Get("limit"); limit == "" || i >= 4 {
				lines = append(lines, health.Event{Time: time.Now(), Text: fmt.Sprintf("yuki 雪 added %d items", i+3), Severity: health.Info})
			}
		}
	case "GET /plan":
		lines = append(lines, a.plan(r))
	case "GET /tree":
		lines = append(lines, append([]pinset.TreeCluster{{Name: a.name, Members: len(a.members), Online: len(a.members) - len(a.offline)}}, a.linked...))
	case "GET /policy", "POST /policy":
		lines = append(lines, a.policy)
	case "GET /volunteer":
		lines = append(lines, volunteer.Share{Settings: volunteer.Settings{Address: "/ipns/maps.example.org"}, Archive: "Maps", Items: 1204, Total: 12408, Bytes: 49 * gb})
	case "POST /volunteer":
	case "GET /inbox/Photos", "POST /inbox":
		lines = append(lines, a.inbox)
	case "GET /sources":
		lines = append(lines, a.sources)
	case "POST /sources":
		var ask follow.SourceRequest
		_ = json.NewDecoder(r.Body).Decode(&ask)
		a.sources = append(a.sources, follow.Source{Name: ask.Name, Kind: "name", Source: ask.Source, State: follow.StateSafe})
		if !strings.HasPrefix(ask.Source, "/ipns/") {
			added := &a.sources[len(a.sources)-1]
			added.Kind = follow.KindFolder
			added.Source = "folder at study-pc"
			added.Path = ask.Source
			added.Peer = a.members[0].ID
		}
		lines = append(lines, a.sources[len(a.sources)-1])
	case "POST /sources/docs":
		lines = append(lines, a.sources[len(a.sources)-1])
	case "DELETE /sources/docs":
		a.sources = a.sources[:len(a.sources)-1]
	case "GET /shares":
		lines = append(lines, gateway.Shares{Shares: a.shares, Reach: a.reach(), TooOld: []string{"attic"}})
	case "POST /shares/open", "POST /shares/close":
		a.reachable = strings.HasSuffix(r.URL.Path, "open")
		lines = append(lines, a.reach())
	case "POST /shares":
		var ask gateway.ShareRequest
		_ = json.NewDecoder(r.Body).Decode(&ask)
		id := pinset.V1(a.items[0].Pin.CID)
		key := testCID("key of " + ask.Path)
		name := a.items[0].Pin.Name + strings.TrimPrefix(ask.Path, a.items[0].Pin.CID.String())
		a.shares = append(a.shares, gateway.Share{CID: key, Data: testCID(a.files[ask.Path]), Root: id, Name: ask.Path, Names: []string{name}, MakerName: "attic",
			URL: "http://127.0.0.1:8081/share/" + key.String(), Expires: time.Now().Add(time.Duration(ask.DefaultExpireIn) * time.Second)})
		lines = append(lines, gateway.Shares{Shares: a.shares})
	case "GET /rules":
		lines = append(lines, a.rules)
	case "POST /rules/news":
		added := rules.Listed{ID: "news", Pins: 2, Bytes: gb}
		_ = json.NewDecoder(r.Body).Decode(&added.Rule)
		a.rules = append(a.rules, added)
		lines = append(lines, added)
	case "DELETE /rules/news":
		a.rules = a.rules[:len(a.rules)-1]
	case "GET /state/published":
		lines = append(lines, a.published)
	case "POST /state/published":
		a.published = []publish.Published{{Name: "/ipns/" + testKey, By: a.members[0].Name}}
		lines = append(lines, a.published[0])
	case "DELETE /state/published":
		a.published = nil
	case "POST /name-conflicts":
		var names []cluster.NewName
		_ = json.NewDecoder(r.Body).Decode(&names)
		conflicts := []pinset.Pin{}
		for _, it := range a.items {
			if it.Pin.Name == names[0].Name {
				conflicts = append(conflicts, it.Pin)
			}
		}
		lines = append(lines, conflicts)
	case "POST /add":
		a.upload(w, r)
		return

	case "GET /history":
		lines = append(lines, a.samples())
	case "GET /find":
		for _, f := range a.found {
			lines = append(lines, f)
		}
	case "GET /tokens":
		tokens := []api.Token{}
		for _, t := range a.tokens {
			tokens = append(tokens, t.Token)
		}
		lines = append(lines, tokens)
	case "POST /tokens":
		var ask api.NewToken
		_ = json.NewDecoder(r.Body).Decode(&ask)
		ask.ID = fmt.Sprint("id", len(a.tokens))
		ask.Created = time.Now()
		a.tokens = append(a.tokens, api.MadeToken{Token: ask.Token, Text: "secret-" + ask.ID})
		lines = append(lines, a.tokens[len(a.tokens)-1])
	default:
		if strings.HasPrefix(path, "GET /versions/") && strings.HasSuffix(path, "/deleted") {
			lines = append(lines, a.deleted)
		} else if strings.HasPrefix(path, "GET /versions/") && strings.HasSuffix(path, "/diff") {
			lines = append(lines, a.diff)
		} else if strings.HasPrefix(path, "GET /versions/") {
			versions := append([]items.Version{}, a.versions...)
			for i := range versions {
				versions[i].Pin.Number = uint64(i)
			}
			lines = append(lines, versions)
		} else if strings.HasPrefix(path, "GET /allocations/") && strings.HasSuffix(path, "/volunteers") {
			lines = append(lines, a.reported)
		} else if strings.HasPrefix(path, "GET /split-pins/") {
			lines = append(lines, split.FileAtRisk{Path: "1998/summer.mkv", Copies: 1, Online: 1, Reachable: true}, split.FileAtRisk{Path: "2003/lake.mkv", Copies: 1})
		} else if name, found := strings.CutPrefix(path, "GET /items/"); found {
			for _, it := range a.items {
				if it.Pin.CID.String() == name {
					lines = append(lines, it)
				}
			}
		}
		if id, found := strings.CutPrefix(path, "GET /pins/"); found {
			s := api.Status{CID: id}
			for _, it := range a.items {
				if it.Pin.CID.String() == id {
					s.Pins = append(s.Pins, it.Pin)
				}
			}
			lines = append(lines, s)
		}
		if id, found := strings.CutPrefix(path, "POST /pins/"); found {
			for i, it := range a.items {
				if it.Pin.CID.String() == id {
					a.items[i].Pin.Name = cmp.Or(r.URL.Query().Get("name"), it.Pin.Name)
					lines = append(lines, a.items[i].Pin)
				}
			}
		}
		if key, found := strings.CutPrefix(path, "DELETE /shares/"); found {
			a.shares = slices.DeleteFunc(a.shares, func(s gateway.Share) bool { return s.CID.String() == key })
		}
		if strings.HasPrefix(path, "DELETE /shares/") || strings.HasPrefix(path, "POST /clusters/") {
			lines = append(lines, struct{}{})
		}
		if id, found := strings.CutPrefix(path, "DELETE /tokens/"); found {
			a.tokens = slices.DeleteFunc(a.tokens, func(t api.MadeToken) bool { return t.ID == id })
			w.WriteHeader(http.StatusNoContent)
			return
		}
		if id, found := strings.CutPrefix(r.URL.Path, "/mirrors/"); found {
			i := slices.IndexFunc(a.members, func(m pinset.Peer) bool { return m.ID.String() == id })
			a.members[i].Mirrored = r.Method == http.MethodPost
			w.WriteHeader(http.StatusNoContent)
			return
		}
		if line := a.computer(r); line != nil {
			if p, failed := line.(api.Problem); failed {
				w.WriteHeader(p.Status)
			}
			lines = append(lines, line)
		}
		if id, found := strings.CutPrefix(path, "GET /allocations/"); found && !strings.HasSuffix(id, "/volunteers") {
			i := slices.IndexFunc(a.items, func(it overview.Item) bool { return it.Pin.CID.String() == id })
			lines = append(lines, a.items[i].Pin)
		}
		if rest, found := strings.CutPrefix(r.URL.Path, "/peers/"); found {
			id, change, _ := strings.Cut(rest, "/")
			if err := a.changeMember(r, id, change); err == nil {
				w.WriteHeader(http.StatusNoContent)
				return
			}
		}
		if lines == nil {
			problem := api.NewProblem(pinset.NotFound("%s: the fictional archive does not answer this", path), 0)
			w.WriteHeader(problem.Status)
			lines = append(lines, problem)
		}
	}

	for _, line := range lines {
		text, err := api.Marshal(line)
		if err != nil {
			panic(err)
		}
		_, _ = w.Write(append(text, '\n'))
	}
}

// otherData is the content of an entry of archive.files that can only be read as a CAR file.
const otherData = "blocks of dag-cbor"

// data answers like GET /data/{path} of the REST API.
func (a *archive) data(w http.ResponseWriter, r *http.Request, path string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	path = a.pathOf(path)
	file, isFile := a.files[path]
	switch kind := r.URL.Query().Get("type"); {
	case r.URL.Query().Get("format") == "links":
		a.blocks++
		for _, e := range a.folderPage(path, url.Values{"limit": {"1000"}}).Entries {
			line, _ := api.Marshal(api.Link{Name: e.Name, CID: testCID(path + "/" + e.Name).String(), Size: e.Size})
			_, _ = w.Write(append(line, '\n'))
		}
	case r.URL.Query().Get("format") == "list":
		for _, name := range slices.Sorted(maps.Keys(a.files)) {
			if name, found := strings.CutPrefix(name, path+"/"); found {
				line, _ := api.Marshal(api.NewLink(pinset.Link{Name: name, CID: testCID(name), Size: uint64(len(a.files[path+"/"+name]))}))
				_, _ = w.Write(append(line, '\n'))
			}
		}
	case file == otherData && r.URL.Query().Get("format") != "car":
		w.WriteHeader(http.StatusBadRequest)
		_ = json.NewEncoder(w).Encode(api.NewProblem(pinset.Invalid("%s is neither a file nor a directory", path).WithCause(pinset.ErrOtherData), 0))
	case r.URL.Query().Get("format") == "stat":
		isDir := slices.ContainsFunc(slices.Collect(maps.Keys(a.files)), func(name string) bool { return strings.HasPrefix(name, path+"/") })
		if !isFile && !isDir {
			w.WriteHeader(http.StatusNotFound)
			_ = json.NewEncoder(w).Encode(api.NewProblem(pinset.NotFound("data is missing"), 0))
			return
		}
		line, _ := api.Marshal(api.Link{CID: testCID(file).String(), Dir: isDir, Size: uint64(len(file))})
		_, _ = w.Write(line)
	default:
		if !r.URL.Query().Has("preview") {
			a.reads++
		}
		w.Header().Set("Content-Type", cmp.Or(kind, "application/octet-stream"))
		offset, _ := strconv.Atoi(r.URL.Query().Get("offset"))
		_, _ = io.WriteString(w, file[offset:])
	}
}

// pathOf returns the path to which the CID of a link leads. It returns other texts as they are.
func (a *archive) pathOf(text string) string {
	if strings.Contains(text, "/") {
		return text
	}
	for file := range a.files {
		for end := len(file); end > 0; end = strings.LastIndex(file[:end], "/") {
			if testCID(file[:end]).String() == text {
				return file[:end]
			}
		}
	}
	return text
}

// upload answers like POST /add of the REST API.
func (a *archive) upload(w http.ResponseWriter, r *http.Request) {
	if a.refuse != nil {
		problem := api.NewProblem(a.refuse, 0)
		w.WriteHeader(problem.Status)
		_ = json.NewEncoder(w).Encode(problem)
		return
	}

	parts, err := r.MultipartReader()
	if err != nil {
		panic(err)
	}

	name := ""
	bytes := int64(0)
	for part, err := parts.NextPart(); err == nil; part, err = parts.NextPart() {
		_, params, _ := mime.ParseMediaType(part.Header.Get("Content-Disposition"))
		path, _ := url.QueryUnescape(params["filename"])
		name, _, _ = strings.Cut(path, "/")
		n, _ := io.Copy(io.Discard, part)
		bytes += n
		a.requests = append(a.requests, fmt.Sprintf("%s has %d bytes", path, n))
	}

	it := a.add(name, uint64(bytes), time.Now())
	it.State = pinset.StateFetching
	it.Copies = 1
	it.Missing = []judge.MissingCopy{{Cause: judge.CauseFetching, Reason: pinset.ReasonFetching, Name: "bilal-nas", Peer: testPeer("bilal-nas")}}
	added := api.Added{Name: name}
	if r.URL.Query().Has("version-of") {
		added.Warning = `the new version lacks "bob.jpg"`
	}
	_ = json.NewEncoder(w).Encode([]api.Added{added})
}

// move moves an item between the items and the removed items, and returns its pin.
func (a *archive) move(id string, from, to *[]overview.Item) pinset.Pin {
	i := slices.IndexFunc(*from, func(it overview.Item) bool { return it.Pin.CID.String() == id })
	it := (*from)[i]
	*from, *to = slices.Delete(*from, i, i+1), append(*to, it)
	return it.Pin
}

// samples returns the history of 30 days in which the archive has grown, and in which
// items were short of copies twice.
func (a *archive) samples() (out []events.Sample) {
	now := a.state()
	for day := 30; day >= 0; day-- {
		s := events.Sample{Time: time.Now().Add(-time.Duration(day) * 24 * time.Hour), Items: now.Items, Safe: now.Items}
		for _, m := range a.members {
			s.Lent += m.Lent
			s.Used += m.Used * uint64(100-day) / 100
		}

		switch day {
		case 21, 20, 19:
			s.Safe -= []int{3, 9, 5}[21-day]
		case 0:
			s.Safe = now.Counts[pinset.StateSafe]
		}

		if day > 22 && len(a.members) > 1 {
			s.Lent -= a.members[1].Lent / 2
		}
		out = append(out, s)
	}
	return out
}

func (a *archive) follow(w http.ResponseWriter, r *http.Request) {
	for {
		a.mu.Lock()
		line, _ := api.Marshal(a.state())
		changed := a.changed
		a.mu.Unlock()
		if _, err := w.Write(append(line, '\n')); err != nil {
			return
		}

		w.(http.Flusher).Flush()
		select {
		case <-changed:
		case <-r.Context().Done():
			return
		}
	}
}

// throughSocket returns the context of a request of `pinfold web`.
func throughSocket(t *testing.T) context.Context {
	return api.WithCaller(t.Context(), api.Caller{Local: true})
}

// addToken makes the token of a session.
func (a *archive) addToken(_ context.Context, t api.Token, _ string) (string, api.Token, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	t.ID = fmt.Sprint("id", len(a.tokens))
	t.Created = time.Now()
	a.tokens = append(a.tokens, api.MadeToken{Token: t, Text: "secret-" + t.ID})
	return "secret-" + t.ID, t, nil
}

// authorise accepts the tokens of all sessions.
func (a *archive) authorise(_ context.Context, token string) (httpserver.Grant, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, t := range a.tokens {
		if t.Text == token {
			var grant httpserver.Grant
			for _, scope := range t.Scopes {
				grant.Scopes = append(grant.Scopes, pinset.Scope(scope))
			}
			return grant, nil
		}
	}
	return httpserver.Grant{}, pinset.Errorf(pinset.KindUnauthorised, "unknown token")
}

// site is the web server for the browser. All tests share it, because a browser needs half
// a second to open a page at another address.
var site = sync.OnceValue(func() *httptest.Server {
	return httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { served.Load().(http.HandlerFunc)(w, r) }))
})

// served is the http.HandlerFunc of the archive that the current test shows.
var served atomic.Value

// serve shows the web page of an archive on the site and returns the page's address.
func serve(t *testing.T, a *archive) (address string, page *web.Server) {
	t.Helper()
	a.testEnded = t.Context().Done()
	rest := httptest.NewServer(a)
	t.Cleanup(rest.Close)
	addrs := func() []string {
		a.mu.Lock()
		defer a.mu.Unlock()
		return strings.Fields(site().URL + " " + a.lan)
	}

	page = web.New(web.Config{API: restclient.New(rest.URL, ""), Authorise: a.authorise, AddToken: a.addToken, Addrs: addrs, Clusters: a.clusterNames,
		HasKubo: func(context.Context) bool { return a.hasKubo },
		Key:     func() ([]byte, error) { return []byte("the key"), nil }, KeyFile: "pinfold-test.key", ID: "test", Log: slog.New(slog.DiscardHandler)})
	both := http.NewServeMux()
	both.Handle("/", page)
	both.HandleFunc("/favicon.ico", func(http.ResponseWriter, *http.Request) {}) // the browser asks for it some time after it has opened a file
	both.Handle("/data/", a)
	both.Handle("/add", a)
	both.Handle("/folders/", a)
	both.Handle("/name-conflicts", a)
	both.HandleFunc("/health", func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "{}") }) // a slow upload asks why
	both.HandleFunc("/axe.js", func(w http.ResponseWriter, r *http.Request) { http.ServeFile(w, r, "testdata/axe.min.js") })
	both.HandleFunc("/empty", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cross-Origin-Opener-Policy", "same-origin") // like all pages, so that the browser keeps its process
		_, _ = io.WriteString(w, `<!doctype html><link rel="icon" href="data:,">`)
	})
	served.Store(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if a.stopped.Load() {
			panic(http.ErrAbortHandler) // closes the connection without an answer
		}
		r = page.StripPrefix(r)
		a.note(r)
		both.ServeHTTP(w, r)
	}))

	a.server = page
	a.disconnect = site().CloseClientConnections
	return site().URL, page
}

// stop makes the peer of an archive stop or start.
func (a *archive) stop(yes bool) {
	a.stopped.Store(yes)
	a.disconnect()
}
