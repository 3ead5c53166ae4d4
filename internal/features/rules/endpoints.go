package rules

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/pinset"
)

// The endpoints of this package.
var (
	List = api.Endpoint[api.None, []Listed]{Method: "GET", Path: "/rules", Scope: pinset.ScopeRead,
		Doc: "List the rules that give items more copies."}
	Set = api.Endpoint[Change, Listed]{Method: "POST", Path: "/rules/{id}", Scope: pinset.ScopeAdmin,
		Doc: "Add a rule, or change the fields of one that are not zero. Apply it."}
	Remove = api.Endpoint[ByID, api.None]{Method: "DELETE", Path: "/rules/{id}", Scope: pinset.ScopeAdmin,
		Doc: "Remove a rule. The members delete its extra copies after the grace time."}
)

// ByID is the parameter of Remove.
type ByID struct {
	ID string `path:"id"` // name of the rule
}

// Change contains the parameters of Set.
type Change struct {
	ByID
	Rule Rule `body:"json"` // conditions and number of copies
}

// Listed is a rule with its effect.
type Listed struct {
	ID    string `json:"id"` // name of the rule
	Rule  Rule   `json:"rule"`
	Pins  uint64 `json:"pins"`  // number of CIDs to which the rule gives more copies now
	Bytes uint64 `json:"bytes"` // their total size, without those of unknown size

	Was Rule `json:"was,omitzero"` // only in the answer to changing a rule: what it was before
}

// Change says for people how a request has changed the rule, or returns "".
func (l Listed) Change() string {
	if l.Was == (Rule{}) || l.Was == l.Rule {
		return ""
	}
	return fmt.Sprintf("%s: %s copies → %s: %s copies", l.Was.Conditions(), l.Was.Replication(), l.Rule.Conditions(), l.Rule.Replication())
}

// Conditions returns the conditions of a rule as text for people.
func (r Rule) Conditions() string {
	var all []string
	add := func(applies bool, format string, value any) {
		if applies {
			all = append(all, fmt.Sprintf(format, value))
		}
	}

	add(r.Name != "", "named %s", r.Name)
	add(r.Larger > 0, "larger than %s", pinset.FormatSize(r.Larger))
	add(r.Smaller > 0, "smaller than %s", pinset.FormatSize(r.Smaller))
	add(r.Younger > 0, "younger than %s", pinset.FormatDuration(time.Duration(r.Younger)*time.Second))
	add(r.Reads > 0, "read %s in a week", english.Plural(int(r.Reads), "time", ""))
	add(len(all) == 0, "%s", "everything")
	return strings.Join(all, ", ")
}

// service contains the methods of Rules that the endpoints use.
type service interface {
	ListRules(ctx context.Context) ([]Listed, error)
	SetRule(ctx context.Context, id string, r Rule) (Listed, error)
	RemoveRule(ctx context.Context, id string) error
}

// Routes returns the endpoints of this package with their handlers.
func Routes(s service) []api.Route {
	return []api.Route{
		api.Answer(List, s.ListRules),
		api.Handle(Set, func(ctx context.Context, in Change) (Listed, error) { return s.SetRule(ctx, in.ID, in.Rule) }),
		api.Act(Remove, func(ctx context.Context, in ByID) error { return s.RemoveRule(ctx, in.ID) }),
	}
}
