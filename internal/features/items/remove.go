package items

import (
	"cmp"
	"context"
	"slices"
	"strconv"

	"github.com/dustin/go-humanize/english"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/pinset"
)

func (p *planner) planRemoval(ctx context.Context) error {
	var pins []pinset.Pin
	for _, ref := range p.act.Items {
		found, err := p.findToRemove(ctx, ref)
		if err != nil {
			return err
		}
		pins = append(pins, found...)
	}

	removals, err := p.removalsOf(ctx, pins)
	if err := cmp.Or(err, p.checkMayChange(pins), p.cluster.CheckBackup(ctx, removals...)); err != nil {
		return err
	}
	if !p.act.Force {
		err = p.cluster.CheckMassRemoval(removals)
		for _, r := range removals {
			err = cmp.Or(r.CheckNoConflict(), err)
		}
	}
	if err != nil {
		return err
	}

	for _, r := range removals {
		p.note(r.Item, r.Gone)
		p.askAboutContent(ctx, r)
		p.askAboutAdders(nameOf(r.Item.Newest()), r.Gone)
	}
	p.askAboutRescues(ctx)
	p.commit = func() (done []Done, err error) {
		err = p.cluster.UnpinItems(ctx, removals, p.act.Force, func(r cluster.ItemRemoval, change pinset.ChangeID) {
			for _, v := range r.Gone {
				done = append(done, Done{Pin: api.Pin{Pin: v, Change: api.NewChange(change)}, ItemStayed: !r.IsWhole()})
			}
		})
		return done, err
	}
	return p.askAboutLinks(ctx, LinkEnds, "ends")
}

// PlanOwnerRemoval returns the questions that the removal of all pins of a source or a list raises.
func (s *Service) PlanOwnerRemoval(ctx context.Context, q OwnerQuery) ([]pinset.Question, error) {
	p := &planner{Service: s, by: api.CallerOf(ctx), findings: map[pinset.QuestionCode][]string{}}
	if _, err := p.by.OnlyOwner(&q.Owner); err != nil {
		return nil, err
	}

	name, isList := pinset.PurposeList.NameOf(q.Owner)
	if source, isSource := pinset.PurposeSource.NameOf(q.Owner); isSource {
		name = source
		q.Owner = pinset.FollowOwner + s.cfg.Sources.SourceNamed(ctx, source)
	} else if !isList {
		return nil, pinset.Invalid("owner %q: want that of a source or a list", q.Owner)
	}
	for v, err := range s.cfg.State.QueryPins(ctx, pinset.PinQuery{Owner: q.Owner, Owned: true}) {
		if err != nil {
			return nil, err
		}
		p.changed = append(p.changed, v)
	}

	if err := s.cluster.CheckBackup(ctx, cluster.ItemRemoval{Item: pinset.Item{Name: name, Versions: p.changed}}); err != nil {
		return nil, err
	}
	p.askAboutAdders(strconv.Quote(name), p.changed)
	p.askAboutRescues(ctx)
	err := p.askAboutLinks(ctx, LinkEnds, "ends")
	return p.questions(), err
}

// removalsOf also deals with the drops that wait for an item which goes.
func (p *planner) removalsOf(ctx context.Context, pins []pinset.Pin) ([]cluster.ItemRemoval, error) {
	removals, err := p.cluster.RemovalsOf(ctx, pins)
	if err != nil || !pinset.HasAny(ctx, p.cfg.State, pinset.DropPins) {
		return removals, err
	}

	for _, r := range removals {
		drops, err := pinset.FindDrops(ctx, p.cfg.State, r.Item.Key)
		switch {
		case err != nil:
			return nil, err
		case len(drops) == 0 || !r.IsWhole():
		case p.act.Drops:
			pins = append(pins, drops...)
		default:
			p.ask(DropsStay, "files wait in the inbox of %s, and stay as %s, such as %s", nameOf(r.Item.Newest()), english.Plural(len(drops), "item of its own", "items of their own"), nameOf(drops[0]))
		}
	}
	return p.cluster.RemovalsOf(ctx, pins)
}

// findToRemove is like find, but takes the aliases of a target in its place.
func (p *planner) findToRemove(ctx context.Context, ref Ref) (pins []pinset.Pin, err error) {
	refs := []Ref{ref}
	if k, noCID := pinset.ParseRoot(ref.Name); noCID == nil && p.act.Everywhere && *cmp.Or(ref.Owner, new("")) == "" {
		if refs, err = p.everywhere(ctx, k, ref); err != nil {
			return nil, err
		}
	}

	for _, ref := range refs {
		found, err := p.find(ctx, ref)
		if len(found) == 1 {
			found, err = p.cluster.PinsToRemove(ctx, found[0])
		} else if len(found) > 1 && !ref.AllVersions {
			p.ask(SeveralVersions, "%s has %d versions, and all of them go", nameOf(found[0]), len(found))
		}
		if err != nil {
			return nil, err
		}
		pins = append(pins, found...)
	}
	return pins, nil
}

// everywhere returns a Ref for each pin that must go, so that the cluster no longer keeps a CID for the default owner.
func (p *planner) everywhere(ctx context.Context, k cid.Cid, ref Ref) (refs []Ref, err error) {
	pins, err := p.cluster.PinsOf(ctx, k)
	pins = slices.DeleteFunc(p.by.VisiblePins(pins), func(v pinset.Pin) bool { return !v.Type().Listed() })
	for _, v := range pins {
		switch isOnlyOfSource := len(pins) == 1 && v.Type().Purpose == pinset.PurposeSource; {
		case v.Owner == "" || v.Type().Purpose == pinset.PurposeList || isOnlyOfSource:
			ref.Owner = &v.Owner
			refs = append(refs, ref)
		case pinset.UserOf(v.Owner) != "":
			return nil, pinset.Errorf(pinset.KindRefused, "%s stays, because %s keeps it too", nameOf(v), v.Owner).
				WithHint("to remove that item, too, type: %s", pinset.DoPinRm.With("--owner", v.Owner, k))
		}
	}
	return refs, err
}

// askAboutContent asks about the versions that have content which none of those that stay has.
func (p *planner) askAboutContent(ctx context.Context, r cluster.ItemRemoval) {
	if r.IsWhole() || !p.isOpen(OwnFiles) && !p.isOpen(OwnEdits) {
		return
	}
	staying := slices.DeleteFunc(slices.Clone(r.Item.Versions), r.Removes)
	withdrawn, _ := p.cfg.Items.Of(r.Item, item.Access{}).Withdrawals(ctx) // after an error, the question names these files, too
	for _, v := range r.Gone {
		limited, cancel := context.WithTimeout(ctx, onlyFilesTime)
		added, edited, err := p.onlyWantedIn(limited, v, staying, withdrawn)
		cancel()

		version := pinset.NameVersions(nameOf(v), v.VersionNumber())
		switch {
		case err != nil:
			p.ask(OwnFiles, "%s could not be compared with the others, and may have files that no other version has", version)
		case len(added) > 0:
			p.ask(OwnFiles, "%s goes, and no other version has %s", version, pinset.NamePaths(added, len(added)))
		}
		if slices.Contains(edited, "") { // the version is a file
			p.ask(OwnEdits, "%s goes, and no other version has the same content", version)
		} else if len(edited) > 0 {
			p.ask(OwnEdits, "%s goes, and no other version has its edits of %s", version, pinset.NamePaths(edited, len(edited)))
		}
	}
}

// askAboutAdders asks if other members have added or changed what goes.
func (p *planner) askAboutAdders(name string, gone []pinset.Pin) {
	self := p.cfg.Items.Self()
	var adders pinset.Adders
	for _, v := range gone {
		if isOwn := self.HasMade(v) || len(self.Others(v.By)) == 0; !isOwn && !p.members.AreOneMember(v.By.With(p.members.AsAdder())) {
			adders = adders.With(v.By)
		}
	}
	if len(adders) == 0 {
		return
	}

	var names []string
	for _, id := range p.members.IDs() {
		if !self.Is(id) && adders.Overlaps(pinset.AddersOf(id)) {
			names = append(names, p.members.NameOf(id))
		}
	}
	slices.Sort(names)
	p.ask(OthersItem, "%s was added or changed by %s", name, cmp.Or(english.WordSeries(names, "and"), "a former member"))
}

// askAboutRescues asks if a removed rescue would be deleted in an hour, because pins wait for space.
func (p *planner) askAboutRescues(ctx context.Context) {
	if !slices.ContainsFunc(p.changed, func(v pinset.Pin) bool { return v.IsNewRescue(p.cfg.Clock.Now()) }) || !p.isOpen(NewRescue) {
		return
	}
	o, _ := p.cfg.Overview(ctx) // it fails only if ctx ends
	if slices.ContainsFunc(o.Obstacles, func(o overview.Obstacle) bool { return o.Reason.NeedsLentSpace() || o.Reason == pinset.ReasonDiskFull }) {
		p.ask(NewRescue, "items are waiting for space, so data that was pinned in the last day can be deleted for good in one hour")
	}
}
