package web

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/pinset"
)

const pageSize = 50

type itemsData struct {
	Search, State, Sort   string // values from the address of the page
	Peer                  string // ID of a member, if the page lists only items that this member lacks
	Holder                string // ID of a member, if the page lists only items that this member has
	Member                string // name of this member
	Orders                []itemOrder
	Filters               []filter
	Rows                  []itemRow
	Removed               []removedRow
	InTrash               int    // number of removed items whose data a member still has
	Shown                 string // time of the list; it does not contain items that were added later
	Newer                 string // text of the link to the list with the later items, such as "3 new items"
	Address, Query        string // address of this list, and the part of it that begins with "?"
	Range, Previous, Next string // "1 to 50 of 1,204", and the addresses of the pages before and after this one
}

type itemOrder struct{ Order, Text string }

type filter struct {
	Text, URL, Count string
	Current          bool
}

type itemRow struct {
	CID, Name, Size, Added, Icon string
	Ref                          string // see itemRef
	Cover                        string // address of a picture, or ""
	Note                         string // such as "3 versions"
	Copies                       copiesBar
	Reason                       *itemReason
	Selected, IsShared           bool
	IsOlderRow                   bool // whether the row is about one version, and not about its item
}

type removedRow struct {
	ItemStays                   bool // whether Name names versions
	HasData                     bool // whether a member has it in the trash
	Ref, Name, Size, Icon, Text string
	Cover                       string   // address of a picture, or ""
	Versions                    []string // see removedRef
}

// usualFilters are shown even if they select nothing.
var usualFilters = []pinset.State{pinset.StateSafe, pinset.StateFetching, pinset.StateShortOfCopies, pinset.StateNoCopyOnline}

// itemsURL returns the address of the list of items in some states.
func itemsURL(states ...pinset.State) string {
	var slugs []string
	for _, w := range states {
		slugs = append(slugs, w.Slug())
	}
	return "/web/items?state=" + strings.Join(slugs, ",")
}

func (s *Server) items(r *http.Request, v *view) (string, error) {
	v.Title = "Items"
	q := r.URL.Query()
	d := &itemsData{Search: q.Get("search"), State: q.Get("state"), Sort: q.Get("sort"), Peer: q.Get("peer"), Holder: q.Get("holder"),
		Orders: []itemOrder{{"", "Newest first"}, {"oldest", "Oldest first"}, {"name", "By name"}, {"largest", "Largest first"}}}
	d.Address = d.link("offset", q.Get("offset"))
	d.Query = strings.TrimPrefix(d.Address, "/web/items")
	v.Data = d
	ask, err := itemQuery(r, d)
	if err != nil {
		return "", err
	}

	page, err := s.API.Call(r.Context(), overview.ListItems, ask)
	if err != nil {
		return "", err
	}

	for _, m := range v.Members {
		if m.ID == d.Peer || m.ID == d.Holder {
			d.Member = m.Name
		}
	}

	removed, err := s.addFilters(r, d, &page)
	if err != nil {
		return "", err
	}

	if d.State == "removed" {
		page.Items = nil
		page.Total = len(removed)
	}
	if ask.Offset > 0 && ask.Offset >= page.Total { // the list has become shorter, so show its last page
		q.Set("offset", strconv.Itoa(max(0, page.Total-1)/pageSize*pageSize))
		r.URL.RawQuery = q.Encode()
		return s.items(r, v)
	}

	icons := s.icons(r)
	if d.State == "removed" {
		d.addRemoved(removed[ask.Offset:min(ask.Offset+pageSize, len(removed))], v.Members, icons, v.Now)
	}

	isShared, err := s.sharedRows(r)
	if err != nil {
		return "", err
	}

	d.addRows(&page, ask.Before, icons, v)
	for i := range d.Rows {
		d.Rows[i].IsShared = isShared(&page.Items[i])
	}
	d.addPages(ask.Offset, page.Total)
	return "items", nil
}

func (d *itemsData) addRows(page *overview.ItemPage, cutoff time.Time, icons *icons, v *view) {
	shown := cmp.Or(cutoff, v.Now.Add(time.Second))
	for _, it := range page.Items {
		row := newItemRow(&it, v.Members, icons, v.Now)
		row.Selected = slices.Contains(v.Form["cid"], row.Ref)
		d.Rows = append(d.Rows, row)
		if cutoff.IsZero() && !it.Added().Before(shown) { // the item seems to come from the future, because the clock of another member is ahead
			shown = it.Added().Add(time.Second)
		}
	}

	d.Shown = shown.UTC().Format(time.RFC3339)
	if page.Newer > 0 && d.State != "removed" {
		d.Newer = plural(page.Newer, "new item")
	}
}

// itemQuery returns the query for the requested page. When an open page is updated, the
// query leaves out newer items, so that no row moves.
func itemQuery(r *http.Request, d *itemsData) (ask overview.ItemQuery, err error) {
	ask = overview.ItemQuery{Search: d.Search, Order: overview.ItemOrder(d.Sort), Limit: pageSize}
	ask.Before, _ = time.Parse(time.RFC3339, r.Header.Get("Shown"))
	ask.Offset, _ = strconv.Atoi(r.URL.Query().Get("offset"))
	ask.Offset = max(0, ask.Offset)
	if d.Peer != "" {
		ask.Peer, err = peer.Decode(d.Peer)
	}
	if d.Holder != "" && err == nil {
		ask.Holder, err = peer.Decode(d.Holder)
	}
	if err != nil {
		return ask, pinset.Invalid("the address of this page contains an invalid peer ID: %v", err)
	}

	switch d.State {
	case "here":
		ask.Here = true
	case "removed":
		ask.Limit = 0
	case "":
	default:
		for name := range strings.SplitSeq(d.State, ",") {
			state, err := pinset.ParseState(name)
			if err != nil {
				return ask, err
			}
			ask.States = append(ask.States, state)
		}
	}
	return ask, nil
}

// link returns the address of this list with one parameter changed.
func (d *itemsData) link(name, value string) string {
	q := url.Values{}
	for key, v := range map[string]string{"search": d.Search, "state": d.State, "sort": d.Sort, "peer": d.Peer, "holder": d.Holder, name: value} {
		if v != "" {
			q.Set(key, v)
		}
	}
	if len(q) == 0 {
		return "/web/items"
	}
	return "/web/items?" + q.Encode()
}

// addFilters adds the filters, each with its number of items. It returns the removed
// items, because it has loaded them to count them.
func (s *Server) addFilters(r *http.Request, d *itemsData, page *overview.ItemPage) (removed []removedItem, err error) {
	if d.State == "removed" || d.Search != "" {
		if removed, err = s.removedItems(r, d.Search); err != nil {
			return nil, err
		}
	}

	add := func(text, state, count string) {
		d.Filters = append(d.Filters, filter{Text: text, URL: d.link("state", state), Count: count, Current: state == d.State})
	}
	add("All", "", count(page.All))
	for _, w := range pinset.States() {
		if page.Counts[w] > 0 || w.Slug() == d.State || slices.Contains(usualFilters, w) {
			add(strings.TrimSuffix(sentence(w.Words()), "."), w.Slug(), count(page.Counts[w]))
		}
	}

	// These are no states of items, and exist only on this page.
	inTrash := "" // the page reads the removed items only if it needs them
	if len(removed) > 0 {
		inTrash = count(len(removed))
	}
	add("On this computer", "here", count(page.Here))
	add("Trash", "removed", inTrash)
	return removed, nil
}

func (s *Server) removedItems(r *http.Request, search string) ([]removedItem, error) {
	var out []history.Removed
	q := overview.ItemQuery{Search: search}
	for it, err := range s.API.Stream(r.Context(), history.ListRemoved, history.Query{}) {
		if err != nil {
			return nil, err
		}
		if q.Finds(&it.Pin) && !it.IsGone(time.Now()) {
			out = append(out, it)
		}
	}
	return groupRemoved(out), nil
}

func (d *itemsData) addRemoved(removed []removedItem, members []memberBar, icons *icons, now time.Time) {
	for _, r := range removed {
		row := removedRow{Ref: refOf(&r.Pin), Versions: r.Refs, ItemStays: r.ItemStays, Name: r.Name, Icon: icons.of(&r.Pin, len(r.Holders) > 0)}
		row.Text = strings.TrimSuffix(sentence(r.Done()), ".") + " " + date(r.At, now, "today at 15:04", "Monday", "2 Jan 2006")
		if r.Pin.Size > 0 {
			row.Size = size(r.Pin.Size)
		}
		if len(r.Holders) > 0 {
			row.Cover = coverAddress(&r.Pin)
			row.HasData = true
			d.InTrash++
		}

		var others []string // the holders besides this computer
		for _, m := range members {
			if m.Peer.ID == r.By {
				row.Text += " by " + m.Name
			}
			if !m.Self && slices.Contains(r.Holders, m.Peer.ID) {
				others = append(others, m.Name)
			}
		}

		switch {
		case len(r.Holders) > 0 && r.Partial:
			row.Text += ". " + sentence(r.Data())
		case len(r.Holders) > 0:
			row.Text += ". You can restore it until " + r.DataUntil.Local().Format("2 January") + "."
			if r.Fresh && r.Pin.Rescued {
				row.Text += " It was new, so it stays only for one hour if its space is needed."
			} else if r.Fresh {
				row.Text += " It was new, so it may go earlier if its space is needed."
			}
		case !r.WasRemoved():
			row.Text += ". " + sentence(r.Data()) + " Restoring undoes the change."
		case r.Garbage > 0 || r.Unknown:
			row.Text += ". " + sentence(r.Data())
		default:
			row.Text += ". No member that is online keeps it in the trash. Restoring works only if the data is still on some computer."
		}
		if len(others) > 0 && len(others) == len(r.Holders) {
			row.Text += " Its data is not on this computer, so deleting it for good waits for " + names(others) + "."
		}
		d.Removed = append(d.Removed, row)
	}
}

func (d *itemsData) addPages(offset, total int) {
	if total == 0 {
		return
	}
	last := min(offset+pageSize, total)
	d.Range = fmt.Sprintf("%s to %s of %s", count(offset+1), count(last), count(total))
	if offset > 0 {
		d.Previous = d.link("offset", strings.TrimPrefix(strconv.Itoa(max(0, offset-pageSize)), "0"))
	}
	if last < total {
		d.Next = d.link("offset", strconv.Itoa(last))
	}
}

func newItemRow(it *overview.Item, members []memberBar, icons *icons, now time.Time) itemRow {
	if it.List != nil {
		return newListRow(it, when(it.Added(), now))
	}

	row := itemRow{CID: it.Pin.CID.String(), Ref: refOf(&it.Pin), Name: nameOf(&it.Pin), Added: when(it.Added(), now), Icon: icons.of(&it.Pin, isReadable(it)),
		Copies: newCopiesBar(it), Reason: whyUnsafe(it, members, now)}
	if it.Size > 0 {
		row.Size = size(it.Size)
	}
	if it.Pin.IsPrivate() {
		row.Icon = "lock"
	}
	if isReadable(it) {
		row.Cover = coverAddress(&it.Pin)
	}

	if it.Older {
		row.Note = "older version"
		row.IsOlderRow = true
	} else if it.Versions > 1 {
		row.Note = plural(it.Versions, "version")
	}
	if it.Conflict {
		row.Note += ", changed by two members at once"
	}
	if !it.Until.IsZero() {
		row.Note = strings.TrimPrefix(row.Note+", "+pinset.FormatUntil(it.Until, now), ", ")
	}
	return row
}

// isReadable reports whether members who are online have all data of an item.
func isReadable(it *overview.Item) bool { return it.Online > 0 }
