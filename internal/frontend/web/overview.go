package web

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/dustin/go-humanize/english"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/internal/features/unlisted"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// maxListed is the number of members up to which the overview lists all of them, and not only
// those with a problem.
const maxListed = 20

const maxNewest = 8 // two rows of covers

type overviewData struct {
	Download         string           // for whom a download waits
	Problems         []health.Finding // problems of this computer, such as a full disk
	Elsewhere        []health.Finding // problems on the computers of other members
	Notes            []health.Finding // worth knowing, although nothing is wrong
	Muted            []health.Finding
	AsksAboutRemoval bool // whether one of the Removals is not muted
	Removals         []history.MassRemoval
	Request          *health.Finding // an admin's request to empty the trash, or nil
	Unlisted         *health.Finding
	Reasons          []reason
	Fetches          []fetch
	FetchLeft        string
	MoreFetches      int
	Newest           []itemRow // items that were added last
	Plots            []plot
	Online           string // number of members that are online
	Members          []memberBar
	AllMembers       int
	MoreMembers      bool
	Offline          string // what happens if members stay offline, or "" if there is nothing to say
	Room             string // disk space that is left for new items
	Volunteers       string // what they report, or ""
}

// reason says why copies of some items are missing.
type reason struct{ Icon, Title, Text, URL string }

type fetch struct {
	CID, Name, Left, Who, Amount string
	Percent                      float64
}

func (s *Server) overview(r *http.Request, v *view) (string, error) {
	v.Title = "Overview"
	o := &v.Overview
	d := overviewData{Fetches: fetches(o.Fetching), Reasons: reasons(o, v.Now)}
	if o.Missing > 0 {
		d.FetchLeft = size(o.Missing)
		if o.Left > 0 {
			d.FetchLeft += ", " + left(o.Left)
		}
	}

	d.MoreFetches = max(0, o.Counts[pinset.StateFetching]-len(d.Fetches)) // d.Fetches can also contain items that count as short
	if !o.Reading {
		page, err := s.API.Call(r.Context(), overview.ListItems, overview.ItemQuery{Order: overview.ItemsNewest, Limit: maxNewest})
		if err != nil && pinset.KindOf(err) != pinset.KindUnavailable { // before the first sync, the problems say what is missing
			return "", err
		}
		icons := s.icons(r)
		for _, it := range page.Items {
			d.Newest = append(d.Newest, newItemRow(&it, v.Members, icons, v.Now))
		}
	}

	var err error
	if d.Removals, err = s.massRemovals(r, v); err != nil {
		return "", err
	}

	d.Request = trashRequest(v.Findings)
	d.Unlisted = v.unlistedData()
	d.addProblems(o)
	d.Problems = s.withoutOffered(r.Context(), v, d.Problems)
	if d.Plots, err = s.plots(r, o, v.Now); err != nil {
		return "", err
	}
	if d.Volunteers, err = s.volunteerSums(r.Context()); err != nil {
		return "", err
	}

	work, _ := s.API.Get(r.Context(), api.GetWork) // the page can do without it
	if i := slices.IndexFunc(work, func(w pinset.Work) bool { return w.Kind == pinset.WorkWait }); i >= 0 {
		d.Download = work[i].Step
	}

	v.Data = &d
	return "overview", s.addMembers(r, &d, v)
}

// ownSections are the codes of findings that the overview shows in another way.
var ownSections = []string{pinset.TrashRequestCode, unlisted.Code, "members-offline", rights.NewComputerCode}

func (d *overviewData) addProblems(o *overview.Overview) {
	for _, f := range o.Findings {
		switch {
		case f.State == health.Muted:
			d.Muted = append(d.Muted, f)
		case f.Code == history.MassRemovalCode:
			d.AsksAboutRemoval = true
		case f.Severity == health.Info || f.InOverview || slices.Contains(ownSections, f.Code):
		case slices.Contains(rightsReports, f.Code):
		case f.Peer != "" && f.Code != health.FirstScanCode:
			d.Elsewhere = append(d.Elsewhere, f)
		case f.Severity == health.Note && f.State != health.Pending:
			d.Notes = append(d.Notes, f)
		default:
			d.Problems = append(d.Problems, f)
		}
	}
}

func reasons(o *overview.Overview, now time.Time) (out []reason) {
	if !o.IsAboutAlarm() && o.Moving.Items == 0 {
		return nil
	}
	for _, b := range o.Obstacles {
		waiting := overview.Affected{Items: b.Items, Rows: b.Rows, Older: b.Older}
		r := reason{Icon: causeIcon(b.Cause), Title: waiting.String() + english.PluralWord(b.Items, " waits", " wait"), Text: sentence("this member " + why(b.MissingCopy, now)), URL: itemsURL(pinset.StateShortOfCopies, pinset.StateRefused, pinset.StateWaiting)}

		switch b.Cause {
		case judge.CauseTooFew:
			r.Title += " for another member"
			r.Text = reasonAndCure(b.MissingCopy)
		case judge.CauseNoProvider:
			r.Title += " for a computer that has the data"
			r.Text = "The members keep trying."
			r.URL = itemsURL(pinset.StateLost, pinset.StateNotFound)
		default:
			if b.Name != "" {
				r.Title += " for " + b.Name
			}
		}

		if b.Name != "" {
			r.URL = "/web/items?" + url.Values{"peer": {b.Peer.String()}}.Encode()
		}
		out = append(out, r)
	}
	return out
}

func fetches(all []overview.Item) (out []fetch) {
	for _, i := range all {
		who, bytes, longest := fetchers(&i)
		f := fetch{CID: i.Pin.CID.String(), Name: nameOf(&i.Pin), Left: left(longest), Amount: size(bytes)}
		if i.Size > 0 {
			f.Percent = percent(bytes, i.Size)
			f.Amount = part(bytes, i.Size)
		}

		switch len(who) {
		case 0:
		case 1:
			f.Who = who[0] + " fetches it"
		default:
			f.Who = names(who) + " fetch it"
		}
		out = append(out, f)
	}
	return out
}

func nameOf(p *pinset.Pin) string { return visible(p.Title(), p.CID.String()) }

// visible returns the name, or the other text if the name has no visible characters.
func visible(name, otherwise string) string {
	if strings.ContainsFunc(name, func(r rune) bool { return unicode.IsGraphic(r) && !unicode.IsSpace(r) }) {
		return name
	}
	return otherwise
}

func (s *Server) addMembers(r *http.Request, d *overviewData, v *view) error {
	all := v.Members
	d.AllMembers = len(all)
	d.Online = onlineCount(all) + " online"
	if len(all) == 1 {
		d.Online = ""
	}

	d.Offline = ifOffline(all, &v.Overview)
	d.Members = all
	if len(all) > maxListed {
		d.Members = slices.DeleteFunc(slices.Clone(all), func(m memberBar) bool { return m.Problem == nil })
		d.Members = d.Members[:min(len(d.Members), maxListed)]
		d.MoreMembers = true
	}

	capacity, err := s.API.Get(r.Context(), cluster.GetCapacity)
	if err != nil {
		return err
	}

	d.Room = "The disks are almost full."
	if takers := slices.DeleteFunc(slices.Clone(all), memberBar.takesNoCopies); len(takers) < max(1, v.Overview.Copies) {
		d.Room = "Too few members take copies of new items."
	}
	if online := slices.DeleteFunc(slices.Clone(all), func(m memberBar) bool { return m.Offline }); len(online) < v.Overview.Copies {
		d.Room = fmt.Sprintf("A new item is safe once %d members have a copy.", v.Overview.Copies)
	}
	if capacity.Free > 0 {
		d.Room = capacity.Room()
	}
	if capacity.Coded > 0 {
		d.Room += fmt.Sprintf(" With erasure coding %s, the disks hold %s in all.", pinset.UsualRaid, size(capacity.Coded))
	}
	return nil
}

// ifOffline returns a text which says that the other members will take over the copies of
// the members that are offline. It leaves out the members in o.Obstacles, because the
// page shows other advice about them.
func ifOffline(all []memberBar, o *overview.Overview) string {
	var away []string
	online := 0
	for _, m := range all {
		if !m.Offline {
			online++
		} else if slices.ContainsFunc(all, func(other memberBar) bool { return !other.Offline && other.Peer.Name == m.Peer.Name }) {
			continue // the page asks whether it was replaced
		} else if !slices.ContainsFunc(o.Obstacles, func(b overview.Obstacle) bool { return b.Peer == m.Peer.ID }) {
			away = append(away, isolate(m.Name))
		}
	}

	switch {
	case len(away) == 0 || 2*online <= len(all): // the others take over the copies only if more than half of the members are online
		return ""
	case o.Lost() > 0: // the members that are offline may have the only copies
		return ""
	case online < o.MembersNeeded:
		return "Too few members are online to copy everything from " + names(away) + ". If that lasts for days, invite someone."
	}
	return "You do not need to do anything about " + names(away) + ". If they stay offline for days, the others replace their copies. If a computer has died, see its menu under Members."
}
