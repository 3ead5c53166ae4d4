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

	"github.com/pinfold/pinfold/features/history"
	"github.com/pinfold/pinfold/features/lists"
	"github.com/pinfold/pinfold/features/overview"
	"github.com/pinfold/pinfold/httpapi/client"
	"github.com/pinfold/pinfold/pinset"
)

const (
	maxListRows     = 200
	maxListProblems = 10
	maxListField    = 4 << 20 // size of the pasted addresses, in bytes
)

type listsData struct {
	Lists  []lists.List
	States []lists.State
	Open   string // name of the list whose rows are shown, or ""
	State  lists.State
	Rows   []lists.Row
	More   bool // whether there are further rows
}

// Ref returns the CID of a row's item.
func (*listsData) Ref(row lists.Row) string {
	if a, err := pinset.ParseAddress(row.Address); err == nil && row.CID == "" {
		return pinset.LookupCID(a.String()).String()
	}
	return row.CID
}

func isInList(p *pinset.Pin) bool { return p.Type().Role == pinset.RoleList }

// linkToLists adds a link to an answer about items that were not found, if there are lists.
func (s *Server) linkToLists(r *http.Request, v *view) {
	if v.Overview.State != overview.SafetyNotFound {
		return
	}
	if all, err := client.Get(r.Context(), s.API, lists.All); err == nil && len(all) > 0 {
		v.Answer.Actions = append(v.Answer.Actions, action{"Show lists", "/web/lists"})
	}
}

func (s *Server) listPage(r *http.Request, v *view) (_ string, err error) {
	query := r.URL.Query()
	d := &listsData{States: lists.States(), Open: query.Get("open"), State: lists.State(query.Get("state"))}
	v.Title, v.Data = "Lists", d
	if d.Lists, err = client.Get(r.Context(), s.API, lists.All); err != nil || d.Open == "" {
		return "lists", err
	}

	for row, err := range client.Stream(r.Context(), s.API, lists.Show, lists.ShowQuery{ByName: lists.ByName{Name: d.Open}, State: string(d.State)}) {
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
	ctx, form := r.Context(), r.PostForm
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
		return s.setListOptions(r, list, lists.Options{Replication: cmp.Or(strings.TrimSpace(form.Get("copies")), "0"), Gateway: new(form.Get("gateway"))})
	case "links":
		return s.addLinks(r, list)
	case "remove", "force":
		removed, err := client.Call(ctx, s.API, lists.Remove, lists.RemoveQuery{ByName: list, Force: form.Get("do") == "force"})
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

// addList reads the form for new addresses. Its file comes last, and is never kept in memory.
func (s *Server) addList(r *http.Request) (*notice, error) {
	r.PostForm = url.Values{"form": {"new"}, "then": {"/web/lists"}}
	parts, err := r.MultipartReader()
	if err != nil {
		return nil, pinset.Wrap(pinset.KindInvalid, err, "read the form")
	}

	var file io.Reader = strings.NewReader("")
	for _, name := range []string{"name", "copies", "gateway", "addresses", "file"} {
		part, err := parts.NextPart()
		if err != nil || part.FormName() != name {
			return nil, pinset.Invalid("the form lacks the field %s", name)
		}
		if name == "file" {
			file = part
			break
		}

		text, err := io.ReadAll(io.LimitReader(part, maxListField+1))
		if err != nil || len(text) > maxListField {
			return nil, pinset.Invalid("the text is too long, or has not arrived").WithHint("choose a file instead")
		}
		r.PostForm.Set(name, strings.TrimSpace(string(text)))
	}

	pasted := lists.Read(strings.NewReader(r.PostForm.Get("addresses")))
	both := func(yield func(lists.Record, error) bool) {
		for rec, err := range pasted {
			if !yield(rec, err) || err != nil {
				return
			}
		}
		lists.Read(file)(yield)
	}

	options := lists.Options{Replication: r.PostForm.Get("copies")}
	if gateway := r.PostForm.Get("gateway"); gateway != "" {
		options.Gateway = &gateway
	}

	list := lists.ByName{Name: r.PostForm.Get("name")}
	n, err := s.addRecords(r, list, options, both)
	if errors.Is(err, lists.ErrEmpty) && options != (lists.Options{}) {
		return s.setListOptions(r, list, options)
	}
	return n, err
}

func (s *Server) setListOptions(r *http.Request, list lists.ByName, options lists.Options) (*notice, error) {
	for _, err := range client.Stream(r.Context(), s.API, lists.Add, lists.AddRequest{ByName: list, Options: options}) {
		if err != nil {
			return nil, err
		}
	}
	return &notice{Text: "Changed the list " + list.Name}, nil
}

// addLinks adds the addresses that the JSON files of a list contain.
func (s *Server) addLinks(r *http.Request, list lists.ByName) (*notice, error) {
	n, err := s.addRecords(r, list, lists.Options{}, func(yield func(lists.Record, error) bool) {
		for e, err := range client.Stream(r.Context(), s.API, lists.Links, list) {
			if !yield(lists.Record{Entry: e}, err) {
				return
			}
		}
	})
	if errors.Is(err, lists.ErrEmpty) {
		return &notice{Text: "The saved files link to nothing new"}, nil
	}
	return n, err
}

func (s *Server) addRecords(r *http.Request, list lists.ByName, options lists.Options, records iter.Seq2[lists.Record, error]) (*notice, error) {
	total, err := lists.AddAll(list, options, records, func(add lists.AddRequest) iter.Seq2[lists.Tally, error] {
		return client.Stream(r.Context(), s.API, lists.Add, add)
	})
	switch {
	case err != nil && total.Added > 0:
		return nil, fmt.Errorf("%s, and then: %w", total.Summary(), err)
	case err != nil:
		return nil, err
	case total.Failed == 0:
		return &notice{Text: total.Summary()}, nil
	}

	var problems []string
	for _, p := range total.Problems[:min(len(total.Problems), maxListProblems)] {
		problems = append(problems, p.String())
	}
	return nil, pinset.Invalid("%s: %s", total.Summary(), strings.Join(problems, "; "))
}

// listReport sends the report about a list as CSV.
func (s *Server) listReport(w http.ResponseWriter, r *http.Request) {
	list := lists.ByName{Name: r.URL.Query().Get("list")}
	var report bytes.Buffer // a report that breaks off must not look complete
	if err := lists.WriteCSV(&report, client.Stream(r.Context(), s.API, lists.Show, lists.ShowQuery{ByName: list})); err != nil {
		s.fail(w, r, err)
		return
	}

	w.Header().Set("Content-Type", "text/csv; charset=utf-8")
	w.Header().Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": list.Name + ".csv"}))
	_, _ = report.WriteTo(w)
}
