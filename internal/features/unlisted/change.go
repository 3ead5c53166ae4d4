package unlisted

import (
	"context"
	"slices"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/internal/dag/private"
	"github.com/pinfold/pinfold/internal/deletion"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// ListUnlisted returns the unlisted data. It reads all of its blocks that have links.
func (fd *Finder) ListUnlisted(ctx context.Context) ([]Item, error) {
	done, err := fd.takeTurn(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	items, err := fd.measured(ctx)
	if err != nil {
		return nil, err
	}
	fd.report(items)
	return append([]Item{}, items...), nil
}

// PinUnlisted adds pins for the selected items to the cluster. A split pin gets its old
// options, and other items get those of the policy. A version that can have a withdrawn file must be named.
func (fd *Finder) PinUnlisted(ctx context.Context, s Selection) (Result, error) {
	withdrawn, err := fd.cfg.Items.Withdrawals(ctx, item.Caller)
	if err != nil {
		return Result{}, err
	}

	partial := 0
	isUsual := func(it Item) bool {
		isOfItem := func(w pinset.Withdrawal) bool { return w.Name == it.Name || w.Item.ID == it.pin.ID() }
		return !it.Pinned && !it.Fragment && !slices.ContainsFunc(withdrawn, isOfItem)
	}
	r, err := fd.change(ctx, s, isUsual, func(chosen, _ []Item) error {
		var pins []pinset.Pin
		seen := map[string]bool{}
		for _, it := range chosen {
			if p := pinAgain(it.pin).AddedBy(fd.cfg.AsAdder()); !seen[p.Key()] {
				pins = append(pins, fd.markedIfPrivate(ctx, p))
				seen[p.Key()] = true
			}
			if it.IsPartial() {
				partial++
			}
		}
		defer wait.Signal(fd.changed)

		return fd.cfg.ChangePins(ctx, pins, func(i int, current pinset.Pin, exists bool) (pinset.Pin, bool) {
			return pins[i], !exists || current.Mode > pins[i].Mode
		})
	})

	r.Partial = partial
	return r, err
}

// markedIfPrivate keeps an encrypted folder from being safe before a member has named its keys.
func (fd *Finder) markedIfPrivate(ctx context.Context, p pinset.Pin) pinset.Pin {
	if p.IsPrivate() || p.CID.Type() != cid.DagProtobuf {
		return p
	}
	if root, _ := fd.cfg.Node.LocalBlock(ctx, p.CID); private.IsFolderBlock(root) { // without it, the pin is marked once the root arrives
		return p.AsPrivate(nil)
	}
	return p
}

// pinAgain returns a pin that does not expire.
func pinAgain(p pinset.Pin) pinset.Pin {
	p.ExpireAt = time.Time{}
	if pinset.IsReservedOwner(p.Owner) { // the source that has made the pin may be gone
		p.Owner = ""
	}
	return p
}

// DeleteUnlisted deletes the selected items. Call it only for the person at this computer.
func (fd *Finder) DeleteUnlisted(ctx context.Context, s Selection) (Result, error) {
	return fd.change(ctx, s, hasNoPin, func(chosen, others []Item) error {
		if err := s.checkUnique(chosen); err != nil {
			return err
		}
		stays := map[root]bool{} // versions of a split pin share parts
		for _, it := range others {
			for _, r := range it.roots {
				stays[r] = true
			}
		}

		cids := map[source][]cid.Cid{}
		for _, it := range chosen {
			for _, r := range it.roots {
				if !stays[r] {
					cids[r.source] = append(cids[r.source], r.cid)
				}
			}
		}
		return fd.delete(ctx, cids, deletion.Decide(deletion.Facts{Claim: deletion.Unknown, Consent: true}))
	})
}

func hasNoPin(it Item) bool { return !it.Pinned }

// ToDelete returns those of the items that Delete would delete.
func (s Selection) ToDelete(items []Item) ([]Item, error) {
	chosen, _, err := s.divide(items, hasNoPin)
	if err != nil {
		return nil, err
	}
	return chosen, s.checkUnique(chosen)
}

// checkUnique returns an error if the selection has a name that several items share.
func (s Selection) checkUnique(items []Item) error {
	cids := map[string][]string{}
	for _, it := range items {
		cids[it.Name] = append(cids[it.Name], it.CID)
	}
	for _, name := range s.Items {
		if same := cids[name]; len(same) > 1 {
			return pinset.Invalid("%d unlisted items have the name %q", len(same), name).
				WithHint("name the one that you mean by its CID. To see the CIDs: %s", pinset.DoUnlisted)
		}
	}
	return nil
}

func (fd *Finder) delete(ctx context.Context, cids map[source][]cid.Cid, why deletion.Verdict) error {
	if len(cids) == 0 || !why.Allowed() {
		return nil
	}
	if _, err := fd.cfg.Tracker.DeleteUnlisted(ctx, cids[inLedger]); err != nil {
		return err
	}

	for _, c := range cids[onNode] {
		if err := fd.cfg.Tracker.DeleteUnlistedPin(ctx, c, why); err != nil {
			return err
		}
	}

	if fd.cfg.Folder == nil {
		return nil // a garbage collection on Kubo would also delete what its owner has not pinned
	}
	if err := fd.cfg.Folder.ForgetUnlisted(ctx, cids[onDisk]); err != nil {
		return err
	}

	for _, err := range fd.cfg.GC(ctx) {
		if err != nil {
			return err
		}
	}
	return nil
}

// change passes the selected items and all others to do, and then updates the health finding.
// Without a selection, it chooses the items for which usual returns true.
func (fd *Finder) change(ctx context.Context, s Selection, usual func(Item) bool, do func(chosen, others []Item) error) (Result, error) {
	done, err := fd.takeTurn(ctx)
	if err != nil {
		return Result{}, err
	}
	defer done()

	items, err := fd.measured(ctx)
	if err != nil {
		return Result{}, err
	}

	chosen, others, err := s.divide(items, usual)
	if err == nil {
		err = do(chosen, others)
	}
	if err != nil {
		return Result{}, err
	}

	fd.report(others)
	return Result{Items: len(chosen), Left: len(slices.DeleteFunc(others, func(it Item) bool { return it.Pinned }))}, nil
}

func (s Selection) divide(items []Item, usual func(Item) bool) (chosen, others []Item, err error) {
	matched := map[string]bool{}
	for _, text := range s.Items {
		matched[text] = false
	}

	for _, it := range items {
		isChosen := len(s.Items) == 0 && usual(it)
		for _, text := range []string{it.CID, it.title()} {
			if _, named := matched[text]; named {
				isChosen = true
				matched[text] = true
			}
		}
		if isChosen {
			chosen = append(chosen, it)
		} else {
			others = append(others, it)
		}
	}

	for _, text := range s.Items {
		if !matched[text] {
			return nil, nil, pinset.NotFound("no unlisted item has the name or CID %q", text).WithHint("list them with: %s", pinset.DoUnlisted)
		}
	}
	return chosen, others, nil
}
