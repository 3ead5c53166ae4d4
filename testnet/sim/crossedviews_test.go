//go:build secondtier

package sim_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"html"
	"io"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/pinset"
)

// The crossed test reads the views as a script would, with its own types and words. So a change of
// what pinfold tells people also needs a change of this file.

// statesWorstFirst are the states of an item.
var statesWorstFirst = []string{
	"lost", "no_copy_online", "refused", "short_of_copies", "unknown", "waiting", "fetching", "not_found", "partly_found", "safe",
}

// healthyVerdicts are those with which `pinfold health` succeeds.
var healthyVerdicts = []string{"ok", "noted", "busy"}

// shown is what all views say about an item in the same way.
type shown struct {
	State   string
	Until   time.Time
	Omitted int
}

// shownItem is an element of /items.
type shownItem struct {
	shown
	Pin     struct{ CID, Name string }
	List    *struct{ Name string }
	Path    *pinset.PathStatus
	Copies  int
	Remnant *struct{ Copies, Short int }
}

// shownPin is a line of /pins.
type shownPin struct {
	shown
	CID  string
	Path *pinset.PathStatus
}

// shownRow is a line of /lists/NAME.
type shownRow struct {
	shown
	Address, CID string
	Copies       int
}

type shownList struct {
	Name, State string
	Counts      tally
}

type shownOverview struct {
	State, Verdict, Title string
	Counts                tally
	Ending                struct {
		Items int
		First time.Time
	}
}

type shownHealth struct {
	OK, Ready bool
	Verdict   string
	Entries   []shownFinding
}

// onlyOffersSpace reports whether there are warnings, and all say how a full member can free some space.
func (h shownHealth) onlyOffersSpace() bool {
	alarms := slices.DeleteFunc(slices.Clone(h.Entries), func(f shownFinding) bool { return !isAlarm(f.Severity) })
	return len(alarms) > 0 && !slices.ContainsFunc(alarms, func(f shownFinding) bool { return f.Code != "trash" && f.Code != "old-versions" })
}

type shownFinding struct{ Code, Severity, Title string }

type shownEvent struct {
	Time                          time.Time
	Code, Problem, Severity, Text string
}

// tally has a number for each state or verdict.
type tally map[string]int

// names returns the sorted names whose number is not 0.
func (t tally) names() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(t)), func(name string) bool { return t[name] == 0 })
}

func (t tally) equals(other tally) bool {
	differs := func(name string) bool { return t[name] != other[name] }
	return !slices.ContainsFunc(slices.Concat(t.names(), other.names()), differs)
}

// worst returns the worst state that has a number.
func (t tally) worst() string {
	for _, state := range statesWorstFirst {
		if t[state] > 0 {
			return state
		}
	}
	return "safe"
}

// get returns the response of the peer's API or web page.
func (c *computer) get(path string, cookies ...*http.Cookie) (status int, body []byte) {
	r, err := http.NewRequestWithContext(c.w.t.Context(), http.MethodGet, "http://pinfold"+path, nil)
	c.w.must(err)
	r.Header.Set("Accept", "application/json")
	for _, cookie := range cookies {
		r.AddCookie(cookie)
	}

	response, err := (&http.Transport{DialContext: c.dial, DisableKeepAlives: true}).RoundTrip(r)
	c.w.must(err)
	defer response.Body.Close()
	body, err = io.ReadAll(response.Body)
	c.w.must(err)
	return response.StatusCode, body
}

// viewLines returns the JSON values of a view. It returns none if the peer does not know the item or list.
func viewLines[T any](c *computer, path string) (all []T) {
	c.w.t.Helper()
	status, body := c.get(path)
	if status == http.StatusNotFound {
		return nil
	}
	if status >= http.StatusMultipleChoices {
		c.w.t.Fatalf("view: %s of %s answers %d: %s", path, c, status, body)
	}

	for lines := json.NewDecoder(bytes.NewReader(body)); lines.More(); {
		var line T
		c.w.must(lines.Decode(&line))
		all = append(all, line)
	}
	return all
}

// view is like viewLines for a view with one value.
func view[T any](c *computer, path string) (value T) {
	c.w.t.Helper()
	if all := viewLines[T](c, path); len(all) > 0 {
		return all[0]
	}
	return value
}

// items returns the items that match a search. Only a search shows the rows of lists.
func (c *computer) items(search string) []shownItem {
	return view[struct{ Items []shownItem }](c, "/items?limit=1000&search="+search).Items
}

// dataOf returns the target of an alias, or else the CID itself. It returns cid.Undef for a list.
func dataOf(k string, path *pinset.PathStatus) cid.Cid {
	if path != nil && path.Target != "" {
		k = path.Target
	}
	data, _ := cid.Decode(k)
	return data
}

// gauge returns the values of a metric by its only label.
func gauge(metrics []byte, name string) tally {
	values := tally{}
	for line := range bytes.Lines(metrics) {
		if bytes.HasPrefix(line, []byte(name+"{")) {
			_, rest, _ := strings.Cut(string(line), `="`)
			label, number, _ := strings.Cut(rest, `"} `)
			values[label], _ = strconv.Atoi(strings.TrimSpace(number))
		}
	}
	return values
}

var (
	pageBody    = regexp.MustCompile(`<body class="([^"]*)"(?: data-verdict="(\w*)")?`)
	pageHeading = regexp.MustCompile(`(?s)<h1>(.*?)</h1>`)
)

// shownPage is the top of the web page with the overview.
type shownPage struct {
	classes          []string
	verdict, heading string
}

// logIn returns the path of the web page, and its cookie. These peers have no address for a login link, so it makes the cookie itself.
func (c *computer) logIn() (string, *http.Cookie) {
	if c.session == "" {
		made, err := c.api.AddToken(c.w.t.Context(), api.Token{Note: "browser", Scopes: []string{string(pinset.ScopeAdmin)}}, "")
		c.w.must(err)
		c.session = made.ID + "." + made.Text
	}
	_, token, _ := strings.Cut(c.session, ".")
	prefix := sha256.Sum256([]byte("pinfold web prefix\x00" + token))
	name := sha256.Sum256([]byte(c.dir))
	return fmt.Sprintf("/session/%x/", prefix[:16]), &http.Cookie{Name: fmt.Sprintf("pinfold-%x", name[:4]), Value: c.session}
}

// page opens the overview.
func (c *computer) page() shownPage {
	status, markup := c.get(c.logIn())
	body := pageBody.FindSubmatch(markup)
	heading := pageHeading.FindSubmatch(markup)
	if status != http.StatusOK || body == nil || heading == nil {
		c.w.t.Fatalf("view: the page of %s answers %d: %s", c, status, markup)
	}
	return shownPage{classes: strings.Fields(string(body[1])), verdict: string(body[2]), heading: html.UnescapeString(string(heading[1]))}
}

// inspection is one look at all views of one member.
type inspection struct {
	c     *computer
	truth truth

	complaints []string
	reassures  bool // a view calls something safe that is not
}

// viewTime is how long the members may take to agree on bad news, and to send its notification.
const viewTime = 15 * time.Minute

// expectViews waits until all views of all living members tell the truth. A false "safe" must end
// as soon as the reports have arrived.
func (x *crossing) expectViews() {
	x.t.Helper()
	began := time.Now()
	x.await(viewTime, func() string {
		for _, c := range x.living {
			in := inspection{c: c, truth: x.truthFor(c)}
			in.checkAll()
			if len(in.complaints) == 0 {
				continue
			}

			text := strings.Join(in.complaints, "\n")
			if in.reassures && time.Since(began) > reportTime {
				x.t.Fatal(text, "\n", x.describe())
			}
			return text
		}
		return ""
	})
	x.note("all views are right")
}

func (in *inspection) complain(view, format string, args ...any) {
	text := fmt.Sprintf("view: %s of %s ", view, in.c) + fmt.Sprintf(format, args...)
	if !slices.Contains(in.complaints, text) {
		in.complaints = append(in.complaints, text)
	}
}

func (in *inspection) checkAll() {
	listed := in.checkItems(in.checkLists())
	in.checkPins(listed)

	o := view[shownOverview](in.c, "/overview")
	h := view[shownHealth](in.c, "/health")
	if in.truth.isSpaceShort && slices.Contains(in.truth.verdicts, "noted") && h.onlyOffersSpace() {
		in.truth.verdicts = []string{"attention"}
	}

	in.checkOverview(o, listed)
	in.checkMetrics(o)
	in.checkHealth(h, o.Verdict)
	in.checkPage(o)
	in.checkNotifications()
}

// checkItem compares what a view says about some data with the truth, and reports whether that is
// known. It is not for the ballast and the published list.
func (in *inspection) checkItem(view string, k cid.Cid, said shown) (isKnown bool) {
	want, isKnown := in.truth.items[k]
	if !isKnown {
		return false
	}

	if !want.allows(said.State) {
		in.complain(view, "calls %s %q, but it is %q", want.name, said.State, want.state)
		in.reassures = in.reassures || said.State == "safe"
	}
	if want.isOlder {
		return true
	}

	if said.Until.Sub(want.until).Abs() > time.Minute {
		in.complain(view, "keeps %s until %s, but its date is %s", want.name, dateOf(said.Until), dateOf(want.until))
	}
	if said.Omitted != want.omitted {
		in.complain(view, "says that %s lacks %d entries, but it lacks %d", want.name, said.Omitted, want.omitted)
	}
	return true
}

func dateOf(t time.Time) string {
	if t.IsZero() {
		return "none"
	}
	return t.UTC().Format(time.DateTime)
}

// checkLists returns the state that each list has because of its rows.
func (in *inspection) checkLists() map[string]string {
	states := map[string]string{}
	for _, l := range view[[]shownList](in.c, "/lists") {
		rows := tally{}
		for _, row := range viewLines[shownRow](in.c, "/lists/"+l.Name) {
			rows[row.State]++
			if in.truth.wrongAddress != "" && strings.HasSuffix(row.Address, in.truth.wrongAddress) {
				in.checkItem("/lists/NAME", cid.Undef, row.shown)
			} else if k := dataOf(row.CID, nil); !k.Defined() || !in.checkItem("/lists/NAME", k, row.shown) {
				in.complain("/lists/NAME", "has the row %+v", row)
			}
		}

		state := rows.worst()
		if state == "not_found" && len(rows.names()) > 1 { // something has arrived
			state = "partly_found"
		}
		if l.State != state || !l.Counts.equals(rows) {
			in.complain("/lists", "says %q with %v, but the rows are %v", l.State, l.Counts, rows)
		}
		states[l.Name] = state
	}

	if len(states) != in.truth.lists {
		in.complain("/lists", "has %d lists, want %d", len(states), in.truth.lists)
	}
	return states
}

// checkItems returns the list of items.
func (in *inspection) checkItems(listStates map[string]string) []shownItem {
	items := in.c.items("")
	seen := cid.NewSet()
	for _, it := range items {
		if it.List == nil {
			k := dataOf(it.Pin.CID, it.Path)
			seen.Add(k)
			in.checkItem("/items", k, it.shown)
		} else if want := listStates[it.List.Name]; it.State != want {
			in.complain("/items", "calls a list %q, but its rows make it %q", it.State, want)
		}
	}

	for k, want := range in.truth.items {
		if !want.isOlder && !want.isRow && !seen.Has(k) {
			in.complain("/items", "lacks %s", want.name)
		}
	}
	if n := countFunc(items, func(it shownItem) bool { return it.List != nil }); n != len(listStates) {
		in.complain("/items", "has %d lists, want %d", n, len(listStates))
	}
	return items
}

// checkPins checks the views with a line for each CID, and those of a single CID.
func (in *inspection) checkPins(listed []shownItem) {
	states := map[string]string{} // by the CID of the pin
	for _, it := range listed {
		states[it.Pin.CID] = it.State
	}

	seen := cid.NewSet()
	present := tally{}
	pins := viewLines[shownPin](in.c, "/pins")
	for _, p := range pins {
		k := dataOf(p.CID, p.Path)
		if p.Path != nil && p.Path.Wrong != "" {
			k = cid.Undef
		}
		seen.Add(k)
		present[p.State]++

		in.checkItem("/pins", k, p.shown)
		if state, isListed := states[p.CID]; isListed && state != p.State {
			in.complain("/pins", "says %q where /items says %q", p.State, state)
		}
		for _, path := range []string{"/pins/", "/items/"} {
			said := view[shown](in.c, path+p.CID)
			if !in.checkItem(path+"CID", k, said) && said.State != p.State {
				in.complain(path+"CID", "says %q where /pins says %q", said.State, p.State)
			}
		}
	}

	for k, want := range in.truth.items {
		if !want.isOlder && !seen.Has(k) {
			in.complain("/pins", "lacks %s", want.name)
		}
	}
	in.checkFilters(pins, present)
}

// checkFilters checks that each state selects its pins, and no others.
func (in *inspection) checkFilters(pins []shownPin, present tally) {
	// These two also name what one member does with a CID, which selects further pins.
	isAmbiguous := func(state string) bool { return state == "waiting" || state == "refused" }
	absent := slices.DeleteFunc(slices.Clone(statesWorstFirst), func(state string) bool { return present[state] > 0 || isAmbiguous(state) })

	for _, filter := range append(present.names(), strings.Join(absent, ",")) {
		selected := viewLines[shownPin](in.c, "/pins?filter="+filter)
		for _, p := range selected {
			if !isAmbiguous(filter) && !slices.Contains(strings.Split(filter, ","), p.State) {
				in.complain("/pins?filter="+filter, "selects a pin that is %q", p.State)
			}
		}
		for _, p := range pins {
			if p.State == filter && !slices.ContainsFunc(selected, func(s shownPin) bool { return s.CID == p.CID }) {
				in.complain("/pins?filter="+filter, "lacks a pin with that state")
			}
		}
	}
}

func (in *inspection) checkOverview(o shownOverview, listed []shownItem) {
	counts := tally{}
	for _, it := range listed {
		counts[it.State]++
	}
	state := counts.worst()
	if in.truth.isAlone {
		state = "unknown"
	}
	if o.State != state || !o.Counts.equals(counts) {
		in.complain("/overview", "says %q with %v, but /items has %v", o.State, o.Counts, counts)
	}

	if !slices.Contains(in.truth.verdicts, o.Verdict) {
		in.complain("/overview", "has the verdict %q, want one of %q", o.Verdict, in.truth.verdicts)
	}
	if o.Verdict != "ok" && strings.Contains(o.Title, "all right") {
		in.complain("/overview", "has the verdict %q, but the title %q", o.Verdict, o.Title)
	}

	first := in.truth.firstDate()
	for _, it := range listed { // the truth does not know the published list, which ends soon after publishing has stopped
		goesSooner := !it.Until.IsZero() && (first.IsZero() || it.Until.Before(first))
		if it.Pin.Name == "published state" && goesSooner {
			first = it.Until
		}
	}
	if o.Ending.First.Sub(first).Abs() > time.Minute || (o.Ending.Items == 0) != first.IsZero() {
		in.complain("/overview", "lets %d items end, the first at %s, but the first date is %s", o.Ending.Items, dateOf(o.Ending.First), dateOf(first))
	}
}

func (in *inspection) checkMetrics(o shownOverview) {
	_, metrics := in.c.get("/metrics")
	if counts := gauge(metrics, "pinfold_cluster_items"); !counts.equals(o.Counts) {
		in.complain("/metrics", "counts %v, but /overview counts %v", counts, o.Counts)
	}
	if verdicts := gauge(metrics, "pinfold_verdict"); !verdicts.equals(tally{o.Verdict: 1}) || len(verdicts) < 2 {
		in.complain("/metrics", "has the verdicts %v, but /overview has %q", verdicts, o.Verdict)
	}
}

func (in *inspection) checkHealth(h shownHealth, verdict string) {
	isHealthy := slices.Contains(healthyVerdicts, verdict)
	if h.Verdict != verdict || h.OK != isHealthy || h.Ready != in.truth.canWork {
		in.complain("/health", "says ok: %v, ready: %v and %q, but /overview has the verdict %q", h.OK, h.Ready, h.Verdict, verdict)
	}
	for _, e := range h.Entries {
		if isAlarm(e.Severity) && (isHealthy || !slices.Contains(in.truth.verdicts, verdict)) {
			in.complain("/health", "has the verdict %q with the %s %s: %s", verdict, e.Severity, e.Code, e.Title)
		}
	}

	for path, succeeds := range map[string]bool{"/health?strict=true": isHealthy, "/health?ready=true": in.truth.canWork} {
		status, _ := in.c.get(path)
		if succeeds && status/100 != 2 {
			in.complain(path, "answers %d with the verdict %q, want success", status, verdict)
		}
		if !succeeds && status != http.StatusServiceUnavailable {
			in.complain(path, "answers %d with the verdict %q, want 503", status, verdict)
		}
	}
}

func isAlarm(severity string) bool { return severity == "warning" || severity == "error" }

func (in *inspection) checkPage(o shownOverview) {
	p := in.c.page()
	isEmptied := o.Title == "The cluster is empty" && p.heading == "All items were removed" // the page offers to undo that
	namesSource := o.Title == "A source needs your attention"                               // the page says which
	headingFits := strings.Contains(p.heading, o.Title) || isEmptied || namesSource
	if p.verdict != o.Verdict || o.Title == "" || !headingFits {
		in.complain("the page", "says %q with the verdict %q, but /overview says %q with %q", p.heading, p.verdict, o.Title, o.Verdict)
	}

	isCalm := func(class string) bool { return class == "safe" || slices.Contains(healthyVerdicts, class) }
	if !slices.Contains(healthyVerdicts, o.Verdict) && slices.ContainsFunc(p.classes, isCalm) {
		in.complain("the page", "has the classes %q with the verdict %q", p.classes, o.Verdict)
	}

	for _, state := range statesWorstFirst {
		isNamed := strings.Contains(p.heading, " "+strings.ReplaceAll(state, "_", " "))
		isAboutTheRest := state == "safe" && o.Verdict == "noted" // as in "all that has arrived is safe"
		occurs := o.Counts[state] != 0 || o.State == state
		if isNamed && !occurs && !isAboutTheRest {
			in.complain("the page", "says %q, but /overview counts %v", p.heading, o.Counts)
		}
	}
}

func (in *inspection) checkNotifications() {
	var sent []string
	for _, e := range viewLines[shownEvent](in.c, "/events") {
		isAskedFor := e.Code == "policy-changed"
		if isAlarm(e.Severity) && !isAskedFor && !e.Time.Before(in.truth.since) {
			sent = append(sent, e.Text)
		}
	}

	if in.truth.mustNotify && len(sent) == 0 {
		in.complain("/events", "has no notification")
	}
	if !in.truth.mayNotify && len(sent) > 0 {
		in.complain("/events", "notifies without need: %q", sent)
	}
}
