package items

import (
	"context"
	"slices"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/internal/text/shell"
	"github.com/pinfold/pinfold/pinset"
)

func (p *planner) planRestore(ctx context.Context) error {
	q := p.act.Removed
	for _, ref := range p.act.Items {
		if k, err := pinset.ParseRoot(ref.Name); err == nil {
			q.CIDs = append(q.CIDs, k)
			continue
		}
		if p.by.CannotRead {
			return p.onlyCIDsError()
		}
		pins, err := p.removedNamed(ctx, ref, q.Since.IsZero() && q.By == "")
		if err != nil {
			return err
		}
		for _, v := range pins {
			q.Keys = append(q.Keys, v.Key())
		}
	}

	f, err := q.Filter(p.by)
	if err != nil {
		return err
	}
	removed, err := p.cfg.History.ToRestore(ctx, f)
	if err != nil {
		return err
	}
	if len(removed) == 0 {
		return pinset.NotFound("this computer knows no removed item that matches").WithHint("list them, here or on another member: %s", pinset.DoPinLs.With("--removed"))
	}

	for _, row := range history.GroupRemoved(removed) {
		var pins []pinset.Pin
		for _, r := range row {
			pins = append(pins, r.Pin)
			if r.Pin.Withdrawal() == "" && p.cfg.History.WasWithdrawn(ctx, r.Pin) {
				p.ask(WithdrawnFile, "%s can have a file that was withdrawn, which then comes back", pinset.NameVersions(nameOf(r.Pin), r.Pin.VersionNumber()))
			}
		}
		item, err := pinset.FindItem(ctx, p.cfg.State, pins[0].ItemKey())
		if err != nil {
			return err
		}
		p.note(item, pins)
	}

	p.commit = func() (done []Done, err error) {
		for r, err := range p.cfg.History.Bring(ctx, removed) {
			if err != nil {
				return done, err
			}
			done = append(done, Done(r))
		}
		return done, nil
	}
	return p.askAboutLinks(ctx, LinkOpens, "opens again")
}

// removedNamed returns the removed versions of the item with a name or an address. With onlyLatest, it returns
// those of one act: somebody has removed the earlier ones on purpose. Those of a withdrawal then need their CIDs.
func (s *Service) removedNamed(ctx context.Context, ref Ref, onlyLatest bool) ([]pinset.Pin, error) {
	matching := func(q pinset.PinQuery) (pins []pinset.Pin, err error) {
		first := map[pinset.ItemKey]history.Removed{}
		q.Owner, q.Owned = api.CallerOf(ctx).Bound()
		for r, err := range s.cfg.History.Removed(ctx, history.RemovedFilter{PinQuery: q}) {
			if err != nil {
				return nil, err
			}
			if onlyLatest && s.cfg.History.WasWithdrawn(ctx, r.Pin) {
				continue
			}
			last, isKnown := first[r.Pin.ItemKey()]
			if !isKnown {
				first[r.Pin.ItemKey()] = r
			}
			if !onlyLatest || !isKnown || r.Together(&last) {
				pins = append(pins, r.Pin)
			}
		}
		return pins, nil
	}

	if at, err := pinset.ParseExactAddress(ref.Name); err == nil {
		pins, err := matching(pinset.PinQuery{})
		pins = slices.DeleteFunc(pins, func(p pinset.Pin) bool {
			return !p.WasAskedAs(at.String()) && (at.Path != "" || !pinset.SameCID(p.CID, at.Root))
		})
		if len(pins) > 0 || err != nil {
			return pins, err
		}
	}

	named := func(pattern string) ([]pinset.Pin, error) { return matching(pinset.PinQuery{Name: pattern}) }
	for _, respell := range []bool{false, true} {
		pins, err := itemNamed(ref.Name, respell, ref.Owner, named)
		if err != nil {
			return nil, err
		}
		if len(pins) > 0 { // its other versions can have other names
			return matching(pinset.PinQuery{Item: pins[0].ID()})
		}
	}

	// The item can have got this name after it has lost the versions.
	found, _ := s.resolveName(ctx, Ref{Name: ref.Name, Owner: ref.Owner}) // an error only costs the better hint
	if len(found.Versions) > 0 && len(found.Path) == 0 {
		if pins, err := matching(pinset.PinQuery{Item: found.Versions[0].ID()}); len(pins) > 0 || err != nil {
			return pins, err
		}
	}

	hint := pinset.Advise("list removed items with: %s", pinset.DoPinLs.With("--removed"))
	if len(found.Versions) > 1 && len(found.Path) > 0 {
		item := found.Versions[len(found.Versions)-1].Name
		hint = pinset.Advise("to save the files that were deleted from %q: %s", item, pinset.DoPinDeleted.With(pinset.Name(item), "--restore", "FOLDER"))
	}
	list, _ := pinset.PurposeList.NameOf(ref.Name)
	for _, err := range s.cfg.History.Removed(ctx, history.RemovedFilter{PinQuery: pinset.PinQuery{Owner: pinset.ListOwner + list, Owned: true}}) {
		if err != nil {
			return nil, err
		}
		hint = pinset.Advise("it is a list. To bring back all its removed rows: %s", pinset.DoPinRestore.With("--all", "--owner", shell.Quote(pinset.ListOwner+list)))
		break
	}
	return nil, pinset.NotFound("no removed item has the name %q", ref.Name).WithHint("%s", hint)
}
