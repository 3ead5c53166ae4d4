package cli

import (
	"cmp"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/dustin/go-humanize/english"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/status/copies"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

func statusCommand() *cli.Command {
	return &cli.Command{
		Name: "status", Usage: "show whether everything is all right", ArgsUsage: "[NAME …]",
		Description: "Says on one screen whether your items are safe, what is in the way, and what to\n" +
			"do about it. That includes the problems of other clusters of this computer.\n" +
			"The exit code is 0 whenever pinfold answers. For a test, use: pinfold health\n" +
			"With a name or a CID, shows the copies of that item.\n" +
			"For an item that is called explain, type: pinfold status -- explain\n\nExample: pinfold status --all",
		Subcommands: []*cli.Command{explainCommand()},
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "all", Usage: "list every item"},
			allVersionsFlag("also list older versions that have enough copies"),
			&cli.BoolFlag{Name: "local", Usage: "ask only this computer"},
			stateFilterFlag(),
			&cli.BoolFlag{Name: "files", Usage: "list the files that are missing, or at risk in a split item"},
			&cli.BoolFlag{Name: "merges", Usage: "list changes that arrived after a network partition, and conflicts"},
			&cli.BoolFlag{Name: "watch", Usage: "show it again whenever it changes, until Ctrl-C"},
		},
		Action: withPeer(func(c *cli.Context, running *restclient.Client) error {
			switch {
			case c.Args().Present() && c.Bool("merges"):
				return pinset.Invalid("status: --merges does not work together with CIDs")
			case c.Bool("files") && !c.Args().Present():
				return pinset.Invalid("status: --files needs the name or the CID of an item").WithHint("pinfold status NAME --files")
			case c.Bool("watch"):
				return redraw(c, func() error { return printStatus(c, running) })
			}
			return printStatus(c, running)
		}),
	}
}

func printStatus(c *cli.Context, running *restclient.Client) error {
	switch {
	case c.Bool("merges"):
		return statusMerges(c, running)
	case c.Args().Present():
	case c.Bool("all"), c.Bool("local"), c.IsSet("filter"):
		return statusAll(c, running)
	default:
		return printScreen(c, running)
	}

	for _, arg := range c.Args().Slice() {
		if err := statusOf(c, running, arg); err != nil {
			return err
		}
	}
	return nil
}

func statusOf(c *cli.Context, running *restclient.Client, arg string) error {
	list, err := findInList(c, running, arg)
	if err != nil {
		return err
	}
	if list != "" {
		return statusOfList(c, running, list)
	}

	id, versions, err := findPinned(c, running, arg)
	if err != nil {
		return err
	}
	warnOfConflicts(c, running, itemOf(versions))
	if c.Bool("files") {
		return statusFiles(c, running, id)
	}
	sum, err := running.Status(c.Context, id, c.Bool("local"))
	if err != nil {
		return err
	}

	reported := reportedCopies(c, running, sum)
	if c.Bool("json") {
		return printJSON(c, reportedStatus{api.NewStatus(sum), reported})
	}

	writeSummary(c.App.Writer, sum, c.Bool("local"))
	printReportedCopies(c, reported)
	return nil
}

// shortListed is the number of rows or volunteers that the status of one item lists.
const shortListed = 20

// statusAll lists the items that the flags select, each with its copies.
func statusAll(c *cli.Context, running *restclient.Client) error {
	filter := url.Values{"local": {strconv.FormatBool(c.Bool("local"))}, "filter": {c.String("filter")}}
	if c.Bool("all") || c.IsSet("filter") {
		filter.Set("newest", newestOnly(c))
	}
	list := running.StatusAll(c.Context, filter, nil)
	if c.String("filter") == "short" && !c.Bool("all") && !c.Bool("local") { // the reports answer that, without asking other members
		list = restclient.Summaries(restclient.Stream(c.Context, running, overview.ListDeficit, api.None{}))
	}

	out := c.App.Writer
	groupsRows := !c.Bool("local") && !c.IsSet("filter")
	hasLists := false
	said := nodeErrors{}
	var listed overview.Affected
	newest := sync.OnceValue(func() pinset.Newest { return newestToList(c, running) })
	_, err := forEach(list, func(sum pinset.Summary) error {
		if c.Bool("json") {
			return printSummary(c, sum)
		}

		hasLists = hasLists || slices.ContainsFunc(sum.Pins, func(p pinset.Pin) bool { return p.Type().Purpose == pinset.PurposeList })
		listed = listed.Plus(overview.AffectedBy(sum.Pins, newest()))
		if groupsRows && overview.AreRows(sum.Pins) {
			return nil
		}

		for i, p := range sum.Pins {
			if newest().Replaces(p) {
				sum.Pins[i].Name = pinset.NameVersions(cmp.Or(p.Name, "an unnamed item"), p.VersionNumber())
			}
		}
		for i, h := range sum.Holdings {
			sum.Holdings[i].Error = said.once(h.Reason, h.Error)
		}
		writeSummary(out, sum, c.Bool("local"))
		return nil
	})

	switch {
	case err != nil || c.Bool("json"):
		return err
	case c.Bool("local"):
		printHealthErrors(c, running)
		_, err = fmt.Fprintf(out, "%s on this computer\n", listed)
		return err
	case c.IsSet("filter"):
		_, err = fmt.Fprintln(out, listed)
		return err
	case hasLists:
		if err := printListItems(c, running); err != nil {
			return err
		}
	}

	fmt.Fprintln(out)
	return printScreen(c, running)
}

// newestToList returns what statusAll needs to recognize older versions. That reads all pins, so it first
// asks whether the usual lists can have one. After an error, older versions look like items.
func newestToList(c *cli.Context, running *restclient.Client) pinset.Newest {
	isUsual := c.String("filter") == "short" || !c.IsSet("filter")
	if isUsual && !c.Bool("local") && !c.Bool("all-versions") {
		if o, err := restclient.Get(c.Context, running, overview.Get); err == nil && len(o.Older) == 0 {
			return nil
		}
	}
	newest, _ := pinset.FindNewest(running.Pins(c.Context))
	return newest
}

// wasRemoved reports whether the peer runs, and is no longer a member.
func wasRemoved(c *cli.Context, running *restclient.Client) bool {
	self, err := running.Self(c.Context)
	return err == nil && self.State == "left"
}

func printSummary(c *cli.Context, s pinset.Summary) error {
	if c.Bool("json") {
		return printJSON(c, api.NewStatus(s))
	}
	writeSummary(c.App.Writer, s, c.Bool("local"))
	return nil
}

func statusMerges(c *cli.Context, running *restclient.Client) error {
	merges, err := restclient.Get(c.Context, running, history.ListMerges)
	if err != nil {
		return err
	}

	items, err := itemsInConflict(c, running)
	if err != nil {
		return err
	}
	for _, item := range items {
		warnOfConflicts(c, running, item)
	}

	return show(c, merges, func(c *cli.Context, merges []history.Merge) {
		if len(items) > 0 {
			fmt.Fprintf(c.App.Writer, "conflicts between versions: %s\n", count(len(items), "item"))
		} else if len(merges) == 0 {
			fmt.Fprintln(c.App.Writer, "no conflicts, and no late changes after a network partition")
		}
		printMerges(c.App.Writer, merges, namesOf(c, running))
	})
}

func draining(preview pinset.LeaveResult, moving overview.Affected, names func(peer.ID) string) string {
	needed := preview.Needed
	if needed.Copies == 0 && preview.Refusal != "" {
		return "the others have all data of this computer, but it cannot leave yet: " + preview.Refusal
	}
	if needed.Copies == 0 && preview.ClosesSecret {
		return "the others have all data of this computer, but leaving now would close the shared secret. To keep it open, let the steward first run: " +
			pinset.DoPeersRole.With("NAME", "writer").String()
	}
	if needed.Copies == 0 && moving.Items > 0 {
		return "the others have all data of this computer, so leaving loses nothing (pinfold leave), but " + moving.String() + " would be short of copies"
	}
	if needed.Copies == 0 {
		return "the others have all data of this computer, so you can leave now (pinfold leave)"
	}
	return fmt.Sprintf("this computer is draining: others still need %s (%s) from it", count(needed.Copies, "copy"), pinset.FormatSize(needed.Bytes)) + waitsFor(preview, names)
}

// waitsFor names the members that a leaving peer waits for, as the end of a sentence.
func waitsFor(preview pinset.LeaveResult, names func(peer.ID) string) string {
	if len(preview.Guests) > 0 {
		return "; the copies of guests do not count until an admin runs: " + pinset.DoPeersConfirm.With(preview.Guests[0]).String()
	}
	if why := preview.Shortage; why != pinset.NoReason {
		return "; nobody can take over, because " + why.Words() + "; " + why.Cure("").Advice
	}

	var list []string
	for _, id := range preview.WaitsFor {
		list = append(list, names(id))
	}
	slices.Sort(list)
	if len(list) == 0 {
		return ""
	}
	return "; it waits for " + strings.Join(list, ", ") + " to confirm a copy"
}

// stateNote returns a text such as " (waiting since 14:05)" or " (safe until 7 January)", or "" if it
// would add nothing.
func stateNote(s pinset.Summary, local bool) string {
	if local || len(s.Pins) == 0 {
		return ""
	}

	now := time.Now()
	var words []string
	isOnlyCopy := s.State == pinset.StateSafe && s.Copies == 1
	isSaid := s.State == pinset.StatePartlyFound && s.Remnant != nil // see describeRemnant
	if !isOnlyCopy && !isSaid {
		words = append(words, strings.TrimSpace(s.State.Words()+" "+since(s.Since, now)))
	}

	if !s.Until.IsZero() && s.State == pinset.StateSafe && !isOnlyCopy {
		words[0] += " " + pinset.FormatUntil(s.Until, now)
	} else if !s.Until.IsZero() {
		words = append(words, "kept "+pinset.FormatUntil(s.Until, now))
	}

	if len(words) == 0 {
		return ""
	}
	return " (" + strings.Join(words, ", ") + ")"
}

func writeOmitted(out io.Writer, s pinset.Summary) {
	if s.Omitted > 0 {
		fmt.Fprintf(out, "  %s of the folder could not be read properly when this version was made\n", english.Plural(s.Omitted, "entry", "entries"))
	}
}

// addressOf returns the address that people know. The CID of a row means nothing to other programs.
func addressOf(s pinset.Summary) string {
	if len(s.Pins) > 0 && s.Pins[0].IsAlias() {
		return "ipfs://" + oneLine(s.Pins[0].Address)
	}
	return s.CID.String()
}

func copiesOnline(s pinset.Summary) int {
	offline := map[peer.ID]time.Time{}
	for _, h := range s.Holdings {
		if h.Offline {
			offline[h.Peer] = h.Since
		}
	}

	if len(offline) == 0 {
		return s.Copies
	}
	return copies.CountOnline(s, offline)
}

// writeSummary prints an item with its copies.
func writeSummary(out io.Writer, s pinset.Summary, local bool) {
	if s.Split != nil {
		writeSplit(out, s, local)
		return
	}

	now := time.Now()
	line := summaryName(s)
	switch {
	case len(s.Pins) == 0 || local:
	case s.Remnant != nil:
		line += ": " + describeRemnant(s.Remnant)
	default:
		line += ": " + pinset.FormatCopies(s.Copies, s.Short, copiesOnline(s))
	}

	fmt.Fprintf(out, "%s%s\n  %s\n", line, stateNote(s, local), addressOf(s))
	writeOmitted(out, s)
	if s.Remnant != nil && !local {
		fmt.Fprintf(out, "  %s are kept; to see what is missing, add --files\n", pinset.FormatSize(s.Remnant.Size))
	}
	if s.Reason != "" && !local {
		fmt.Fprintf(out, "  %s\n", wrap(s.Reason, 2))
	}

	t := tableTo(out)
	for _, h := range s.Holdings {
		if h.Status != pinset.StatusRemote && h.Status != pinset.StatusUnpinned {
			t.Row("  "+cmp.Or(h.Name, h.Peer.String()), holdingStatus(h), since(h.Since, now), holdingNote(h, now))
		}
	}
	t.Flush()
}

func summaryName(s pinset.Summary) string {
	if len(s.Pins) == 0 {
		return "not pinned"
	}
	var names []string
	for _, p := range s.Pins {
		if name := oneLine(p.Title()); name != "" && !slices.Contains(names, name) { // a rule's pin has the name of its item
			names = append(names, name)
		}
	}
	return cmp.Or(strings.Join(names, ", "), "unnamed item")
}

func holdingStatus(h pinset.Holding) string {
	switch {
	case h.Status == pinset.StatusClusterError && !h.Since.IsZero():
		return "offline"
	case h.Status == pinset.StatusUndefined, h.Status == pinset.StatusClusterError:
		return "unknown" // the member has not reported a status for this CID, or does not answer
	}
	return copyState(h.Status.String(), h.Reason)
}

// copyState returns the word for the status of a copy. The API has no status of its own for a
// copy that is still pinned on a node that does not answer.
func copyState(status string, why pinset.Reason) string {
	if status == pinset.StatusUnexpected.String() && (why == pinset.ReasonNodeDown || why == pinset.ReasonDiskAway) {
		return "unavailable"
	}
	return cmp.Or(copyWords[status], status)
}

// copyWords has the words for those statuses of a copy whose names are made for programs.
var copyWords = map[string]string{
	pinset.StatusPinning.String():     pinset.StateFetching.Words(),
	pinset.StatusQueued.String():      pinset.StateWaiting.Words(),
	pinset.StatusWaiting.String():     "searching",
	pinset.StatusPinError.String():    "error",
	pinset.StatusUnpinning.String():   "removing",
	pinset.StatusUnpinQueued.String(): "removing",
	pinset.StatusUnpinError.String():  "cannot remove",
	pinset.StatusUnexpected.String():  "missing",
}

// nodeErrors contains the errors of IPFS nodes that a list has shown.
type nodeErrors map[string]bool

// once returns the details of a reason, unless they are about the node and were shown before.
func (said nodeErrors) once(why pinset.Reason, details string) string {
	if said[details] {
		return ""
	}
	if why == pinset.ReasonNodeDown {
		said[details] = true
	}
	return details
}

// reasonNote returns the words of a reason, with its details if they tell more.
func reasonNote(why pinset.Reason, details string) string {
	switch why {
	case pinset.NoReason, pinset.ReasonFetching, pinset.ReasonOffline: // the state says so
		return details
	case pinset.ReasonPaused, pinset.ReasonExtraCopy, pinset.ReasonUnpinned, pinset.ReasonDisputed:
		return why.Words()
	}

	if details == "" || strings.HasSuffix(details, why.Words()) {
		return why.Words()
	}
	return why.Words() + " (" + details + ")"
}

func holdingNote(h pinset.Holding, now time.Time) string {
	var notes []string
	if h.Status == pinset.StatusPinning && h.Progress.Blocks > 0 {
		note := pinset.FormatSize(h.Progress.Bytes) + " fetched"
		if h.Rate > 0 {
			note += ", " + pinset.FormatSize(h.Rate) + "/s"
		}
		if left := pinset.TimeLeft(h.Size, h.Progress.Bytes, h.Rate); left > 0 {
			note += ", " + pinset.FormatRoughly(left) + " left"
		}
		notes = append(notes, note)
	}
	if h.Temporary && (h.Reason == pinset.NoReason || h.Status != pinset.StatusPinned) {
		notes = append(notes, "temporary copy")
	}
	if h.External {
		notes = append(notes, "pinned by the owner of the IPFS node")
	}
	if note := reasonNote(h.Reason, h.Error); note != "" {
		notes = append(notes, note)
	}
	if h.Attempts > 0 && !h.Retry.IsZero() {
		notes = append(notes, fmt.Sprintf("attempt %d %s", h.Attempts+1, next(h.Retry, now)))
	}
	if h.Offline && h.Status != pinset.StatusClusterError {
		notes = append(notes, "offline since "+clock(now.Add(-h.Age), now))
	}
	return strings.Join(notes, "; ")
}

func next(t, now time.Time) string {
	if t.Sub(now) < 2*time.Second {
		return "now"
	}
	return "at " + clock(t, now)
}

func isUnknown(s pinset.Summary) bool {
	for _, h := range s.Holdings {
		if h.Status != pinset.StatusRemote && h.Status != pinset.StatusUnpinned && h.Status != pinset.StatusClusterError {
			return false
		}
	}
	return len(s.Pins) == 0
}

func copyProgress(s pinset.Summary) string {
	if a := s.Split; a != nil && s.Remnant == nil {
		return a.Layout(s.SplitSize()) + "; " + a.Coverage()
	}
	out := fmt.Sprintf("%d of %d copies", s.Copies, s.Copies+s.Short) + pinset.OnlineNote(s.Copies, copiesOnline(s))
	if s.Remnant != nil {
		out = describeRemnant(s.Remnant)
	}
	return out + missingCopies(s)
}

// missingCopies says why each assigned member lacks its copy, as the end of a sentence.
func missingCopies(s pinset.Summary) (out string) {
	for _, h := range s.Holdings {
		switch {
		case !h.Assigned || h.Status == pinset.StatusPinned:
		case h.Offline && h.Status == pinset.StatusClusterError: // its last report is too old to say more
			out += fmt.Sprintf("; %s: offline", h.Name)
		default:
			out += fmt.Sprintf("; %s: %s", h.Name, cmp.Or(holdingNote(h, time.Now()), holdingStatus(h)))
		}
	}
	return out
}

func printMerges(out io.Writer, merges []history.Merge, names func(peer.ID) string) {
	for _, m := range merges {
		fmt.Fprintln(out, m.Began.Local().Format(time.DateTime))
		for _, f := range m.From {
			fmt.Fprintf(out, "  %s from %s: %s added or changed, %d removed\n", count(f.Deltas, "change"), names(f.Author), count(f.Pinned, "item"), f.Removed)
		}
		for _, conflict := range m.Contested {
			fmt.Fprintf(out, "  %s%s\n    %s\n", cmp.Or(oneLine(conflict.Name), "unnamed"), owned(conflict.Owner), conflict.CID)
			for _, line := range resolution(conflict, names) {
				fmt.Fprintf(out, "    %s\n", wrap(oneLine(line), 6))
			}
		}
		if m.More > 0 {
			fmt.Fprintf(out, "  and %s\n", count(m.More, "more conflict"))
		}
	}
}

// resolution says what became of the changes of a pin.
func resolution(t history.ContestedPin, names func(peer.ID) string) (lines []string) {
	var others []string
	for _, id := range t.Others {
		others = append(others, names(id))
	}
	winner := names(t.Winner)
	if t.Kept {
		return []string{fmt.Sprintf("removed by %s while %s pinned it: it stays pinned", someOf(others), winner)}
	}

	lines = []string{fmt.Sprintf("changed by %s at the same time", someOf(append([]string{winner}, others...)))}
	value := func(text string) string {
		if text == "" {
			return "the default"
		}
		return strconv.Quote(text)
	}
	for _, r := range t.Rivals {
		switch {
		case r.Stays:
			lines = append(lines, fmt.Sprintf("both stay: %s has added the same data as another item, %q", names(r.By), cmp.Or(r.Name, "unnamed")))
		case len(r.Options) == 0:
			lines = append(lines, fmt.Sprintf("%s and %s chose the same options", winner, names(r.By)))
		}
		for _, o := range r.Options {
			lines = append(lines, fmt.Sprintf("%s: %s from %s won, %s from %s lost", o.Name, value(o.Won), winner, value(o.Lost), names(r.By)))
		}
	}
	return lines
}
