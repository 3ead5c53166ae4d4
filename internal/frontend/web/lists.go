package web

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"iter"
	"mime"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/internal/features/lists"
	"github.com/pinfold/pinfold/pinset"
)

const (
	maxListRows     = 200
	maxListProblems = 10
	maxListFields   = 10
	maxListNotice   = 400     // in bytes, because a notice travels in a cookie
	maxListField    = 4 << 20 // size of the pasted addresses, in bytes
)

type listsData struct {
	Lists  []lists.List
	States []pinset.State
	Open   string // name of the list whose rows are shown, or ""
	State  string // selects the rows, as in lists.ShowQuery
	Rows   []lists.Row
	More   bool // whether there are further rows
}

// Ref returns the CID of a row's item.
func (*listsData) Ref(row lists.Row) string {
	if row.CID == row.Address {
		return row.CID
	}
	return lists.RowCID(row.Address).String()
}

func isInList(p *pinset.Pin) bool { return p.Type().Purpose == pinset.PurposeList }

func (s *Server) listPage(r *http.Request, v *view) (_ string, err error) {
	query := r.URL.Query()
	d := &listsData{States: pinset.States(), Open: query.Get("open"), State: query.Get("state")}
	v.Title = "Lists"
	v.Data = d
	if d.Lists, err = s.API.Get(r.Context(), lists.All); err != nil || d.Open == "" {
		return "lists", err
	}

	for row, err := range s.API.Stream(r.Context(), lists.Show, lists.ShowQuery{ByName: lists.ByName{Name: d.Open}, State: d.State}) {
		if pinset.KindOf(err) == pinset.KindNotFound { // somebody has just removed the list
			break
		}
		if err != nil {
			return "", err
		}
		if len(d.Rows) == maxListRows {
			d.More = true
			break
		}
		d.Rows = append(d.Rows, row)
	}
	return "lists", nil
}

// changeLists processes all forms of the page.
func (s *Server) changeLists(r *http.Request) (*notice, error) {
	ctx := r.Context()
	form := r.PostForm
	list := lists.ByName{Name: form.Get("list")}
	switch form.Get("do") {
	case "search":
		for _, err := range s.API.RecoverAll(ctx) {
			if err != nil {
				return nil, err
			}
		}
		return &notice{Text: "The members search again for everything that is missing"}, nil
	case "options":
		return s.setListOptions(r, list, changedListOptions(changedFields(form)))
	case "links":
		return s.addLinks(r, list)
	case "remove", "force":
		if _, err := s.answered(r, items.Act{Action: items.Remove}, list); err != nil {
			return nil, err
		}
		removed, err := s.API.Call(ctx, lists.Remove, lists.RemoveQuery{ByName: list, Force: form.Get("do") == "force"})
		undo := map[string]string{"do": "restore", "form": "list", "list": list.Name, "since": fmt.Sprint(removed.Since.Unix())}
		return &notice{Text: "Removed the list " + list.Name + ". " + pinset.UndoNote, Undo: "/web/lists", With: undo}, err
	case "restore":
		since, err := strconv.ParseInt(form.Get("since"), 10, 64)
		if err != nil {
			return nil, pinset.Invalid("the form does not say which removal to undo")
		}
		return s.restore(r, history.Query{Owner: new(pinset.ListOwner + list.Name), Since: time.Unix(since, 0)})
	}
	return s.addList(r)
}

// changedListOptions returns the options that a form has. An empty field means the default.
func changedListOptions(form url.Values) (o lists.Options) {
	if form.Has("copies") {
		o.Replication = cmp.Or(strings.TrimSpace(form.Get("copies")), "0")
	}
	if form.Has("gateway") {
		o.Gateway = new(form.Get("gateway"))
	}
	if form.Has("origins") {
		o.Origins = new(form.Get("origins"))
	}
	return o
}

// readListForm copies the fields of a form to r.PostForm, and returns its file. That comes last,
// and is never kept in memory.
func readListForm(r *http.Request) (file io.Reader, err error) {
	parts, err := r.MultipartReader()
	if err != nil {
		return nil, pinset.Wrap(pinset.KindInvalid, err, "read the form")
	}

	for range maxListFields {
		part, err := parts.NextPart()
		if err != nil {
			break
		}
		if part.FormName() == "file" {
			return part, nil
		}

		text, err := io.ReadAll(io.LimitReader(part, maxListField+1))
		if err != nil || len(text) > maxListField {
			return nil, pinset.Invalid("the text is too long, or has not arrived").WithHint("choose a file instead")
		}
		r.PostForm.Set(part.FormName(), strings.TrimSpace(string(text)))
	}
	return nil, pinset.Invalid("the form lacks the field file")
}

func choiceOf(form url.Values) lists.Choice {
	choice := lists.Choice{NameField: form.Get("name-field")}
	for field := range strings.SplitSeq(form.Get("fields"), ",") {
		if field = strings.TrimSpace(field); field != "" {
			choice.Fields = append(choice.Fields, field)
		}
	}
	return choice
}

// addList processes the form for new addresses.
func (s *Server) addList(r *http.Request) (*notice, error) {
	r.PostForm = url.Values{"form": {"new"}, "then": {"/web/lists"}}
	file, err := readListForm(r)
	if err != nil {
		return nil, err
	}

	choice := choiceOf(r.PostForm)
	pasted := lists.Read(strings.NewReader(r.PostForm.Get("addresses")), choice)
	both := func(yield func(lists.Record, error) bool) {
		for rec, err := range pasted {
			if !yield(rec, err) || err != nil {
				return
			}
		}
		lists.Read(file, choice)(yield)
	}

	options := lists.Options{Replication: r.PostForm.Get("copies")}
	if gateway := r.PostForm.Get("gateway"); gateway != "" {
		options.Gateway = &gateway
	}
	if origins := r.PostForm.Get("origins"); origins != "" {
		options.Origins = &origins
	}

	list := lists.Named(r.PostForm.Get("name"))
	n, err := s.addRecords(r, list, options, both)
	if errors.Is(err, lists.ErrEmpty) && options != (lists.Options{}) {
		return s.setListOptions(r, list, options)
	}
	return n, err
}

func (s *Server) setListOptions(r *http.Request, list lists.ByName, options lists.Options) (*notice, error) {
	for _, err := range s.API.Stream(r.Context(), lists.Add, lists.AddRequest{ByName: list, Options: options}) {
		if err != nil {
			return nil, err
		}
	}
	return &notice{Text: "Changed the list " + list.Name}, nil
}

// addLinks adds the addresses that the saved data of a list contains.
func (s *Server) addLinks(r *http.Request, list lists.ByName) (*notice, error) {
	links := s.API.Stream(r.Context(), lists.Links, lists.LinksQuery{ByName: list, Pairs: true})
	n, err := s.addRecords(r, list, lists.Options{}, lists.RecordsOf(links))
	if errors.Is(err, lists.ErrEmpty) {
		return &notice{Text: "The saved files link to nothing new"}, nil
	}
	return n, err
}

func (s *Server) addRecords(r *http.Request, list lists.ByName, options lists.Options, records iter.Seq2[lists.Record, error]) (*notice, error) {
	total, err := lists.AddAll(list, options, records, func(add lists.AddRequest) iter.Seq2[lists.Tally, error] {
		return s.API.Stream(r.Context(), lists.Add, add)
	})
	switch {
	case err != nil && total.Added > 0:
		return nil, fmt.Errorf("%s, and then: %w", total.Summary(), err)
	case errors.Is(err, lists.ErrEmpty) && len(total.LeftOut) > 0:
	case err != nil:
		return nil, err
	}

	text := total.Summary()
	for _, line := range total.Details(maxListProblems) {
		text += "; " + strings.TrimSpace(line)
	}
	if total.Failed > 0 {
		return nil, pinset.Invalid("%s", text)
	}
	if len(text) > maxListNotice {
		text = strings.ToValidUTF8(text[:maxListNotice], "") + "…"
	}
	return &notice{Text: text}, nil
}

// listReport sends the report about a list as CSV. If a file is posted, the report is about its entries.
func (s *Server) listReport(w http.ResponseWriter, r *http.Request) {
	list := lists.ByName{Name: r.URL.Query().Get("list")}
	var report bytes.Buffer // a report that breaks off must not look complete
	if err := writeListReport(&report, r, s.API.Stream(r.Context(), lists.Show, lists.ShowQuery{ByName: list})); err != nil {
		s.fail(w, r, err)
		return
	}

	name := list.Name + "-report.csv" // the user's own file often has the name of its list
	if r.Method == http.MethodPost {
		name = list.Name + ".csv"
	}
	w.Header().Set("Content-Type", "text/csv; charset=utf-8")
	w.Header().Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": name}))
	_, _ = report.WriteTo(w)
}

func writeListReport(w io.Writer, r *http.Request, rows iter.Seq2[lists.Row, error]) error {
	if r.Method != http.MethodPost {
		return lists.WriteCSV(w, rows)
	}

	r.PostForm = url.Values{}
	file, err := readListForm(r)
	if err != nil {
		return err
	}

	report, err := lists.Against(lists.Read(file, choiceOf(r.PostForm)), rows, "")
	if err != nil {
		return err
	}
	return report.WriteCSV(w)
}
