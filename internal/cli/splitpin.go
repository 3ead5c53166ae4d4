package cli

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/split"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

// writeSplit is writeSummary for a split pin.
func writeSplit(out io.Writer, s pinset.Summary, local bool) {
	a := s.Split
	now := time.Now()
	headline := a.Layout(s.SplitSize())
	if s.Remnant != nil {
		headline = describeRemnant(s.Remnant)
	}
	fmt.Fprintf(out, "%s: %s\n  %s\n", summaryName(s), headline+stateNote(s, local), addressOf(s))
	writeOmitted(out, s)
	if !local {
		for _, note := range splitNotes(s, now) {
			fmt.Fprintf(out, "  %s\n", wrap(note, 2))
		}
	}

	t := tableTo(out)
	for _, h := range s.Holdings {
		i := slices.IndexFunc(a.Members, func(m pinset.SplitShare) bool { return m.Peer == h.Peer })
		switch name := "  " + cmp.Or(h.Name, h.Peer.String()); {
		case slices.Contains(a.Whole, h.Peer):
			t.Row(name, "a whole copy", holdingNote(h, now))
		case i >= 0:
			t.Row(name, pinset.FormatSize(a.Members[i].Held), shareNote(a.Members[i], h, now))
		case local:
			t.Row(name, "no parts", "")
		default:
			t.Row(name, holdingStatus(h), holdingNote(h, now))
		}
	}
	t.Flush()
}

func splitNotes(s pinset.Summary, now time.Time) []string {
	a := s.Split
	if s.IsPlaceholder() {
		return []string{"it is still being added; if that has stopped, add it again to continue"}
	}

	notes := []string{a.Coverage()}
	if !a.Complete {
		return notes
	}
	if a.Gaps > 0 {
		s = s.Existing()
		notes = []string{a.Layout(0) + "; " + a.Coverage(), "to see what is missing, add --files"}
	}
	if s.Short > 0 && a.Raid != 0 && s.Copies > 0 { // without a copy, the first note says more
		notes = append(notes, strings.TrimSpace("it is less safe than its code promises "+since(s.Since, now)))
	} else if s.Short > 0 && a.Raid == 0 {
		notes = append(notes, strings.TrimSpace(fmt.Sprintf("its worst part has %d of %d copies %s", s.Copies, s.Copies+s.Short, since(s.Since, now))))
	}
	if a.Unreachable > 0 && len(a.Whole) == 0 {
		notes = append(notes, "no member who is online has confirmed "+pinset.FormatSize(a.Unreachable)+" of it")
	}
	if s.Short > 0 || a.Unreachable > 0 {
		notes = append(notes, "to see the files at risk, add --files")
	}
	return notes
}

const diskAwayNote = "its IPFS node or its disk does not work"

func shareNote(m pinset.SplitShare, h pinset.Holding, now time.Time) string {
	var notes []string
	switch {
	case m.Missing > 0 && (m.Offline || m.DiskAway || m.Reason.IsTrouble()):
		notes = append(notes, pinset.FormatSize(m.Missing)+" missing")
	case m.Missing > 0:
		notes = append(notes, "fetching "+pinset.FormatSize(m.Missing)+" more")
	}

	if m.Refused > 0 {
		notes = append(notes, "refuses "+pinset.FormatSize(m.Refused)+" more")
	}
	if m.Reason.IsTrouble() && !m.Offline {
		notes = append(notes, m.Reason.Words())
	}
	if m.Offline {
		notes = append(notes, "offline since "+clock(now.Add(-h.Age), now))
	}
	return strings.Join(notes, "; ")
}

// statusFiles lists the files of a split pin that have too few copies, or those that a remnant lacks.
func statusFiles(c *cli.Context, running *restclient.Client, id cid.Cid) error {
	s, err := running.Status(c.Context, id, false)
	if err != nil {
		return err
	}
	if s.Remnant != nil {
		err := missingFiles(c, running, s)
		if a := s.Split; err != nil || a == nil || !a.Complete || a.Short == 0 && a.Unreachable == 0 {
			return err
		}
	}

	n, err := forEach(running.Stream(c.Context, split.ListFilesAtRisk, api.ByCID{CID: id}), func(f split.FileAtRisk) error {
		state := pinset.FormatCopies(f.Copies, 0, f.Online)
		switch {
		case f.Copies == 0 && s.Split != nil && s.Split.Raid != 0:
			state = "cannot be rebuilt"
		case f.Copies == 0:
			state = "damaged"
		case !f.Reachable:
			state = "offline"
		case s.Split != nil && s.Split.Raid != 0:
			state = "lacks shards"
		}
		return printResult(c, f, fmt.Sprintf("%-8s  %s", state, strings.TrimSuffix(summaryName(s)+"/"+oneLine(f.Path), "/")))
	})
	if n == 0 && err == nil && s.Remnant == nil && !c.Bool("json") {
		_, err = fmt.Fprintf(c.App.Writer, "every file of %s has enough copies\n", summaryName(s))
	}
	return err
}

// listParts lists the parts of split pins.
func listParts(c *cli.Context, running *restclient.Client, cids []cid.Cid) error {
	if len(cids) == 0 {
		return pinset.Invalid("--parts needs the name or the CID of an item").WithHint("pinfold pin ls --parts NAME")
	}
	for _, id := range cids {
		_, err := forEach(running.Stream(c.Context, split.ListParts, api.ByCID{CID: id}), func(p split.Part) error {
			if c.Bool("quiet") {
				return printResult(c, p, p.CID)
			}
			holders := cmp.Or(strings.Join(p.Holders, ", "), "nobody")
			if p.Shard > 0 {
				holders += fmt.Sprintf(" (shard %d)", p.Shard)
			}
			return printResult(c, p, fmt.Sprintf("%s  %8s  %s", p.CID, pinset.FormatSize(p.Size), holders))
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// addedSplitPins collects the roots that `pinfold add` may have handed over in parts.
type addedSplitPins struct {
	handedOver bool
	roots      []string
}

// note always returns true.
func (s *addedSplitPins) note(a *api.Added) bool {
	if s.handedOver = s.handedOver || a.Handover != nil; s.handedOver && a.CID != nil && !strings.Contains(a.Name, "/") {
		s.roots = append(s.roots, fmt.Sprint(*a.CID))
	}
	return true
}

func (s *addedSplitPins) print(c *cli.Context, running *restclient.Client) {
	if c.Bool("quiet") || c.Bool("quieter") || c.Bool("json") {
		return
	}
	for _, root := range s.roots {
		id, _ := cid.Decode(root)
		if sum, err := running.Status(c.Context, id, true); err == nil && sum.Split != nil { // the add has succeeded in any case
			fmt.Fprintf(c.App.ErrWriter, "The members keep %s together: %s.\n", summaryName(sum), sum.Split.Layout(sum.SplitSize()))
		}
	}
}
