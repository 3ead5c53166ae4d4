package cli

import (
	"cmp"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/cluster/members"
	"github.com/pinfold/pinfold/features/history"
	"github.com/pinfold/pinfold/features/overview"
	"github.com/pinfold/pinfold/httpapi/api"
	"github.com/pinfold/pinfold/httpapi/client"
	"github.com/pinfold/pinfold/pinset"
)

func statusCommand() *cli.Command {
	return &cli.Command{
		Name: "status", Usage: "show whether everything is all right", ArgsUsage: "[CID …]",
		Description: "Without a CID, lists the pins that have too few copies or none online, and the\n" +
			"problems of all clusters of this computer. The last line says whether you need\n" +
			"to do something.\n" +
			"With a CID or a name, shows the copies of that pin, or the state of that list.\n" +
			"For a pin that is called explain, type: pinfold status -- explain\n\nExample: pinfold status --all",
		Subcommands: []*cli.Command{explainCommand()},
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "all", Usage: "list every pin"},
			allVersionsFlag("with --all, also list older versions that have enough copies"),
			&cli.BoolFlag{Name: "local", Usage: "ask only this peer"},
			stateFilterFlag(),
			&cli.BoolFlag{Name: "files", Usage: "list the files that are missing, or at risk in a split pin"},
			&cli.BoolFlag{Name: "merges", Usage: "list changes that arrived after a network partition, and conflicts"},
		},
		Action: withPeer(func(c *cli.Context, running *client.Client) error {
			switch {
			case c.Args().Present() && c.Bool("merges"):
				return pinset.Invalid("status: --merges does not work together with CIDs")
			case c.Bool("files") && !c.Args().Present():
				return pinset.Invalid("status: --files needs the name or the CID of a pin").WithHint("pinfold status NAME --files")
			case c.Bool("merges"):
				return statusMerges(c, running)
			case !c.Args().Present():
				return statusAll(c, running)
			}

			for _, arg := range c.Args().Slice() {
				if err := statusOf(c, running, arg); err != nil {
					return err
				}
			}
			return nil
		}),
	}
}

func statusOf(c *cli.Context, running *client.Client, arg string) error {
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

	copies := reportedCopies(c, running, sum)
	if c.Bool("json") {
		return printJSON(c, reportedStatus{api.NewStatus(sum), copies})
	}
	writeSummary(c.App.Writer, sum, c.Bool("local"))
	printReportedCopies(c, copies)
	return nil
}

// shortListed is the number of pins that `pinfold status` lists without --all.
const shortListed = 20

func statusAll(c *cli.Context, running *client.Client) error {
	deficit := c.String("filter") == "short" && !c.Bool("all") && !c.Bool("local") // the reports answer that, without asking other members
	if !c.Bool("json") && !deficit {
		if err := printOverview(c, running); err != nil {
			return err
		}
	}

	everything := c.Bool("json") || c.Bool("all") || c.Bool("local") || c.IsSet("filter")
	var short, partial, unfinished, unreachable int
	filter := url.Values{"local": {strconv.FormatBool(c.Bool("local"))}, "filter": {c.String("filter")}}
	if c.Bool("all") {
		filter.Set("newest", newestOnly(c))
	}

	list := running.StatusAll(c.Context, filter, nil)
	if deficit {
		list = client.Summaries(client.Stream(c.Context, running, overview.ListDeficit, api.None{}))
	}

	groupsRows := !c.Bool("json") && !c.Bool("local") && !c.IsSet("filter")
	hasLists := false
	said := nodeErrors{}
	pins, err := forEach(list, func(sum pinset.Summary) error {
		hasLists = hasLists || slices.ContainsFunc(sum.Pins, func(p pinset.Pin) bool { return p.Type().Role == pinset.RoleList })
		if groupsRows && overview.AreRows(sum.Pins) {
			return nil
		}

		if sum.IsPlaceholder() {
			unfinished++
		} else if isPartial(sum) {
			partial++
		} else if sum.Short > 0 {
			short++
		}

		listed := sum.Short > 0 && short <= shortListed
		if isPartial(sum) {
			listed = partial <= shortListed
		}
		if sum.Short == 0 && hasNoCopyOnline(sum) {
			unreachable++
			listed = unreachable <= shortListed
		}
		if !everything && !listed {
			return nil
		}

		if !c.Bool("json") {
			for i, h := range sum.Holdings {
				sum.Holdings[i].Error = said.once(h.Error)
			}
		}
		return printSummary(c, sum)
	})
	if err == nil && hasLists && groupsRows {
		err = printListItems(c, running)
	}
	if err != nil || c.Bool("json") {
		return err
	}

	out := c.App.Writer
	if c.Bool("local") {
		printHealthErrors(c, running)
		_, err = fmt.Fprintf(out, "%s on this peer\n", count(pins, "pin"))
		return err
	}

	result, err := checkComputer(c, running)
	if err != nil {
		return err
	}

	// Copies come and go while a long list is read, and only the overview knows which pins nobody has
	// ever had. Show the number that the findings show.
	isComplete := deficit || !c.IsSet("filter")
	isLong := short > shortListed && result.overview.Short > shortListed
	if isComplete && (isLong || hasLists || result.overview.NotFound > 0) {
		short = result.overview.Short
		pins = max(pins, short)
	}

	if partial > 0 {
		fmt.Fprintf(out, "pins that were found only in part: %d\n", partial)
	}

	mayHaveEnough := partial == 0 && findsEnoughCopies(result.overview)
	switch {
	case short > 0:
		total := fmt.Sprintf(" of %d", pins)
		if c.IsSet("filter") { // the other pins were not counted
			total = ""
		}
		fmt.Fprintf(out, "pins with too few copies: %d%s\n", short, total)
		if isLong && !everything {
			fmt.Fprintf(out, "only %d of these pins are listed. To list all pins: %s\n", shortListed, inCluster(c.App, "pinfold status --all"))
		}
	case c.IsSet("filter") && !deficit, !mayHaveEnough: // the other pins were not looked at, or the verdict tells more
	case unfinished > 0:
		fmt.Fprintln(out, "every finished pin has enough copies")
	case pins > 0 || deficit:
		fmt.Fprintln(out, "every pin has enough copies")
	}

	result.print(out, inCluster(c.App, "pinfold health"))
	return nil
}

// findsEnoughCopies reports whether the overview knows of no finished pin with too few copies.
func findsEnoughCopies(o overview.Overview) bool {
	if o.Counts[overview.ItemIncomplete] > 0 {
		return false
	}
	return o.State == overview.SafetySafe || o.State == overview.SafetyBusy && o.Short+o.NotFound == 0
}

// hasNoCopyOnline reports whether a pin has copies, but only on members that do not answer.
func hasNoCopyOnline(s pinset.Summary) bool {
	if s.Split != nil {
		return s.Copies > 0 && s.Split.Online == 0 && len(s.Split.Whole) == 0
	}
	isOnline := func(h pinset.Holding) bool { return h.Status == pinset.StatusPinned && !h.Offline }
	return s.Copies > 0 && !slices.ContainsFunc(s.Holdings, isOnline)
}

// wasRemoved reports whether the peer runs, and is no longer a member.
func wasRemoved(c *cli.Context, running *client.Client) bool {
	self, err := running.Self(c.Context)
	return err == nil && self.State == "left"
}

func printOverview(c *cli.Context, running *client.Client) error {
	self, err := running.Self(c.Context)
	if err != nil {
		return err
	}

	out := c.App.Writer
	if self.State == "left" {
		fmt.Fprintln(out, inCluster(c.App, "This peer is no longer a member and gets no new pins: see `pinfold health`."))
	} else {
		agreement, err := client.Get(c.Context, running, members.GetAgreement)
		if err != nil {
			return err
		}
		if agreement.Members == 1 && isVolunteer(c, running) {
			fmt.Fprintln(out, count(agreement.Count, "pin")+"; you keep them as a volunteer")
		} else {
			printAgreement(out, agreement, countItems(c, running), namesOf(c, running), time.Now())
		}
		printClaimInTheWay(c, running, agreement)
		printVolunteerSums(c, running)
	}
	if self.State == "draining" {
		if preview, err := running.PreviewLeave(c.Context); err == nil { // fails if the user's token only allows reading
			fmt.Fprintln(out, inCluster(c.App, draining(preview, namesOf(c, running))))
		}
	}
	if self.Traffic != "" {
		fmt.Fprintf(out, "this peer: %s\n", self.Traffic)
	}
	return nil
}

// countItems returns the number of items, or 0 if it is not known.
func countItems(c *cli.Context, running *client.Client) int {
	if c.Bool("local") { // the overview asks other members
		return 0
	}
	o, err := client.Get(c.Context, running, overview.Get)
	if err != nil || o.Reading || o.Counting {
		return 0
	}
	return o.Items
}

func printSummary(c *cli.Context, s pinset.Summary) error {
	if c.Bool("json") {
		return printJSON(c, api.NewStatus(s))
	}
	writeSummary(c.App.Writer, s, c.Bool("local"))
	return nil
}

func statusMerges(c *cli.Context, running *client.Client) error {
	merges, err := client.Get(c.Context, running, history.ListMerges)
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

func draining(preview pinset.LeaveResult, names func(peer.ID) string) string {
	needed := preview.Needed
	if needed.Copies == 0 {
		return "the others have all data of this peer, so you can leave now (pinfold leave)"
	}
	return fmt.Sprintf("this peer is draining: others still need %s (%s) from it", count(needed.Copies, "pin"), pinset.FormatSize(needed.Bytes)) + waitsFor(preview, names)
}

// waitsFor names the members that a leaving peer waits for, as the end of a sentence.
func waitsFor(preview pinset.LeaveResult, names func(peer.ID) string) string {
	if len(preview.Guests) > 0 {
		return "; the copies of guests do not count until an admin runs `pinfold peers confirm " + oneLine(preview.Guests[0]) + "`"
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

func printAgreement(out io.Writer, a pinset.Agreement, items int, names func(peer.ID) string, now time.Time) {
	if a.Sync != "" {
		fmt.Fprintln(out, a.Sync)
	}
	catchingUp, offline := 0, 0
	var details []string
	for i, s := range a.Groups {
		switch {
		case i == 0: // the first group contains this peer and the members that have the same pinset
		case s.Online && (s.Since.IsZero() || now.Sub(s.Since) < time.Minute):
			catchingUp += len(s.Members)
		default:
			if !s.Online {
				offline += len(s.Members)
			}
			details = append(details, difference(s, names, now))
		}
	}

	line := count(a.Count, "pin")
	if uint64(items) == a.Count {
		line = count(items, "item")
	} else if items > 0 {
		line = fmt.Sprintf("%s (%s)", count(items, "item"), line) // each version and each row of a list is a pin
	}

	switch {
	case a.Members == 1:
		line += "; this peer is the only member (pinfold invite: invite a friend)"
	case a.Agree == a.Members:
		line += fmt.Sprintf("; all %d members are in sync", a.Members)
	default:
		line += fmt.Sprintf("; %d of %d members are in sync", a.Agree, a.Members)
	}

	if catchingUp > 0 {
		line += fmt.Sprintf(", %d catching up", catchingUp)
	}
	if offline > 0 {
		line += fmt.Sprintf(", %d offline", offline)
	}

	fmt.Fprintln(out, line)
	for _, d := range details {
		fmt.Fprintln(out, "  "+wrap(d, 4))
	}
}

func difference(s pinset.AgreeingGroup, names func(peer.ID) string, now time.Time) string {
	members := make([]string, len(s.Members))
	for i, id := range s.Members {
		members[i] = names(id)
	}

	since := cmp.Or(since(s.Since, now), "since this peer started")
	text := fmt.Sprintf("%s: offline %s", strings.Join(members, ", "), since)
	if s.Online {
		text = fmt.Sprintf("%s: not in sync %s; has %s", strings.Join(members, ", "), since, count(s.Count, "pin"))
	}
	if s.Behind > 0 {
		text += fmt.Sprintf("; %s behind", count(s.Behind, "change"))
	}
	if s.Unknown > 0 {
		text += fmt.Sprintf("; %s that this peer has not received yet", count(s.Unknown, "change"))
	}
	return text
}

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
	case s.Short > 0:
		line += fmt.Sprintf(": %d of %d copies", s.Copies, s.Copies+s.Short)
		if !s.Since.IsZero() {
			line += " " + since(s.Since, now)
		}
	default:
		line += ": " + count(s.Copies, "copy")
	}

	if !local && hasNoCopyOnline(s) {
		line += ", none online"
	}

	address := s.CID.String()
	if len(s.Pins) > 0 && s.Pins[0].IsRow() { // the CID of a row means nothing to other programs
		address = "ipfs://" + oneLine(s.Pins[0].Address)
	}
	fmt.Fprintf(out, "%s\n  %s\n", line, address)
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
		if p.Title() != "" {
			names = append(names, oneLine(p.Title()))
		}
	}
	return cmp.Or(strings.Join(names, ", "), "unnamed pin")
}

func holdingStatus(h pinset.Holding) string {
	switch {
	case h.Status == pinset.StatusClusterError && !h.Since.IsZero():
		return "offline"
	case h.Status == pinset.StatusUndefined, h.Status == pinset.StatusClusterError:
		return "unknown" // the member has not reported a status for this CID, or does not answer
	}
	return copyState(h.Status.String(), h.Error)
}

// nodeDown begins the error of each copy on a member whose IPFS node does not answer.
const nodeDown = "the IPFS node does not work"

// copyState returns the word for the status of a copy. The API has no status of its own for a
// copy that is still pinned on a node that does not answer.
func copyState(status, why string) string {
	if status == pinset.StatusUnexpected.String() && strings.HasPrefix(why, nodeDown) {
		return "unavailable"
	}
	return status
}

// nodeErrors contains the errors of IPFS nodes that a list has shown.
type nodeErrors map[string]bool

// once returns the error of a copy, without the details if they are about the node and were shown before.
func (said nodeErrors) once(why string) string {
	if said[why] {
		return nodeDown
	}
	if strings.HasPrefix(why, nodeDown) {
		said[why] = true
	}
	return why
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
	if h.Temporary {
		notes = append(notes, "temporary copy, until enough others have confirmed theirs")
	}
	if h.External {
		notes = append(notes, "pinned by the owner of the IPFS node")
	}
	if h.Error != "" {
		notes = append(notes, h.Error)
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
	out := fmt.Sprintf("%d of %d copies", s.Copies, s.Copies+s.Short)
	if s.Remnant != nil {
		out = describeRemnant(s.Remnant)
	}
	for _, h := range s.Holdings {
		if h.Assigned && h.Status != pinset.StatusPinned {
			out += fmt.Sprintf("; %s: %s", h.Name, cmp.Or(holdingNote(h, time.Now()), holdingStatus(h)))
		}
	}
	return out
}

func printMerges(out io.Writer, merges []history.Merge, names func(peer.ID) string) {
	for _, m := range merges {
		fmt.Fprintln(out, m.Began.Local().Format(time.DateTime))
		for _, f := range m.From {
			fmt.Fprintf(out, "  %s from %s: %s added or changed, %d removed\n", count(f.Deltas, "change"), names(f.Author), count(f.Pinned, "pin"), f.Removed)
		}
		for _, conflict := range m.Contested {
			fmt.Fprintf(out, "  conflict about %s%s\n    %s\n", conflict.CID, owned(conflict.Owner), wrap(resolution(conflict, names), 4))
		}
		if m.More > 0 {
			fmt.Fprintf(out, "  and %s\n", count(m.More, "more conflict"))
		}
	}
}

func resolution(t history.ContestedPin, names func(peer.ID) string) string {
	others := make([]string, len(t.Others))
	for i, id := range t.Others {
		others[i] = names(id)
	}
	losers, winner := strings.Join(others, ", "), names(t.Winner)
	if t.Kept {
		return fmt.Sprintf("removed by %s while %s pinned it: it stays pinned", losers, winner)
	}
	return fmt.Sprintf("changed by %s and %s at the same time: the change by %s won", winner, losers, winner)
}
