package cli

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/mattn/go-runewidth"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

const (
	screenLines = 23 // leaves one of 24 for the prompt
	fewMembers  = 5  // of more members, only those with trouble are listed
)

// screen is the output of `pinfold status`. It has only what this peer knows already, so it
// reads no pins and waits for no member.
type screen struct {
	overview  overview.Overview
	findings  []health.Finding // those of the overview, and of the other clusters of this computer
	app       *cli.App
	now       time.Time
	self      api.Peer
	peers     []pinset.Peer
	agreement pinset.Agreement

	draining   string // what keeps this peer from leaving, or ""
	volunteers string // what they report, or ""
	version    string // of this command
}

func printScreen(c *cli.Context, running *restclient.Client) (err error) {
	s := screen{app: c.App, now: time.Now(), version: buildVersion()}
	if s.self, err = running.Self(c.Context); err != nil {
		return err
	}
	if s.overview, err = running.Get(c.Context, overview.Get); err != nil {
		return err
	}
	if s.findings, err = withOtherClusters(c, s.overview.Findings); err != nil {
		return err
	}
	if c.Bool("json") {
		s.overview.Findings = s.findings
		return printJSON(c, s.overview)
	}

	if s.agreement, err = running.Get(c.Context, members.GetAgreement); err != nil {
		return err
	}
	for p, err := range running.KnownPeers(c.Context) {
		if err != nil {
			return err
		}
		s.peers = append(s.peers, p)
	}

	s.volunteers = volunteerSums(c, running)
	if s.self.State == "draining" {
		if preview, err := running.PreviewLeave(c.Context); err == nil { // fails if the user's token only allows reading
			s.draining = inCluster(c.App, draining(preview, s.overview.Moving))
		}
	}

	_, err = fmt.Fprint(c.App.Writer, s.String())
	return err
}

// String returns the verdict and the members, and between them as many entries as fit.
func (s *screen) String() string {
	top := s.verdict()
	bottom := s.members() + versionNote(s.version, s.self.Version)
	entries := s.entries()
	middle := strings.Join(entries, "")
	room := screenLines - height(top+bottom) - 2
	for n := len(entries) - 1; n >= 0 && height(middle) > room; n-- {
		more := fmt.Sprintf("and %d more; for all problems: pinfold health", len(entries)-n)
		middle = strings.Join(entries[:n], "") + wrap(inCluster(s.app, more), 2) + "\n"
	}

	sections := slices.DeleteFunc([]string{top, middle, bottom}, func(text string) bool { return text == "" })
	return strings.Join(sections, "\n")
}

// height returns the number of lines that a text takes in a terminal, which breaks long commands.
func height(text string) (lines int) {
	for line := range strings.Lines(text) {
		lines += 1 + max(0, runewidth.StringWidth(line)-2)/width
	}
	return lines
}

// clip shortens a text to n columns.
func clip(text string, n int) string { return runewidth.Truncate(text, n, "…") }

// verdict returns the answer, and the number of items in each state.
func (s *screen) verdict() string {
	o := &s.overview
	text := o.Title + "."
	hasState := func(f health.Finding) bool { return f.State != "" }
	switch {
	case s.self.State == "left":
		return "This computer is no longer a member, and gets no new items.\n"
	case o.CutOff && len(o.About) == 0:
		return wrap(text+" This computer cannot tell whether your items are safe.", 0) + "\n"
	case (o.Reading || o.Counting && o.Counts[pinset.StateSafe] == 0) && len(o.About) == 0:
		return wrap(text+" It is not known yet whether your items are safe.", 0) + "\n"
	case o.Verdict == pinset.VerdictNoted && o.Holes:
		text += " The members keep searching."
	case o.Verdict == pinset.VerdictBusy && len(o.About) > 0 && len(o.Obstacles) == 0 && !o.Counting && !slices.ContainsFunc(o.Findings, hasState):
		text += " You need to do nothing."
	case o.Verdict == pinset.VerdictOK && o.Items > 0 && len(s.findings) == len(o.Findings): // no other cluster has anything to say
		text += " Everything is all right."
	}

	lines := []string{text}
	if o.Items > 0 && !s.titleHasCounts() {
		lines = append(lines, s.counts())
	}
	if work := o.ComingText(); work != "" {
		lines = append(lines, work+".")
	}
	if o.Left > 0 {
		lines = append(lines, "About "+pinset.FormatRoughly(o.Left)+" left.")
	}

	var slugs []string
	for _, state := range o.About {
		slugs = append(slugs, state.Slug())
	}
	switch {
	case o.Items == 0 && !o.Volunteer && o.FirstScan() == nil:
		lines = append(lines, "Next, add a file or folder: pinfold add PATH")
	case o.Verdict == pinset.VerdictAlone && o.Linked: // its warning has the advice
	case o.Verdict == pinset.VerdictAlone:
		if o.Holes {
			lines = append(lines, "To see what is missing: pinfold status --all")
		}
		lines = append(lines, "Next, invite a friend who keeps another copy: pinfold invite")
	case len(slugs) > 0:
		lines = append(lines, "To see which: "+pinset.DoStatus.With("--filter", strings.Join(slugs, ",")).String())
	case o.OneCopy.Items > 0 && o.Items > 1 && !o.Volunteer && !o.Linked:
		lines = append(lines, "To see which have one copy: "+overview.ShowOneCopy.String())
	}
	if o.Ending.Items > 0 {
		lines = append(lines, o.Ending.Text(s.now)+". To see the dates: pinfold pin ls")
	}
	return wrap(inCluster(s.app, strings.Join(lines, "\n")), 0) + "\n"
}

// titleHasCounts reports whether all items have one state, and the title says which.
func (s *screen) titleHasCounts() bool {
	o := &s.overview
	switch {
	case len(o.Counts) != 1, o.Verdict == pinset.VerdictUnknown, o.IsAboutSource():
		return false
	case o.State == pinset.StateSafe:
		return o.Linked || !o.Volunteer && (o.Fewest != 1 || o.OneCopy.Items > 0 && o.OneCopy.Rows == 0 && o.Items > 1)
	}
	return len(o.About) > 0 || o.Verdict == pinset.VerdictAlone
}

// counts returns a text such as "12 items: 10 safe, 2 not found".
func (s *screen) counts() string {
	o := &s.overview
	var parts []string
	for _, state := range pinset.States() {
		isOnlyCopy := state == pinset.StateSafe && o.Fewest == 1 && o.State == pinset.StateSafe // the title has said that
		if n := o.Counts[state]; n > 0 && !isOnlyCopy {
			parts = append(parts, humanize.Comma(int64(n))+" "+state.Words())
		}
	}
	return strings.TrimSuffix(o.All().String()+": "+strings.Join(parts, ", "), ": ")
}

// entries returns all that is worth saying, the most urgent first. Each entry ends with a newline.
func (s *screen) entries() []string {
	isError := func(f health.Finding) bool { return f.Severity == health.Error }
	isWarning := func(f health.Finding) bool { return f.Severity == health.Warning }
	isUnknown := func(f health.Finding) bool { return f.Severity == health.Unknown }
	isNote := func(f health.Finding) bool { return f.Severity == health.Note || f.Code == daemon.CodeOwnPins }

	var notes []string
	if s.self.Traffic != "" {
		notes = append(notes, "this computer: "+s.self.Traffic)
	}
	notes = append(notes, s.agreement.Sync, s.volunteers)
	for _, f := range s.findings {
		if f.Code == "list" {
			notes = append(notes, f.Title)
		}
	}
	return slices.Concat(s.problems(isError), s.notes(s.draining), s.causes(), s.problems(isWarning), s.problems(isUnknown), s.problems(isNote), s.notes(notes...))
}

// entry returns a statement, with its cure below it.
func (s *screen) entry(text string, cure pinset.Todo) string {
	text = wrap(clip(oneLine(text), 3*width), 2) + "\n"
	if cure.Advice != "" {
		text += "  " + wrap(layOut(s.app, cure), 2) + "\n"
	}
	return text
}

func (s *screen) notes(texts ...string) (entries []string) {
	for _, text := range texts {
		if text != "" {
			entries = append(entries, s.entry(text, pinset.Todo{}))
		}
	}
	return entries
}

// problems returns an entry for each selected finding. Those of several other members with one code share an entry.
func (s *screen) problems(selects func(health.Finding) bool) (entries []string) {
	rest := slices.DeleteFunc(slices.Clone(s.findings), func(f health.Finding) bool { return !selects(f) || f.InOverview })
	for len(rest) > 0 {
		f, others := rest[0], rest[1:]
		rest = slices.DeleteFunc(others, func(g health.Finding) bool { return g.Code == f.Code && g.Peer != "" && f.Peer != "" })

		text := f.Title
		if f.IsAlarm() || f.State == health.Pending || f.State == health.Muted {
			text = gravity(f) + ": " + text
		}
		if alike := len(others) - len(rest); alike > 0 {
			text += fmt.Sprintf(" (and %d more like it)", alike)
		}
		if f.Detail != "" && (f.Severity == health.Error || f.State == health.Pending || f.Advice == "") {
			text += ": " + strings.Join(strings.Fields(f.Detail), " ")
		}
		entries = append(entries, s.entry(text, f.Todo))
	}
	return entries
}

// causes returns one entry for each reason why copies are missing, the most frequent first.
func (s *screen) causes() (entries []string) {
	o := &s.overview
	if o.Reading || o.CutOff {
		return nil
	}

	byCount := func(a, b pinset.Reason) int { return cmp.Or(o.Reasons[b].Items-o.Reasons[a].Items, cmp.Compare(a, b)) }
	for _, reason := range slices.SortedFunc(maps.Keys(o.Reasons), byCount) {
		if reason == pinset.ReasonTooFewMembers && o.New && o.Counts[pinset.StateShortOfCopies] > 0 && !o.IsAboutAlarm() {
			continue
		}

		// The cure is for this peer if it is among the members, because the user can act here.
		var names []string
		isHere := false
		for _, b := range o.Obstacles {
			if b.Reason == reason && b.Name != "" {
				names = append(names, clip(oneLine(b.Name), maxCell))
				isHere = isHere || b.Peer == s.self.ID
			}
		}

		slices.Sort(names)
		subject, helper := someOf(names), someOf(names)
		if len(names) > 1 {
			subject = "each of " + subject
			helper = "them"
		}
		if isHere {
			helper = ""
		}

		cure := reason.Cure(helper)
		if reason == pinset.ReasonOffline && !o.IsAboutAlarm() && o.Moving.Items == 0 { // they may just be asleep
			cure = pinset.Todo{}
		}
		entries = append(entries, s.entry(o.Reasons[reason].String()+": "+reason.Text(subject), cure))
	}
	return entries
}

// someOf joins names as in "ann, bob and 7 others".
func someOf(names []string) string {
	switch n := len(names); {
	case n <= 1:
		return strings.Join(names, "")
	case n <= 3:
		return strings.Join(names[:n-1], ", ") + " and " + names[n-1]
	}
	return fmt.Sprintf("%s, %s and %d others", names[0], names[1], len(names)-2)
}

// members returns a line with the number of members, and one for each of the first few.
func (s *screen) members() string {
	if s.self.State == "left" || len(s.peers) == 0 {
		return ""
	}
	if s.overview.Volunteer {
		return "You keep these items as a volunteer.\n"
	}

	type row struct{ name, state string }
	var troubled, well []row
	online := 0
	nameWidth := 0
	for _, p := range slices.SortedFunc(slices.Values(s.peers), func(a, b pinset.Peer) int { return cmp.Compare(a.Name, b.Name) }) {
		isOffline := slices.Contains(s.agreement.Offline, p.ID)
		if !isOffline && !unreached(p) {
			online++
		}

		if s.overview.HasDrained(&p) {
			p.State = "drained"
		}
		r := row{clip(oneLine(p.Title()), maxCell), memberState(p, isOffline, s.now) + s.difference(p)}
		nameWidth = max(nameWidth, runewidth.StringWidth(r.name))
		isObstacle := slices.ContainsFunc(s.overview.Obstacles, func(b overview.Obstacle) bool { return b.Peer == p.ID })
		if strings.HasPrefix(r.state, "online") && !isObstacle {
			well = append(well, r)
		} else {
			troubled = append(troubled, r)
		}
	}

	rows := troubled
	more := ""
	if len(s.peers) <= fewMembers {
		rows = append(rows, well...)
	} else if len(rows) > fewMembers {
		rows = rows[:fewMembers-1]
		more = inCluster(s.app, fmt.Sprintf("  and %d more with trouble: pinfold peers\n", len(troubled)-len(rows)))
	}

	text := fmt.Sprintf("%s, %d online\n", count(len(s.peers), "member"), online)
	for _, r := range rows {
		text += clip(fmt.Sprintf("  %s  %s", runewidth.FillRight(r.name, nameWidth), r.state), width) + "\n"
	}
	return text + more
}

// difference says how a member's pinset differs from this peer's, as the end of its state. It is
// "" for a member that is just catching up.
func (s *screen) difference(p pinset.Peer) (text string) {
	i := slices.IndexFunc(s.agreement.Groups, func(g pinset.AgreeingGroup) bool { return slices.Contains(g.Members, p.ID) })
	if i <= 0 { // the first group has the same pinset
		return ""
	}

	g := s.agreement.Groups[i]
	if g.Online {
		if g.Since.IsZero() || s.now.Sub(g.Since) < time.Minute {
			return ""
		}
		text = ", not in sync " + since(g.Since, s.now)
	}
	if g.Behind > 0 {
		text += ", " + count(g.Behind, "change") + " behind"
	}
	if g.Unknown > 0 {
		text += ", " + count(g.Unknown, "change") + " ahead"
	}
	return text
}
