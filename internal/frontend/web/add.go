package web

import (
	"errors"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/pinset"
)

const maxAdded = 20

type addData struct {
	Room   uint64 // disk space that this computer has left for the archive, in bytes
	Shared uint64 // the same for all other members together, for one copy
	Added  []itemRow
	More   bool
}

func (s *Server) add(r *http.Request, v *view) (string, error) {
	page, err := s.API.Call(r.Context(), overview.ListItems, overview.ItemQuery{Order: overview.ItemsNewest, Limit: maxAdded + 1})
	if err != nil {
		return "", err
	}

	d := &addData{Room: v.Self.Lent - min(v.Self.Lent, v.Self.Used)}
	for _, m := range v.Members {
		if !m.Self {
			d.Shared += m.Peer.Lent - min(m.Peer.Lent, m.Peer.Used)
		}
	}

	icons := s.icons(r)
	for _, it := range page.Items {
		if daysBetween(it.Added().Local(), v.Now.Local()) <= 0 || it.State != pinset.StateSafe && v.Now.Sub(it.Added()) < 7*24*time.Hour {
			d.Added = append(d.Added, newItemRow(&it, v.Members, icons, v.Now))
		}
	}

	if len(d.Added) > maxAdded {
		d.Added = d.Added[:maxAdded]
		d.More = true
	}
	v.Title = "Add"
	v.Data = d
	return "add", nil
}

func (s *Server) addFromIPFS(r *http.Request) (*notice, error) {
	at, err := pinset.ParseAddress(r.PostForm.Get("address"))
	if err != nil {
		return nil, addressError(err)
	}

	name := at.Name
	options := url.Values{"merge": {"true"}, "separate": {"true"}}
	if at.Path != "" {
		options.Set("lookup", "true")
	}
	if typed := strings.TrimSpace(r.PostForm.Get("name")); typed != "" {
		name = typed
	}
	if name != "" {
		options.Set("name", name)
	}

	p, err := s.API.PinWith(r.Context(), at.InRequest(), options)
	if err != nil {
		return nil, err
	}
	return &notice{Text: "Added " + nameOf(&p.Pin)}, nil
}

// addressError says in the words of the page why pinset.ParseAddress has refused a text.
func addressError(err error) error {
	if errors.Is(err, pinset.ErrIPNSAddress) {
		return pinset.Invalid("this is an IPNS address. It can lead to other content tomorrow, so pinfold cannot keep it as one item").
			WithHint("to keep each of its versions, choose “Follow a website or an IPNS name that changes” below")
	}
	return pinset.Invalid("this is not an address on IPFS").
		WithHint("paste a CID, a path such as /ipfs/bafy…, or an address such as https://ipfs.io/ipfs/bafy…")
}

// cancelUpload removes the placeholder that an upload in parts has made. One that has only broken off keeps it, and can go on.
func (s *Server) cancelUpload(r *http.Request) (*notice, error) {
	took, _ := time.ParseDuration(r.PostForm.Get("took")) // in Go's format; without it, nothing is recent enough
	began := time.Now().Add(-took - time.Second)          // the time of a pin can be rounded
	for p, err := range s.API.QueryPins(r.Context(), url.Values{"name": {r.PostForm.Get("name")}}, nil) {
		if err == nil && p.IsPlaceholder() && p.Created.After(began) {
			err = s.API.UnpinOwn(r.Context(), p.CID)
		}
		if err != nil {
			return nil, err
		}
	}
	return nil, nil
}
