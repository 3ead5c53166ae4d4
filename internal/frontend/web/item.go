package web

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/internal/features/lists/listfolder"
	"github.com/pinfold/pinfold/internal/features/privacy"
	"github.com/pinfold/pinfold/internal/work/browse"
	"github.com/pinfold/pinfold/pinset"
)

type itemData struct {
	itemRow
	State    itemReason  // why the item is safe or not
	Ready    bool        // whether a member has all data
	IsHere   bool        // whether this computer has all data
	Partial  bool        // whether the item is a folder of which the members have only a part
	IsOwned  bool        // whether the pin belongs to a list, a token or a followed node, so that the page cannot change it
	DataCID  string      // for an address with a path, the target; "" until that is known
	Address  string      // address with a path under which the item was added, or ""
	Lists    []string    // names of the lists that have the item
	Owners   []string    // owners of the pins, except the default owner and lists
	SameData []crumb     // other items with the same CID
	Shares   *sharesData // nil in an isolated cluster, and for a private item
	Privacy  privacy.Version
	Members  []itemMember
	Want     []copiesChoice // nil if an erasure code takes the place of copies, or a source chooses them
	File     *preview
	Inbox    *inboxNote // nil unless the item is a followed folder
	IsInside bool       // whether a file or folder in the item is open; actions on the whole item then appear only at its top

	Coverage *coverage // nil unless the item is kept in parts
	Reported reportedCopies

	Versions   []versionRow // the newest first; empty if there is only one
	IsOlder    bool         // whether the page is about an older version
	CanRestore bool         // whether a writer can make an older version the newest one
}

type itemMember struct{ ID, Name, Icon, Class, Text string }

type copiesChoice struct {
	Value, Text string
	Chosen      bool
}

func (s *Server) item(r *http.Request, v *view) (string, error) {
	if list, ok := listfolder.ListOf(r.PathValue("cid")); ok {
		return s.listItem(r, v, list)
	}

	it, err := s.shownItem(r)
	if err != nil {
		return "", err
	}

	id := it.Pin.CID
	status, err := s.API.Status(r.Context(), id, true)
	if err != nil {
		return "", err
	}

	d := &itemData{itemRow: newItemRow(&it, v.Members, s.icons(r), v.Now), Ready: len(it.Holders) > 0,
		Want: copiesChoices(it.Pin.Replication, v.Overview.Copies, len(v.Members))}
	isFollowed := it.Pin.Type().Purpose == pinset.PurposeSource && it.Pin.PlacementKey != 0 // a node's pins have none, and get their names from it
	if it.IsCoded() || isFollowed {
		d.Want = nil
	}
	d.State = stateLine(&it, d.Reason, v.Now)

	for _, p := range status.Pins {
		if p.Owner == it.Pin.Owner && p.Type().Purpose == pinset.PurposeSource {
			continue
		}
		if list, ok := pinset.PurposeList.NameOf(p.Owner); ok {
			d.Lists = append(d.Lists, list)
		} else if pinset.UserOf(p.Owner) != "" {
			d.Owners = append(d.Owners, p.Owner)
		} else if p.Owner != it.Pin.Owner {
			d.SameData = append(d.SameData, crumb{nameOf(&p), fileAddress(refOf(&p), "")})
		}
	}

	d.File = s.preview(r, &it)
	d.Inbox = s.inboxOf(r, v, it.Pin)
	d.IsInside = cleanPath(r.URL.Query().Get("file")) != ""
	versions, err := s.comparedVersions(r, &it.Pin, d.File.Folder)
	if err != nil {
		return "", err
	}

	d.addVersions(&it.Pin, versions, v.Now)
	policy, err := s.API.Get(r.Context(), rights.GetPolicy)
	if err != nil {
		return "", err
	}
	d.Privacy = s.privacyOf(r, &it.Pin)
	if !d.Privacy.IsPrivate && !slices.ContainsFunc(policy, func(p pinset.Rule) bool { return p.Key == "isolated" }) {
		if d.Shares, err = s.sharesOf(r, newOpenData(&it.Pin, d.File), &it.Pin, versions, v.Now); err != nil {
			return "", err
		}
	}
	if d.Coverage = s.coverageOf(r, &it); d.Coverage != nil {
		d.addShares(&it, v.Members, v.Now)
		d.Ready = len(it.Split.Whole) > 0 || it.Split.Copies > 0 && it.Split.Gaps == 0
	} else {
		d.addMembers(&it, v.Members, v.Now)
	}

	d.IsOwned = pinset.UserOf(it.Pin.Owner) != "" && !isFollowed
	d.Address = it.Pin.Address
	d.DataCID = it.Pin.CID.String()
	if it.Path != nil {
		d.DataCID = it.Path.Target
	}
	if d.Reported, err = s.reportedCopiesOf(r.Context(), d.DataCID); err != nil {
		return "", err
	}

	d.IsHere = slices.Contains(it.Holders, v.Self.ID)
	if it.Split != nil { // a holder has only a share
		d.IsHere = slices.Contains(it.Split.Whole, v.Self.ID)
	}

	d.Partial = !d.Ready && !it.Pin.IsPlaceholder() && s.isFolderWithin(r.Context(), id, previewTime/4)
	v.Title = d.Name
	v.Data = d
	return "item", nil
}

// isFolderWithin reports whether a CID is a folder whose first block arrives within the given time.
func (s *Server) isFolderWithin(ctx context.Context, id cid.Cid, limit time.Duration) bool {
	ctx, cancel := context.WithTimeout(browse.Mark(ctx, browse.Files), limit)
	defer cancel()
	l, err := s.API.Stat(ctx, id.String())
	return err == nil && l.Dir
}

func (d *itemData) addMembers(it *overview.Item, members []memberBar, now time.Time) {
	var missing []itemMember
	for _, m := range members {
		row := itemMember{ID: m.ID, Name: m.Name, Icon: "check", Text: m.Place}
		if m.Self {
			row.Text = "This computer"
		}
		for _, c := range it.Temporary {
			if c.Peer == m.Peer.ID {
				row.Text = sentence(c.Reason.Words())
			}
		}
		if m.Offline {
			row.Text = m.Problem.Text
		}
		if slices.Contains(it.Holders, m.Peer.ID) {
			d.Members = append(d.Members, row)
			continue
		}
		if slices.Contains(it.RemnantHolders, m.Peer.ID) {
			row.Text = "Has " + it.Remnant.Kept.String()
			d.Members = append(d.Members, row)
			continue
		}

		for _, c := range it.Missing {
			if c.Peer == m.Peer.ID {
				row.Icon = causeIcon(c.Cause)
				row.Text = sentence(strings.TrimPrefix(why(c, now), "is "))
				row.Class = string(it.State)
				missing = append(missing, row)
			}
		}
	}
	d.Members = append(d.Members, missing...)
}

func copiesChoices(now pinset.Replication, usual, members int) []copiesChoice {
	out := []copiesChoice{{"", fmt.Sprintf("As usual (%d)", usual), now.IsDefault()}}
	for n := 1; n <= min(members, 10); n++ {
		out = append(out, copiesChoice{strconv.Itoa(n), strconv.Itoa(n), now == pinset.Replication{Min: n, Max: n}})
	}
	out = append(out, copiesChoice{"all", "One on every member", now.Min == pinset.Everywhere})
	if !slices.ContainsFunc(out, func(c copiesChoice) bool { return c.Chosen }) {
		out = append(out, copiesChoice{now.String(), now.String(), true})
	}
	return out
}

// changeItem gives all versions of an item a new name, and the shown one other copies.
func (s *Server) changeItem(r *http.Request) (*notice, error) {
	it, err := s.shownItem(r)
	if err != nil {
		return nil, err
	}
	form := changedFields(r.PostForm)
	isFollowed := it.Pin.Type().Purpose == pinset.PurposeSource
	if pinset.UserOf(it.Pin.Owner) != "" && (!isFollowed || form.Has("copies")) {
		return nil, pinset.Errorf(pinset.KindRefused, "only %s can change %s", it.Pin.Owner, nameOf(&it.Pin))
	}

	// The plan comes first, so that a refusal of either change leaves both undone.
	var rename items.Act
	if name := strings.TrimSpace(form.Get("name")); form.Has("name") && name != nameOf(&it.Pin) { // if the pin has no name, the form contains the CID
		all := items.Ref{Name: it.Pin.CID.String(), Owner: &it.Pin.Owner, AllVersions: true}
		if rename, err = s.answered(r, items.Act{Action: items.Rename, Items: []items.Ref{all}, Name: name}); err != nil {
			return nil, err
		}
	}
	if form.Has("copies") {
		if err := s.changeCopies(r, &it.Pin, form.Get("copies")); err != nil {
			return nil, err
		}
	}
	_, _, err = s.do(r, rename)
	return &notice{Text: "Saved"}, err
}

func (s *Server) changeCopies(r *http.Request, p *pinset.Pin, text string) error {
	copies, err := pinset.ParseReplication(cmp.Or(text, "0"))
	if err != nil {
		return err
	}

	options := url.Values{"merge": {"true"}}
	if pinset.IsFurtherOwner(p.Owner) {
		options.Set("owner", p.Owner)
	}
	if copies.IsDefault() {
		options.Set("replication", "0")
	} else {
		options.Set("replication-min", strconv.Itoa(copies.Min))
		options.Set("replication-max", strconv.Itoa(copies.Max))
	}
	_, err = s.API.PinWith(r.Context(), p.CID.String(), options)
	return err
}
