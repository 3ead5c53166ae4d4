package cli

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/status/copies"
	"github.com/pinfold/pinfold/pinset"
)

func printSummary(c *cli.Context, s pinset.Summary) error {
	if c.Bool("json") {
		return printJSON(c, api.NewStatus(s))
	}
	writeSummary(c.App.Writer, s, c.Bool("local"))
	return nil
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
