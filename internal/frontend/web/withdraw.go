package web

import (
	"fmt"
	"net/http"
	"path"
	"slices"
	"time"

	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/internal/features/privacy"
)

// withdrawalSearch is how long the page lets the peer search other items. The next visit goes on from there.
const withdrawalSearch = 2 * time.Second

type withdrawalRow struct {
	items.Withdrawal
	Maker, When string
	Remains     []string
	Replaced    []string // see removedRef
	Earlier     []string
	Removable   []string // see refOf
}

func (s *Server) withdrawalsPage(r *http.Request, v *view) (string, error) {
	all, err := s.API.Call(r.Context(), items.ListWithdrawals, items.WithdrawalQuery{Search: withdrawalSearch})
	var rows []withdrawalRow
	for _, w := range slices.Backward(all) {
		row := withdrawalRow{Withdrawal: w, Maker: v.MemberName(w.By), When: w.At.Local().Format("on 2 January 2006"), Remains: w.Remains(v.MemberName)}
		for _, p := range w.Replaced {
			row.Replaced = append(row.Replaced, removedRef(&p))
		}
		for _, p := range w.Earlier {
			row.Earlier = append(row.Earlier, removedRef(&p))
		}
		for _, p := range w.Left.Removable {
			row.Removable = append(row.Removable, refOf(&p))
		}
		rows = append(rows, row)
	}

	v.Title = "Withdrawn files"
	v.Data = withdrawalsData{rows, s.offers(r)}
	return "withdrawals", err
}

type withdrawalsData struct {
	Rows   []withdrawalRow
	Offers []offerRow
}

// offerRow describes the files of a private item in a plain one.
type offerRow struct {
	Text, Ref string
	Paths     []string
}

func (s *Server) offers(r *http.Request) (rows []offerRow) {
	const maxPaths = 20
	all, _ := s.API.Get(r.Context(), privacy.ListOffers) // only the scope admin gets them
	for _, c := range all {
		row := offerRow{Text: c.Text, Ref: refOf(&c.Version)}
		for _, path := range c.Paths[:min(len(c.Paths), maxPaths)] {
			row.Paths = append(row.Paths, string(path))
		}
		rows = append(rows, row)
	}
	return rows
}

// withdrawFile takes the file or folder in the parameter "file" out of all versions.
func (s *Server) withdrawFile(r *http.Request) (*notice, error) {
	it, err := s.shownItem(r) // the address lacks the owner of a followed folder
	if err != nil {
		return nil, err
	}
	file := cleanPath(r.URL.Query().Get("file"))
	act := items.Act{Action: items.Withdraw, Items: []items.Ref{{Name: it.Pin.CID.String(), Owner: &it.Pin.Owner}}, RawPath: []byte(file), Copies: r.PostForm.Has("copies")}
	if act, err = s.answered(r, act); err != nil {
		return nil, err
	}

	_, _, err = s.do(r, act)
	r.PostForm.Set("then", "/web/withdrawals")
	return &notice{Text: fmt.Sprintf("Withdrew %.200s", path.Base(file))}, err
}

func (s *Server) undoWithdrawal(r *http.Request) (*notice, error) {
	err := s.API.Do(r.Context(), items.UndoWithdrawal, items.UndoQuery{ID: r.PostForm.Get("id")})
	return &notice{Text: "It is no longer withdrawn. The next add or scan of its folder brings it back"}, err
}
