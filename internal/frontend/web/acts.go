package web

import (
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/internal/features/lists"
	"github.com/pinfold/pinfold/internal/features/lists/listfolder"
	"github.com/pinfold/pinfold/internal/frontend/gateway"
	"github.com/pinfold/pinfold/pinset"
)

// question is the error of a form whose act needs the user's yes. The page shows it with a form that repeats the request.
type question struct {
	Texts  []string
	Button string
	Action string     // address to which the form was sent
	Back   string     // address of the page with that form
	Copies bool       // whether the user can choose to withdraw the other files with the same content, too
	Other  string     // label of a second button, which sends the field "other", or ""
	Fields url.Values // of that form, with the answer in the field "agreed"
}

func (q *question) Error() string { return strings.Join(q.Texts, ". ") }

// ask returns a question, unless the form has the answer.
func ask(r *http.Request, button string, texts ...string) *question {
	if r.PostForm.Has("agreed") {
		return nil
	}
	q := &question{Texts: texts, Button: button, Action: r.URL.RequestURI(), Back: formPath(r), Fields: maps.Clone(r.PostForm)}
	q.Fields.Set("agreed", "yes")
	q.Fields.Del("form") // that form is closed by then, and could show no refusal
	return q
}

// answered returns an act with the answer to its plan, or a *question. The field "yes" has codes that the form has asked about.
// The question also covers some lists that go with the act.
func (s *Server) answered(r *http.Request, act items.Act, removed ...lists.ByName) (items.Act, error) {
	if agreed := r.PostForm.Get("agreed"); agreed != "" {
		err := json.Unmarshal([]byte(agreed), &act.Answer)
		return act, pinset.Wrap(pinset.KindInvalid, err, "read the form")
	}

	for code := range strings.FieldsSeq(r.PostForm.Get("yes")) {
		act.Yes = append(act.Yes, pinset.QuestionCode(code))
	}
	plan, err := s.API.Call(r.Context(), items.PlanAct, api.BodyOf(act))
	act.Answer = plan.Answer
	if err != nil {
		return act, err
	}
	for _, list := range removed {
		more, err := s.API.Call(r.Context(), items.PlanOwnerRemoval, items.OwnerQuery{Owner: pinset.ListOwner + list.Name})
		if err != nil {
			return act, err
		}
		plan.Questions = append(plan.Questions, more...)
	}
	if len(plan.Questions) == 0 {
		return act, nil
	}

	q := &question{Button: strings.TrimSuffix(sentence(string(act.Action)), ".") + " anyway", Action: r.URL.RequestURI(), Back: formPath(r), Fields: maps.Clone(r.PostForm)}
	for _, open := range plan.Questions {
		q.Texts = append(q.Texts, sentence(open.Text))
		q.Copies = q.Copies || open.Code == items.CopiesStay
		act.Yes = append(act.Yes, open.Code)
	}
	agreed, _ := json.Marshal(act.Answer) // cannot fail for strings
	q.Fields.Set("agreed", string(agreed))
	if act.Action == items.Withdraw { // it always has a question, and its form stays in view
		q.Button = "Withdraw"
	} else {
		q.Fields.Del("form") // that form is closed by then, and could show no refusal
	}
	return act, q
}

// do carries out the result of answered, and returns the pins that have changed, and the one with the worst warning.
func (s *Server) do(r *http.Request, act items.Act) (rows []history.Removed, worst items.Done, err error) {
	if len(act.Pins)+len(act.Others) == 0 {
		return nil, worst, nil
	}
	for d, err := range s.API.Stream(r.Context(), items.DoAct, api.BodyOf(act)) {
		if err != nil {
			return nil, worst, err
		}
		rows = append(rows, history.Removed{Pin: d.Pin.Pin, ItemStays: d.ItemStayed})
		if d.Warning != "" && !worst.Missing {
			worst = d
		}
	}
	return rows, worst, nil
}

// removeItems removes the items and lists in the field "cid". Those in the field "older" are single versions.
func (s *Server) removeItems(r *http.Request) (*notice, error) {
	act := items.Act{Action: items.Remove, Everywhere: true}
	for _, text := range r.PostForm["cid"] {
		if _, isList := listfolder.ListOf(text); isList {
			continue
		}
		ref, err := parseRef(text)
		if err != nil {
			return nil, err
		}
		isWhole := !slices.Contains(r.PostForm["older"], text)
		act.Items = append(act.Items, items.Ref{Name: ref.CID.String(), Owner: &ref.Owner, AllVersions: isWhole, IsNewest: isWhole})
	}
	return s.remove(r, act)
}

// removeVersion removes one version of an item, which can also be one of a source.
func (s *Server) removeVersion(r *http.Request) (*notice, error) {
	id, owner := r.PostForm.Get("cid"), r.PostForm.Get("owner")
	if pinset.UserOf(owner) != "" && pinset.PurposeOf(owner) != pinset.PurposeSource {
		return nil, pinset.Errorf(pinset.KindRefused, "this version stays, because %s keeps it", owner).
			WithHint("to remove it all the same, type: %s", pinset.DoPinRm.With("--owner", owner, id))
	}
	return s.remove(r, items.Act{Action: items.Remove, Items: []items.Ref{{Name: id, Owner: &owner}}})
}

// undoChange removes the version that a change has made, unless it is no longer the newest.
func (s *Server) undoChange(r *http.Request) (*notice, error) {
	before, err := parseRef(r.PathValue("cid"))
	if err != nil {
		return nil, err
	}
	if _, err := s.versionsOf(r, &pinset.Pin{CID: before.CID, Owner: before.Owner}, 0); err != nil { // without it, the item would go
		return nil, err
	}

	made := items.Ref{Name: r.PostForm.Get("cid"), Owner: new(r.PostForm.Get("owner")), IsNewest: true}
	r.PostForm.Set("then", fileAddress(before.String(), ""))
	_, err = s.remove(r, items.Act{Action: items.Remove, Items: []items.Ref{made}, Answer: items.Answer{Yes: []pinset.QuestionCode{items.OwnFiles, items.OwnEdits}}})
	return &notice{Text: "This is the newest version again"}, err
}

// remove carries out a removal, and removes the lists in the field "cid".
func (s *Server) remove(r *http.Request, act items.Act) (*notice, error) {
	var chosen []lists.ByName
	for _, ref := range r.PostForm["cid"] {
		if list, isList := listfolder.ListOf(ref); isList {
			chosen = append(chosen, list)
		}
	}
	act, err := s.answered(r, act, chosen...)
	if err != nil {
		return nil, err
	}
	names, undo, err := s.removeLists(r)
	if err != nil {
		return nil, err
	}
	removed, _, err := s.do(r, act)
	if err != nil {
		return nil, err
	}
	if len(names)+len(removed) == 0 {
		return nil, pinset.NotFound("these items were removed already")
	}

	mayGoEarly := len(names) > 0
	var gone []gateway.RemovedData
	for _, v := range removed {
		undo = append(undo, removedRef(&v.Pin))
		gone = append(gone, gateway.RemovedData{CID: v.Pin.CID})
		mayGoEarly = mayGoEarly || v.Pin.IsNewRescue(time.Now())
	}

	versions := 0
	for _, row := range slices.CompactFunc(groupRemoved(removed), func(a, b removedItem) bool { return refOf(&a.Pin) == refOf(&b.Pin) }) { // an item can be in several lists
		names = append(names, row.Name)
		if row.ItemStays {
			versions++
		}
	}
	text := "Removed " + pinset.CountItems(len(names)-versions, versions)
	if len(names) == 1 {
		text = "Removed " + names[0]
	}
	text += s.stillShared(r, gone...)
	if mayGoEarly {
		text += ". " + pinset.UndoNote
	}
	return &notice{Text: text, Undo: "/web/items/restore", With: map[string]string{"form": "restore", "cid": strings.Join(undo, " "), "yes": string(items.LinkOpens)}}, nil
}

// restoreItems restores the pins and lists in the field "cid"; see removedRef and removeLists.
func (s *Server) restoreItems(r *http.Request) (*notice, error) {
	var pins history.Query
	var queries []history.Query
	for text := range strings.FieldsSeq(strings.Join(r.PostForm["cid"], " ")) {
		if list, ok := removedList(text); ok {
			queries = append(queries, list)
			continue
		}
		key, err := removedKey(text)
		if err != nil {
			return nil, err
		}
		pins.Keys = append(pins.Keys, key)
	}
	if len(pins.Keys) > 0 || len(queries) == 0 {
		queries = append(queries, pins)
	}

	var texts []string
	for _, q := range queries {
		n, err := s.restore(r, q)
		if err != nil {
			return nil, err
		}
		texts = append(texts, n.Text)
	}
	return &notice{Text: strings.Join(texts, ". ")}, nil
}

func (s *Server) restore(r *http.Request, q history.Query) (*notice, error) {
	act, err := s.answered(r, items.Act{Action: items.Restore, Removed: history.RestoreQuery{Query: q}})
	if len(act.Pins) == 0 && (err == nil || pinset.KindOf(err) == pinset.KindNotFound) {
		return nil, pinset.NotFound("these items can no longer be restored")
	}
	if err != nil {
		return nil, err
	}
	restored, worst, err := s.do(r, act)
	if err != nil {
		return nil, err
	}

	text := "Restored " + history.CountRemoved(restored)
	if rows := groupRemoved(restored); len(rows) == 1 {
		text = "Restored " + rows[0].Name
	}
	if q.Owner != nil {
		list, _ := pinset.PurposeList.NameOf(*q.Owner)
		text = "Restored the list " + list + " with " + history.CountRemoved(restored)
	}
	if worst.Warning != "" {
		text += ". " + nameOf(&worst.Pin.Pin) + ": " + worst.Warning
	}
	return &notice{Text: text}, nil
}
