package pinner

import (
	"cmp"
	"context"
	"slices"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/text/shell"
	"github.com/pinfold/pinfold/pinset"
)

// Means says which pin a request means, because the default owner can have several of one CID.
type Means uint8

const (
	// Shared is the one pin that all clients of Kubo, ipfs-cluster and the Pinning Service share. It is never a person's item.
	Shared Means = iota
	// Named is the pin with exactly the request's owner. Its user has chosen that item.
	Named
	// Own is the item that this member may change without naming it; see Cluster.ItemsOf.
	Own
	// Separate is like Own, but another name means another item.
	Separate
)

// target says which pin of a CID a request writes.
type target struct {
	owner         string
	placementKey  pinset.PlacementKey // for a new pin; 0 if it needs none
	item          pinset.ItemID       // likewise
	isAmbiguous   bool                // whether the request could also mean another item
	mayBePersonal bool
}

func (pn *Pinner) target(ctx context.Context, r Request, inherited pinset.Pin) (to target, err error) {
	asked := pinset.Pin{CID: r.CID, Owner: r.Owner, Name: r.Name}
	switch {
	case r.Means == Named && (!r.From.Defined() || r.Owner != ""), r.Means == Shared && r.Owner != "":
		return target{owner: r.Owner, mayBePersonal: true}, nil
	case r.Means == Shared:
		asked, err = pn.cluster.SharedItem(ctx, asked)
		return target{owner: asked.Owner, placementKey: asked.PlacementKey, mayBePersonal: asked.Owner != ""}, err
	case r.From.Defined():
		inherited.Name = cmp.Or(r.Name, inherited.Name)
		owner, err := pn.cluster.VersionOwner(ctx, inherited)
		return target{owner: owner, mayBePersonal: true}, err
	}

	items, err := pn.itemsFor(ctx, r)
	switch {
	case err != nil:
		return to, err
	case len(items) > 0:
		return target{owner: items[0].Owner, item: items[0].ID(), isAmbiguous: len(items) > 1, mayBePersonal: true}, nil
	}

	if pins, _ := pn.cluster.PinsOf(ctx, r.CID); r.Name == "" && len(pins) == 0 { // members who pin a new CID at the same time get one item
		return target{owner: r.Owner}, nil
	}
	asked, err = pn.cluster.NewItem(ctx, asked)
	return target{owner: asked.Owner, placementKey: asked.PlacementKey, item: asked.Item, mayBePersonal: asked.Owner != ""}, err
}

// itemsFor returns the existing items that a request with Own or Separate can mean.
func (pn *Pinner) itemsFor(ctx context.Context, r Request) ([]pinset.Pin, error) {
	own, others, err := pn.cluster.ItemsOf(ctx, r.CID, r.Owner)
	if r.Name == "" && len(own) == 0 { // a request that changes nothing needs no item of its own
		return slices.DeleteFunc(others, r.wouldChange), err
	}

	for _, name := range []string{r.Name, ""} {
		isMeant := func(p pinset.Pin) bool { return p.Name == name && pn.cluster.WasWrittenHere(ctx, p) }
		if i := slices.IndexFunc(own, isMeant); i >= 0 && r.Name != "" {
			return own[i : i+1], err
		}
	}
	if r.Name != "" && r.Means == Separate {
		return nil, err
	}
	return own, err
}

func (r Request) wouldChange(item pinset.Pin) bool {
	next, err := r.next(item, pinset.Pin{}, target{owner: item.Owner})
	return err != nil || len(api.ChangedOptions(item, next)) > 0
}

// Find returns the pin that a request means, or an error with KindNotFound. For Own, that is any item
// of the default owner's, also of a source or a list, if this member has none.
func (pn *Pinner) Find(ctx context.Context, means Means, k cid.Cid, owner string) (pinset.Pin, error) {
	if means == Shared {
		return pn.cluster.ClientPin(ctx, k, owner)
	}

	if means == Own && owner == "" {
		own, others, _ := pn.cluster.ItemsOf(ctx, k, owner) // PinOf reports the errors
		all, _ := pn.cluster.PinsOf(ctx, k)
		isItem := func(p pinset.Pin) bool { return p.Type().Listed() && pinset.IsReservedOwner(p.Owner) }
		if i := slices.IndexFunc(all, isItem); i >= 0 {
			others = append(others, all[i])
		}
		if found := append(own, others...); len(found) > 0 {
			return found[0], nil
		}
	}
	return pn.cluster.PinOf(ctx, k, owner)
}

// ownerToRemove returns the owner of the pin that a removal means. That pin may not exist.
func (pn *Pinner) ownerToRemove(ctx context.Context, means Means, k cid.Cid, owner string) (string, error) {
	if owner != "" || means == Named || means == Separate {
		return owner, nil
	}

	if means == Own {
		own, _, err := pn.cluster.ItemsOf(ctx, k, owner)
		if len(own) > 1 {
			return "", errAmbiguous(k)
		} else if len(own) == 1 {
			return own[0].Owner, err
		}
	}

	pins, err := pn.cluster.PinsOf(ctx, k)
	if p := pinset.ClientPin(pins, owner); p != nil && (!p.IsPersonal() || p.Owner == pinset.SharedOwner) {
		return p.Owner, err
	}
	if targets := pinset.OwnerOfTargets(owner); pinset.ClientPin(pins, targets) != nil { // the client has pinned a path
		return targets, err
	}

	i := slices.IndexFunc(pins, func(p pinset.Pin) bool { return p.IsPersonal() && p.ItemKey().User == "" && p.Type().Listed() })
	if i < 0 {
		return owner, err
	}
	name := cmp.Or(pins[i].Name, k.String())
	return "", pinset.Errorf(pinset.KindConflict, "%s stays, because a member has added it as the item %q", k, name).
		WithHint("to remove that item: %s", pinset.DoPinRm.With(shell.Quote(name))).WithCause(pinset.ErrPersonal)
}

func errAmbiguous(k cid.Cid) error {
	return pinset.Errorf(pinset.KindConflict, "nothing was changed: several items have the CID %s", k).
		WithHint("use the name of the one you mean. To see the names: %s", pinset.DoPinLs.With(k))
}
