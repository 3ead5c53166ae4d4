package paths

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/pinset"
)

const (
	maxOps   = 500       // number of changes in one commit, and of addresses that are resolved together
	maxBytes = 512 << 10 // size of the changes after which a new commit begins
)

// plan collects what some aliases need.
type plan struct {
	*Controller
	needs    needs
	resolver *resolver
	records  []pinset.Op // resolutions that are new, or were false

	wasChecked hashSet // see family.checked
	checked    hashSet
	unchecked  hashSet // addresses whose folder blocks could not all be read, and the owners of their folder pins
	watched    hashSet
}

func (ct *Controller) newPlan(r *resolver, checked hashSet) *plan {
	n := needs{
		pins: map[string]*pinset.Pin{}, policy: ct.members.Reports().View().CopiesOf(allocation.Item{}),
		isMember: ct.members.IsMember, isolated: ct.members.Authority().Policy().Isolated,
	}
	return &plan{Controller: ct, needs: n, resolver: r, wasChecked: checked, checked: hashSet{}, unchecked: hashSet{}, watched: hashSet{}}
}

// pass brings the derived pins of a family in step with its aliases.
func (ct *Controller) pass(ctx context.Context, name string, f *family) error {
	pl := ct.newPlan(resolverOf(ct.readReported), f.checked)
	var aliases []pinset.Pin
	for alias, err := range ct.cfg.State.QueryPins(ctx, pinset.PinQuery{Kind: pinset.AddressPins, Family: name}) {
		if err == nil && len(aliases) == maxOps {
			err = pl.addAliases(ctx, aliases)
			aliases = aliases[:0]
		}
		if err != nil {
			return err
		}
		aliases = append(aliases, alias)
	}
	if err := pl.addAliases(ctx, aliases); err != nil {
		return err
	}

	unneeded, err := pl.compare(ctx, name)
	if err != nil {
		return err
	}
	f.watched, f.checked = pl.watched, pl.checked
	f.awaited = slices.Collect(maps.Keys(pl.resolver.missing))

	err = pl.write(ctx, func(needed, current pinset.Pin) (pinset.Pin, bool) {
		p := inPlaceOf(needed, current)
		return p, !isSame(p, current)
	})
	if len(pl.records) > 0 {
		pl.endSearches(ctx)
	}
	return errors.Join(err, ct.remove(ctx, name, unneeded))
}

// step is one address of an alias.
type step struct {
	alias  *pinset.Pin
	at     pinset.Address
	stored pinset.Resolution
	found  pinset.Resolution // from the folder blocks
}

func checkKey(at pinset.Address, r pinset.Resolution) string { return fmt.Sprintf("%s %q", at, r) }

// addAliases resolves the addresses of aliases, unless this peer has done that before, and notes their needs.
func (pl *plan) addAliases(ctx context.Context, aliases []pinset.Pin) error {
	var steps []*step
	for i, alias := range aliases {
		for _, at := range alias.Addresses() {
			id := at.Alias()
			stored, err := pinset.ResolutionOf(ctx, pl.cfg.State, id)
			if err != nil {
				return err
			}
			steps = append(steps, &step{alias: &aliases[i], at: at, stored: stored, found: stored})
			pl.watched.add(string(id.Hash()))
			pl.watched.add(string(alias.CID.Hash()))
		}
	}

	var walks errgroup.Group
	walks.SetLimit(parallelWalks)
	for _, s := range steps {
		if !pl.wasChecked.has(checkKey(s.at, s.stored)) {
			walks.Go(func() error {
				s.found = pl.resolver.resolve(ctx, s.at)
				return ctx.Err()
			})
		}
	}
	if err := walks.Wait(); err != nil {
		return err
	}

	for _, s := range steps {
		if err := pl.addStep(s); err != nil {
			return err
		}
	}
	return nil
}

func (pl *plan) addStep(s *step) error {
	pl.needs.add(*s.alias, s.at, s.found)
	if !s.found.Exists() {
		// A folder block on the path is missing, perhaps for ever. The stored resolution can then be the only way
		// to the target, so the pins that it names stay.
		pl.needs.add(*s.alias, s.at, s.stored)
		pl.unchecked.add(s.at.V1().String())
		pl.unchecked.add(pinset.OwnerOfFolders(s.alias.Owner, s.at.Root))
		return nil
	}

	pl.checked.add(checkKey(s.at, s.found))
	if reflect.DeepEqual(s.found, s.stored) {
		return nil
	}
	op, err := pinset.Resolutions.Set(pinset.CIDText(s.at.Alias()), s.found)
	pl.records = append(pl.records, op)
	return err
}

// compare drops the needs that the pinset meets, and returns the pins that may go.
func (pl *plan) compare(ctx context.Context, family string) (unneeded []pinset.Pin, err error) {
	for _, p := range pl.needs.pins {
		pl.watched.add(string(p.CID.Hash()))
	}

	for p, err := range pl.cfg.State.QueryPins(ctx, pinset.PinQuery{Kind: pinset.PathPins, Family: family}) {
		if err != nil {
			return nil, err
		}
		key := p.Key()
		needed := pl.needs.pins[key]
		switch {
		case needed == nil && !pl.mayNeed(p):
			unneeded = append(unneeded, p)
		case needed != nil && isSame(inPlaceOf(*needed, p), p):
			delete(pl.needs.pins, key)
		}
	}
	return unneeded, nil
}

// mayNeed reports whether a pin was made for an alias whose resolution this peer cannot check.
func (pl *plan) mayNeed(p pinset.Pin) bool {
	return pl.unchecked.has(p.Owner) || pl.unchecked.has(p.At().V1().String())
}

func isSame(a, b pinset.Pin) bool {
	x, _ := a.Encode() // an invalid pin differs, and writing it reports the error
	y, _ := b.Encode()
	return bytes.Equal(x, y)
}

// write stores the needed pins, and then the records. update decides about the pins that exist.
func (pl *plan) write(ctx context.Context, update func(needed, current pinset.Pin) (pinset.Pin, bool)) (failure error) {
	store := func(pins ...pinset.Pin) error {
		return pl.cfg.Pins.ChangePins(ctx, pins, func(i int, current pinset.Pin, exists bool) (pinset.Pin, bool) {
			if exists {
				return update(*pl.needs.pins[current.Key()], current)
			}
			return pins[i], true
		})
	}

	for keys := range slices.Chunk(slices.Sorted(maps.Keys(pl.needs.pins)), maxOps) {
		pins := make([]pinset.Pin, len(keys))
		for i, key := range keys {
			var err error
			if pins[i], err = pl.asNew(ctx, *pl.needs.pins[key]); err != nil {
				return err
			}
		}

		if store(pins...) != nil { // a pin that is refused must not stop the others
			for _, p := range pins {
				failure = cmp.Or(failure, store(p))
			}
		}
	}
	return errors.Join(failure, pl.commit(ctx, pl.records))
}

// asNew completes a needed pin for the case that it does not exist.
func (pl *plan) asNew(ctx context.Context, p pinset.Pin) (pinset.Pin, error) {
	others, err := pl.cfg.State.PinsOf(ctx, p.CID)
	if err != nil {
		return p, err
	}
	if len(others) > 0 { // the same members hold all pins of a CID
		p.Salt = others[0].Salt
		p.PlacementKey = others[0].PlacementKey
	}

	if p.Type().Purpose == pinset.PurposeFolder {
		p.Size = pl.resolver.sizes[p.CID]
		return p, nil
	}
	return p.WithLayout(ctx, pl.cfg.State)
}

// endSearches wakes the holders that have searched in vain for a folder block that has now turned up.
func (pl *plan) endSearches(ctx context.Context) {
	for block := range pl.resolver.sizes {
		hasGivenUp := func(id peer.ID) bool { return pl.members.Reports().HasNotFound(block, id) }
		if slices.ContainsFunc(pl.members.IDs(), hasGivenUp) {
			_, _ = pl.cfg.Status.Recover(ctx, block) // otherwise they find it at their next search
		}
	}
}

func (ct *Controller) commit(ctx context.Context, ops []pinset.Op) error {
	for len(ops) > 0 {
		n := 0
		size := 0
		for n < min(len(ops), maxOps) && size < maxBytes {
			size += len(ops[n].Key) + len(ops[n].Value)
			n++
		}
		if _, err := ct.cfg.State.Commit(ctx, ops[:n]...); err != nil {
			return err
		}
		ops = ops[n:]
	}
	return nil
}

// remove removes pins of a family, except those that an alias has come to need during the pass.
func (ct *Controller) remove(ctx context.Context, family string, pins []pinset.Pin) (err error) {
	if len(pins) == 0 {
		return nil
	}
	ct.removing <- struct{}{}
	pins, err = ct.stillUnneeded(ctx, family, pins)
	if err == nil {
		err = ct.commitRemovals(ctx, pins)
	}
	<-ct.removing

	for _, p := range pins {
		if err == nil && p.Split {
			ct.cfg.RemovedSplit(ctx, p)
		}
	}
	return err
}

func (ct *Controller) stillUnneeded(ctx context.Context, family string, pins []pinset.Pin) ([]pinset.Pin, error) {
	changes := ct.cfg.Feed.Pending()
	written, err := ct.note(ctx, changes)
	if err != nil || changes.Rescan {
		return nil, err
	}

	pl := ct.newPlan(resolverOf(readNothing), nil)
	written = slices.DeleteFunc(written, func(p pinset.Pin) bool { return pinset.FamilyOf(p.Owner) != family })
	err = pl.addAliases(ctx, written)
	return slices.DeleteFunc(pins, func(p pinset.Pin) bool { return pl.needs.pins[p.Key()] != nil || pl.mayNeed(p) }), err
}

func (ct *Controller) commitRemovals(ctx context.Context, pins []pinset.Pin) error {
	var ops []pinset.Op
	for _, p := range pins {
		if p.Manifest != "" {
			op, err := p.SaveLayout()
			if err != nil {
				return err
			}
			ops = append(ops, op)
		}
		ops = append(ops, pinset.Op{Key: p.Key()})
	}
	return ct.commit(ctx, ops)
}

// Written implements cluster.Paths. Writing the pins again protects them from a concurrent removal.
// It only strengthens them, because other aliases can share them.
func (ct *Controller) Written(ctx context.Context, aliases []pinset.Pin) error {
	select { // a removal that began before the aliases were written must end first
	case ct.removing <- struct{}{}:
		<-ct.removing
	case <-ctx.Done():
		return ctx.Err()
	}

	// A client that has pinned a target has just read its folders, and garbage collection could take them.
	read := readNothing
	if len(aliases) == 1 && !aliases[0].IsAlias() {
		read = ct.readAny
	}
	pl := ct.newPlan(resolverOf(read), nil)
	if err := pl.addAliases(ctx, aliases); err != nil {
		return err
	}

	defer ct.protect(ctx, pl.resolver.sizes)()
	return pl.write(ctx, func(needed, current pinset.Pin) (pinset.Pin, bool) {
		joined := pl.needs.join(current, needed)
		joined.Raid = current.Raid
		return joined, true
	})
}

// protect keeps the folder blocks that only a read has brought to this peer's node, until their holders
// have them. That a block has a pin proves nothing, because the holders may still search for it.
// Call the result once the pins are written.
func (ct *Controller) protect(ctx context.Context, sizes map[cid.Cid]uint64) (settled func()) {
	ctx, cancel := context.WithTimeout(ctx, blockTimeout)
	defer cancel()

	var all []func()
	for block, size := range sizes {
		if size > ct.cfg.Tracker.Room() || ct.hasCopy(ctx, awaited{root: block, linked: block}) {
			continue
		}
		if _, err := ct.cfg.LocalBlock(ctx, block); err != nil { // a member has sent it
			continue
		}

		one, err := ct.cfg.Tracker.Protect(ctx, pinset.ImportedDAG{CID: block, Name: pinset.FolderName, Size: size})
		if err != nil {
			ct.cfg.Log.Warn("cannot keep a folder on a path; its holders must find it elsewhere", "cid", block, "err", err)
			continue
		}
		all = append(all, one)
	}

	return func() {
		for _, one := range all {
			one()
		}
	}
}

// FolderBytes returns the size of the folder blocks that an owner's pin of an address would add to its
// quota. The members must have the blocks; otherwise the error has KindUnavailable.
func (ct *Controller) FolderBytes(ctx context.Context, owner string, at pinset.Address) (bytes uint64, err error) {
	r := resolverOf(ct.readAny)
	if !r.resolve(ctx, at).Exists() {
		return 0, pinset.Errorf(pinset.KindUnavailable, "cannot read the folders on the path of %s", at)
	}

	isOwn := func(p pinset.Pin) bool { return p.Owner == pinset.OwnerOfFolders(owner, at.Root) }
	for block, size := range r.sizes {
		pins, err := ct.cfg.State.PinsOf(ctx, block)
		if err != nil {
			return 0, err
		}
		if !slices.ContainsFunc(pins, isOwn) {
			bytes += size
		}
	}
	return bytes, nil
}
