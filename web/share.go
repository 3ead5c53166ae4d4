package web

import (
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/gateway"
	"github.com/pinfold/pinfold/httpapi/api"
	"github.com/pinfold/pinfold/httpapi/client"
	"github.com/pinfold/pinfold/pinset"
)

// sharesData describes the links to an item, and to files in it.
type sharesData struct {
	Links                []shareRow
	Who, Missing, Advice string
	Public               bool
}

type shareRow struct {
	gateway.Share
	Ends string
}

func (s *Server) sharesOf(r *http.Request, item cid.Cid, now time.Time) (*sharesData, error) {
	list, err := client.Get(r.Context(), s.API, gateway.ListShares)
	d := &sharesData{Who: sentence(list.Reach.Who), Missing: sentence(list.Reach.Missing), Advice: sentence(list.Reach.Advice), Public: list.Reach.Public}
	var v view
	s.addClusters(&v)
	d.Advice = v.Commands(d.Advice)
	for _, share := range list.Shares {
		if share.Root != pinset.V1(item) && share.CID != pinset.V1(item) {
			continue
		}
		row := shareRow{share, "No end"}
		if share.Unpinned {
			row.Ends = "Does not work, because its item was removed"
		} else if !share.Expires.IsZero() {
			row.Ends = "Until " + share.Expires.In(now.Location()).Format("2 Jan 2006 15:04")
		}
		d.Links = append(d.Links, row)
	}
	return d, err
}

// changeShares makes or ends a link.
func (s *Server) changeShares(r *http.Request) (*notice, error) {
	if r.PostForm.Has("end") {
		id, err := cid.Decode(r.PostForm.Get("end"))
		if err != nil {
			return nil, pinset.Wrap(pinset.KindInvalid, err, "end the link")
		}
		_, err = client.Call(r.Context(), s.API, gateway.RemoveShare, api.ByCID{CID: id})
		return &notice{Text: "Ended the link"}, err
	}
	days, err := strconv.ParseUint(r.PostForm.Get("days"), 10, 15)
	if err != nil {
		return nil, pinset.Invalid("%q is not a number of days", r.PostForm.Get("days"))
	}
	ref, err := parseRef(r.PathValue("cid"))
	if err != nil {
		return nil, err
	}
	q := gateway.ShareRequest{Path: ref.CID.String() + "/" + strings.TrimSpace(r.PostForm.Get("path")), ExpireIn: uint32(days) * 24 * 60 * 60}
	_, err = client.Call(r.Context(), s.API, gateway.AddShare, api.Body[gateway.ShareRequest]{Value: q})
	return &notice{Text: "Made the link"}, err
}
