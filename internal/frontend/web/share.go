package web

import (
	"fmt"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/internal/frontend/gateway"
	"github.com/pinfold/pinfold/pinset"
)

// sharesData describes the links to an item, and to files in it.
type sharesData struct {
	Open *openData // the file or folder that the page shows

	Links  []shareRow
	TooOld []string // members whose gateways cannot open the links
	reachData
}

type shareRow struct {
	gateway.Share
	Ends string
}

// openData is what the button Share shares.
type openData struct {
	Path, Name string // the path is empty for the whole item
	IsFolder   bool
	Link       *gateway.Share // a link to it that works, or the one that the user has just made; can be nil

	cid cid.Cid
}

func newOpenData(p *pinset.Pin, shown *preview) *openData {
	switch {
	case shown.Viewer != nil:
		return &openData{Path: shown.Viewer.File, Name: shown.Name, cid: shown.cid}
	case shown.Folder != nil:
		return &openData{Path: shown.Folder.Path, Name: shown.Folder.Name, IsFolder: true, cid: shown.cid}
	}
	return &openData{Name: nameOf(p), IsFolder: shown.Away, cid: shown.cid} // it may be a folder if its data is away
}

// sharesOf returns the links into all versions of an item.
func (s *Server) sharesOf(r *http.Request, open *openData, item *pinset.Pin, versions []items.Version, now time.Time) (*sharesData, error) {
	list, err := s.API.Get(r.Context(), gateway.ListShares)
	d := &sharesData{Open: open, TooOld: list.TooOld, reachData: s.newReachData(r, list.Reach)}
	made := r.URL.Query().Get("link")
	isVersion := map[cid.Cid]bool{pinset.V1(item.CID): true}
	for _, v := range versions {
		isVersion[pinset.V1(v.Pin.CID)] = true
	}

	for _, share := range list.Shares {
		isOfItem := slices.Contains(share.Items, gateway.SharedItem{Owner: item.ItemKey().User, ID: item.ID().String()})
		// After its version was removed, only the name says to which item a link belonged.
		hasLostVersion := share.Unpinned && strings.HasPrefix(share.Name+"/", item.Name+"/")
		if !isOfItem && !isVersion[share.Root] && !isVersion[share.Data] && !hasLostVersion {
			continue
		}
		hasName := item.Name == "" || slices.Contains(share.Names, path.Join(item.Name, open.Path)) // other items can have the same data
		showsOpen := share.Data == open.cid || share.Latest && share.Root == pinset.V1(item.CID)
		isMade := share.CID.String() == made
		if share.URL != "" && !share.Unpinned && (isMade || made == "" && hasName && showsOpen) {
			open.Link = &share
		}
		d.Links = append(d.Links, newShareRow(share, now))
	}
	return d, err
}

func newShareRow(share gateway.Share, now time.Time) shareRow {
	switch {
	case share.Unpinned && share.Latest:
		return shareRow{share, sentence(share.Broken())}
	case share.Unpinned:
		return shareRow{share, sentence(share.Broken()) + " Share it again to get a new share link."}
	case share.Expires.IsZero():
		return shareRow{share, "No end"}
	}
	return shareRow{share, "Until " + share.Expires.In(now.Location()).Format("2 Jan 2006 15:04")}
}

// sharesPage lists all links.
func (s *Server) sharesPage(r *http.Request, v *view) (string, error) {
	list, err := s.API.Get(r.Context(), gateway.ListShares)
	d := &sharesData{TooOld: list.TooOld, reachData: s.newReachData(r, list.Reach)}
	for _, share := range list.Shares {
		d.Links = append(d.Links, newShareRow(share, v.Now))
	}

	v.Title = "Share links"
	v.Data = d
	return "shares", err
}

// sharedRows returns a function that reports whether a row of the page Items has a link that works.
func (s *Server) sharedRows(r *http.Request) (func(*overview.Item) bool, error) {
	list, err := s.API.Get(r.Context(), gateway.ListShares)
	return func(it *overview.Item) bool {
		shows := func(item gateway.SharedItem) bool {
			name, isRow := pinset.PurposeList.NameOf(item.Owner)
			return it.List == nil && item.ID == it.Pin.ID().String() || it.List != nil && isRow && name == it.List.Name
		}
		return slices.ContainsFunc(list.Shares, func(share gateway.Share) bool {
			return !share.Unpinned && (slices.ContainsFunc(share.Items, shows) || len(share.Items) == 0 && share.Root == pinset.V1(it.Pin.CID))
		})
	}, err
}

// changeShares makes or ends a link. The parameter "file" is the open file or folder, and the field
// "path" can name something inside it.
func (s *Server) changeShares(r *http.Request) (*notice, error) {
	if r.PostForm.Has("end") {
		id, err := cid.Decode(r.PostForm.Get("end"))
		if err != nil {
			return nil, pinset.Wrap(pinset.KindInvalid, err, "end the share link")
		}
		_, err = s.API.Call(r.Context(), gateway.RemoveShare, api.ByCID{CID: id})
		return &notice{Text: "Ended the share link"}, err
	}

	it, err := s.shownItem(r)
	if err != nil {
		return nil, err
	}

	const day = 24 * 60 * 60
	open := cleanPath(r.URL.Query().Get("file"))
	typed := cleanPath(strings.TrimSpace(r.PostForm.Get("path")))
	q := gateway.ShareRequest{Path: path.Join(it.Pin.CID.String(), open, typed), Owner: &it.Pin.Owner, DefaultExpireIn: 7 * day, Latest: r.PostForm.Get("shows") == "latest", Hidden: r.PostForm.Has("hidden")}
	if text := r.PostForm.Get("days"); text != "" {
		days, err := strconv.ParseUint(text, 10, 15)
		if err != nil {
			return nil, pinset.Invalid("%q is not a number of days", text)
		}
		q.ExpireIn = new(uint32(days) * day)
	}

	made, err := s.API.Call(r.Context(), gateway.AddShare, api.BodyOf(q))
	if err == nil {
		r.PostForm.Set("then", fileAddress(refOf(&it.Pin), open, "link", made.Shares[0].CID.String()))
	}
	switch {
	case made.Before == nil:
		return &notice{Text: "Made the share link"}, err
	case q.ExpireIn == nil:
		return &notice{Text: "This has a share link already, which keeps its end"}, err
	}
	return &notice{Text: "This has a share link already. Changed its end"}, err
}

// stillReadable continues the notice of an eviction. It names the links through which that member
// can read future versions, or returns "".
func (s *Server) stillReadable(r *http.Request) string {
	list, _ := s.API.Get(r.Context(), gateway.ListShares) // the member is evicted even if this fails
	names := list.NamesOfLatest()
	if len(names) == 0 {
		return ""
	}

	for i, name := range names {
		names[i] = isolate(name)
	}
	return ". They can still read new versions of " + strings.Join(names, ", ") + ", until you end those share links"
}

// stillShared returns a further sentence about the links that still show removed data, or "".
func (s *Server) stillShared(r *http.Request, removed ...gateway.RemovedData) string {
	var names []string
	for _, data := range removed {
		list, _ := s.API.Call(r.Context(), gateway.ListShowing, data) // the removal has succeeded anyway
		for _, share := range list.Shares {
			names = append(names, "“"+share.Name+"”")
		}
	}

	if len(names) == 0 {
		return ""
	}
	slices.Sort(names)
	return fmt.Sprintf(". It can still be seen through the share link to %.300s", strings.Join(slices.Compact(names), ", "))
}
