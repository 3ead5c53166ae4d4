package items

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"strings"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/pinset"
)

// Action is a kind of Act.
type Action string

// The kinds of acts.
const (
	Remove  Action = "remove"
	Restore Action = "restore"
	Rename  Action = "rename"

	Withdraw Action = "withdraw"
)

// Act is what a person wants to do with some items.
type Act struct {
	Action Action `json:"action"` // remove, restore, rename or withdraw
	Items  []Ref  `json:"items,omitempty"`

	Everywhere bool   `json:"everywhere,omitempty"` // for remove: lists lose a CID, too, and the act fails if another owner keeps it
	Force      bool   `json:"force,omitempty"`      // for remove: also a large part of all items, and one side of a conflict
	Drops      bool   `json:"drops,omitempty"`      // for remove: also the files that wait in the inbox of an item
	Name       string `json:"name,omitempty"`       // for rename: the new name

	Path    string `json:"path,omitempty"`     // for withdraw: the file or folder in the item
	RawPath []byte `json:"raw_path,omitempty"` // in place of path, if that need not be UTF-8
	Copies  bool   `json:"copies,omitempty"`   // for withdraw: also the other files of the newest version with the same content

	Removed history.RestoreQuery `json:"removed,omitzero"` // for restore: selects in addition to items, as in POST /removed/restore

	Answer
}

// MaxJSONBytes lets an act name about half a million pins.
func (Act) MaxJSONBytes() int64 { return 128 << 20 }

// Answer is the part of an Act that comes from its plan.
type Answer struct {
	Pins   []string              `json:"pins,omitempty"`   // keys of the pins that change; no other one does
	Others []string              `json:"others,omitempty"` // keys of the other versions of their items
	Yes    []pinset.QuestionCode `json:"yes,omitempty"`    // codes of the questions that were answered with yes
}

// Plan is what an act would do.
type Plan struct {
	Answer
	Questions []pinset.Question `json:"questions"`          // those that are still open
	Missing   []string          `json:"missing,omitempty"`  // the CIDs among the act's items that are not pinned
	Warnings  []string          `json:"warnings,omitempty"` // see Resolved
}

// Done is a pin that an act has changed.
type Done struct {
	Pin     api.Pin `json:"pin"`
	Warning string  `json:"warning,omitempty"` // after a restore: what the user should know about the data, and what it lacks
	Missing bool    `json:"missing,omitempty"` // after a restore: whether the members that are online certainly lack some of the data

	ItemStayed bool `json:"item_stayed,omitempty"` // whether the act was about versions, and not about their whole item
}

// planner finds out what one act does.
type planner struct {
	*Service
	act  Act
	by   api.Caller
	plan Plan

	changed  []pinset.Pin
	findings map[pinset.QuestionCode][]string
	commit   func() ([]Done, error) // also returns what it has changed before an error
}

// Plan returns what an act would do, or the error with which it would be refused.
func (s *Service) Plan(ctx context.Context, act Act) (Plan, error) {
	p, err := s.prepare(ctx, act)
	return p.plan, err
}

func (s *Service) prepare(ctx context.Context, act Act) (p *planner, err error) {
	p = &planner{Service: s, act: act, by: api.CallerOf(ctx), findings: map[pinset.QuestionCode][]string{}}
	switch err = s.members.CheckWriter(); {
	case err != nil:
	case act.Action == Remove:
		err = p.planRemoval(ctx)
	case act.Action == Restore:
		err = p.planRestore(ctx)
	case act.Action == Rename:
		err = p.planRename(ctx)
	case act.Action == Withdraw:
		err = p.planWithdrawal(ctx)
	default:
		err = pinset.Invalid("unknown action %q: want remove, restore, rename or withdraw", act.Action)
	}

	p.plan.Yes = act.Yes
	p.plan.Questions = pinset.Unanswered(p.questions(), act.Yes)
	return p, err
}

// Do carries out an act that has the Answer to its plan. It yields each pin once the change is on this peer's disk.
func (s *Service) Do(ctx context.Context, act Act) iter.Seq2[Done, error] {
	return func(yield func(Done, error) bool) {
		done, err := s.do(ctx, act)
		for _, d := range done {
			if !yield(d, nil) {
				return
			}
		}
		if err != nil {
			yield(Done{}, err)
		}
	}
}

// do yields nothing, so that a client who stops reading keeps no item locked.
func (s *Service) do(ctx context.Context, act Act) ([]Done, error) {
	if len(act.Pins)+len(act.Others) == 0 {
		return nil, pinset.Invalid("pins: missing").WithHint("take them from the answer to POST %s", PlanAct.Path)
	}

	// A key that is no longer pinned needs no turn. After an error, the plan fails, too.
	var pins []pinset.Pin
	for _, key := range slices.Concat(act.Pins, act.Others) {
		k, owner, _ := pinset.ParseKey(key)
		if p, err := s.cluster.PinOf(ctx, k, owner); err == nil {
			pins = append(pins, p)
		}
	}
	defer s.cluster.LockItems(pins...)()

	p, err := s.prepare(ctx, act)
	if err != nil {
		return nil, err
	}
	if !includes(act.Pins, p.plan.Pins) || !includes(slices.Concat(act.Pins, act.Others), p.plan.Others) {
		return nil, errChanged
	}
	if open := p.plan.Questions; len(open) > 0 {
		return nil, pinset.Errorf(pinset.KindConflict, "nothing was changed, because this needs an answer: %s", open[0].Text).WithHint("try again")
	}

	return p.commit()
}

var errChanged = pinset.Errorf(pinset.KindConflict, "nothing was changed, because the item has changed in the meantime").WithHint("look at it, and try again")

func includes(all, some []string) bool {
	slices.Sort(all)
	return !slices.ContainsFunc(some, func(key string) bool {
		_, found := slices.BinarySearch(all, key)
		return !found
	})
}

// note adds the pins that change to the plan, and the other versions of their item.
func (p *planner) note(item pinset.Item, changed []pinset.Pin) {
	p.changed = append(p.changed, changed...)
	for _, v := range changed {
		p.plan.Pins = append(p.plan.Pins, v.Key())
	}
	for _, v := range item.Versions {
		if (pinset.Item{Versions: changed}).Index(v) < 0 {
			p.plan.Others = append(p.plan.Others, v.Key())
		}
	}
}

// find returns the pins that one of the act's items stands for, if the caller may change them. A CID that is
// not pinned has none.
func (p *planner) find(ctx context.Context, ref Ref) ([]pinset.Pin, error) {
	_, noCID := pinset.ParseRoot(ref.Name)
	if noCID != nil && p.by.CannotRead {
		return nil, p.onlyCIDsError()
	}

	found, err := p.Resolve(ctx, ResolveQuery{Ref: ref, ToChange: true})
	switch {
	case noCID == nil && pinset.KindOf(err) == pinset.KindNotFound:
		p.plan.Missing = append(p.plan.Missing, ref.Name)
		return nil, nil
	case err != nil:
		return nil, err
	case len(found.Path) > 0:
		return nil, pinset.Invalid("%s is a path in an item, and this needs an item", ref.Name)
	case found.Warning != "":
		p.plan.Warnings = append(p.plan.Warnings, found.Warning)
	}

	pins := found.Versions
	last := pins[len(pins)-1]
	isMeant := func(v pinset.Pin) bool {
		return pinset.UserOf(v.Owner) == pinset.UserOf(*cmp.Or(ref.Owner, &p.by.Owner)) || ref.Owner == nil && isOfSourceOrList(v)
	}
	if noCID != nil && !slices.ContainsFunc(pins, isMeant) {
		return nil, pinset.NotFound("%q is an item of the owner %q", ref.Name, last.Owner).WithHint("to change it, add --owner %q", last.Owner)
	}
	if noCID != nil || !ref.AllVersions && !ref.IsNewest {
		return pins, nil
	}

	item, err := p.cluster.ItemWith(ctx, last)
	switch {
	case ref.IsNewest && item.Newest().Key() != last.Key():
		return nil, cmp.Or[error](err, errChanged)
	case ref.AllVersions:
		return item.Versions, err
	}
	return pins, err
}

func (p *planner) onlyCIDsError() error {
	return pinset.Forbidden("%s may name items only by their CIDs, because it lacks scope %s", p.by.Name, pinset.ScopeRead)
}

// checkMayChange returns an error unless the caller's token may change some pins.
func (p *planner) checkMayChange(pins []pinset.Pin) error {
	for _, v := range pins {
		_, err := p.by.Changed(&v.Owner)
		if err := cmp.Or(err, p.by.CheckName(v.Name)); err != nil {
			return err
		}
	}
	return nil
}

func (p *planner) planRename(ctx context.Context) error {
	if len(p.act.Items) != 1 {
		return pinset.Invalid("items: want one to rename")
	}
	if strings.TrimSpace(p.act.Name) == "" {
		return pinset.Invalid("the name is empty: people find an item by its name")
	}
	versions, err := p.find(ctx, p.act.Items[0])
	if len(versions) == 0 {
		return cmp.Or[error](err, pinset.NotPinned(p.act.Items[0].Name))
	}

	renamed := versions[len(versions)-1]
	renamed.Name = p.act.Name
	item, err := p.cluster.ItemWith(ctx, versions[0])
	p.note(item, versions)
	p.commit = func() (done []Done, err error) {
		versions, err := p.cluster.Rename(ctx, versions, p.act.Name)
		if err != nil {
			return nil, err
		}
		for _, v := range versions {
			done = append(done, Done{Pin: api.Pin{Pin: v, Changed: []string{"name"}}})
		}
		return done, nil
	}
	if err := cmp.Or(err, renamed.Validate(), p.checkMayChange(append(slices.Clip(versions), renamed))); err != nil {
		return err
	}
	return p.cluster.CheckRename(ctx, item)
}
