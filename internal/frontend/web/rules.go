package web

import (
	"net/http"
	"strconv"
	"strings"

	"github.com/pinfold/pinfold/internal/features/publish"
	"github.com/pinfold/pinfold/internal/features/rules"
	"github.com/pinfold/pinfold/pinset"
)

type rulesData struct {
	Rules     []rules.Listed
	Published []publish.Published
}

// Shown names all that a published list contains.
func (rulesData) Shown() []string { return publish.Shown() }

// Effect says to how much data a rule applies.
func (rulesData) Effect(r rules.Listed) string {
	return plural(int(r.Pins), "item") + " with " + size(r.Bytes)
}

func (s *Server) rulePage(r *http.Request, v *view) (_ string, err error) {
	d := &rulesData{}
	v.Title = "Rules"
	v.Data = d
	if d.Rules, err = s.API.Get(r.Context(), rules.List); err == nil {
		d.Published, err = s.API.Get(r.Context(), publish.List)
	}
	return "rules", err
}

// changeRules processes all forms of the page.
func (s *Server) changeRules(r *http.Request) (*notice, error) {
	ctx := r.Context()
	form := r.PostForm
	switch {
	case form.Has("remove"):
		_, err := s.API.Call(ctx, rules.Remove, rules.ByID{ID: form.Get("remove")})
		return &notice{Text: "Removed the rule"}, err
	case form.Has("stop"):
		_, err := s.API.Get(ctx, publish.Stop)
		return &notice{Text: "This computer has stopped publishing"}, err
	case form.Get("form") == "publish":
		_, err := s.API.Get(ctx, publish.Start)
		return &notice{Text: "Published the list of items"}, err
	}

	var failed error
	number := func(name string) uint32 {
		n, err := strconv.ParseUint("0"+form.Get(name), 10, 15)
		if err != nil {
			failed = pinset.Invalid("%q is not a number up to 32767", form.Get(name))
		}
		return uint32(n)
	}

	bytes := func(name string) (n uint64) {
		var err error
		if text := strings.TrimSpace(form.Get(name)); text != "" {
			if n, err = pinset.ParseTypedSize(text); err != nil {
				failed = err
			}
		}
		return n
	}

	copies := int(number("copies"))
	rule := rules.Rule{Name: form.Get("name"), Smaller: bytes("smaller"), Larger: bytes("larger"), Younger: number("days") * 24 * 60 * 60, Reads: number("reads"), Min: copies, Max: copies}
	if failed != nil {
		return nil, failed
	}

	added, err := s.API.Call(ctx, rules.Set, rules.Change{ByID: rules.ByID{ID: form.Get("id")}, Rule: rule})
	text := itemsAre(int(added.Pins), "gets", "get") + " more copies"
	if change := added.Change(); change != "" {
		text += ". Changed: " + isolate(change)
	}
	return &notice{Text: text}, err
}
