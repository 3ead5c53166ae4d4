package web

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/split"
	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/pinset"
)

// coverage says how safe the parts of a split pin are.
type coverage struct {
	Text      string
	Levels    []coverageLevel
	Files     []riskRow
	MoreFiles bool // whether more files than those in Files may be at risk
}

type coverageLevel struct {
	Text    string
	Percent int
}

type riskRow struct{ Path, Text string }

const (
	maxRiskRows = 10
	riskTime    = 2 * time.Second // how long a page waits for the files at risk
)

// coverageOf returns nil if an item is not split.
func (s *Server) coverageOf(r *http.Request, it *overview.Item) *coverage {
	a := it.Split
	if a == nil {
		return nil
	}

	c := &coverage{Text: sentence(a.Layout(it.Size))}
	if !a.Complete || a.Raid != 0 {
		c.Text += " " + sentence(a.Coverage())
	} else {
		for _, n := range a.Levels() {
			c.Levels = append(c.Levels, coverageLevel{copiesText(n) + " or more", a.Percent(n)})
		}
	}
	if !a.Complete || it.State == pinset.StateSafe {
		return c
	}

	ctx, cancel := context.WithTimeout(r.Context(), riskTime)
	defer cancel()
	for f, err := range s.API.Stream(ctx, split.ListFilesAtRisk, api.ByCID{CID: it.Pin.CID}) {
		if c.MoreFiles = err != nil || len(c.Files) == maxRiskRows; c.MoreFiles {
			break
		}
		row := riskRow{cmp.Or(f.Path, nameOf(&it.Pin)), "Only " + pinset.FormatCopies(f.Copies, 0, f.Online)}
		if f.Copies == 0 {
			row.Text = "Damaged: no member has confirmed some of its data"
		} else if !f.Reachable {
			row.Text = "Only members that are offline have all of it"
		} else if it.IsCoded() {
			row.Text = "Some of its shards are missing"
		}
		c.Files = append(c.Files, row)
	}
	return c
}

func copiesText(n int) string {
	if n == 1 {
		return "1 copy"
	}
	return count(n) + " copies"
}

// addShares is addMembers for a split pin.
func (d *itemData) addShares(it *overview.Item, members []memberBar, now time.Time) {
	for _, m := range members {
		share := it.Share(m.Peer.ID)
		row := itemMember{ID: m.ID, Name: m.Name, Icon: "check"}
		notes := []string{size(share.Held)}
		if slices.Contains(it.Split.Whole, m.Peer.ID) {
			notes[0] = "A whole copy"
		}

		i := slices.IndexFunc(it.Missing, func(c judge.MissingCopy) bool { return c.Peer == m.Peer.ID })
		switch {
		case i >= 0:
			row.Icon = causeIcon(it.Missing[i].Cause)
			row.Class = string(it.State)
			notes = append(notes, strings.TrimPrefix(why(it.Missing[i], now), "is "))
			if share.Missing+share.Refused > 0 {
				notes = append(notes, size(share.Missing+share.Refused)+" missing")
			}
		case !slices.Contains(it.Holders, m.Peer.ID):
			continue
		case m.Offline:
			notes = append(notes, "offline")
		case m.Self:
			notes = append(notes, "this computer")
		}

		row.Text = strings.Join(notes, ", ")
		d.Members = append(d.Members, row)
	}
}
