package fetch

import (
	"context"
	"slices"

	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/pinset"
)

// Whoever is asked for a block learns its CID. So unless the cluster is public, the embedded node asks
// only members for private data: a CID of which a pin or a removed pin was uploaded, and all that belongs to it. A CID
// that an import has found in a public list is no secret, and so is not private. Nothing lists the files inside
// the items, so for any other CID the node asks the members first.

const (
	// maxReached is how many links of private blocks a peer remembers. They are for requests that do
	// not begin at the item, such as `ipfs cat` of a CID that `ipfs ls` has shown.
	maxReached = 1 << 14
	// maxOrigin ends a circle of pins. The longest true chain leads from a remnant to a part, to its
	// split pin, and to the root of that pin's address.
	maxOrigin = 4
)

// Confine returns the context with which to fetch a DAG. The caller's pins count even if they have just been removed.
func (ft *Fetcher) Confine(ctx context.Context, root cid.Cid, pins []pinset.Pin) context.Context {
	if ft.isPrivate(ctx, root, pins, maxOrigin) {
		return pinset.MembersOnly(ctx)
	}
	return ctx
}

// IsPrivate reports whether a block is known to be private. In doubt, it is.
func (ft *Fetcher) IsPrivate(ctx context.Context, block cid.Cid) bool {
	return ft.isPrivate(ctx, block, nil, maxOrigin)
}

func (ft *Fetcher) isPrivate(ctx context.Context, k cid.Cid, known []pinset.Pin, steps int) bool {
	if steps < 0 || !k.Defined() || ft.members.Authority().Policy().Public {
		return false
	}
	pins, err := ft.state.PinsOf(ctx, k)
	if err != nil {
		return true
	}

	pins = append(pins, known...)
	if slices.ContainsFunc(pins, pinset.Pin.IsPublic) {
		return false
	}

	isPrivate := slices.ContainsFunc(pins, func(p pinset.Pin) bool { return ft.isPrivatePin(ctx, p, steps) })
	isPrivate = isPrivate || ft.wasUploaded != nil && ft.wasUploaded(ctx, k)
	if root, ok := ft.reached.Get(pinset.V1(k)); ok && !isPrivate {
		isPrivate = ft.isPrivate(ctx, root, nil, steps-1)
	}
	return isPrivate && !ft.isSearchAllowed(ctx, k)
}

func (ft *Fetcher) isPrivatePin(ctx context.Context, p pinset.Pin, steps int) bool {
	isPrivate := func(origin cid.Cid) bool { return ft.isPrivate(ctx, origin, nil, steps-1) }
	switch {
	case p.IsUploaded():
		return true
	case p.IsRemnant():
		return isPrivate(p.ParentCID())
	case p.IsPart():
		parents := ft.splitPins.ParentsOf(ctx, p)
		if len(parents) == 0 { // the split pin is in the trash
			return !p.Rescued
		}
		return slices.ContainsFunc(parents, isPrivate)
	}

	// Both are undefined unless the pin is for an address with a path.
	address, _ := pinset.ParseExactAddress(p.Address)
	folder, _ := cid.Decode(p.Linked)
	return isPrivate(address.Root) || isPrivate(folder)
}

// MembersHave reports whether a connected member has a block that strangers may never have heard of. It
// connects this peer's IPFS node to theirs.
func (ft *Fetcher) MembersHave(ctx context.Context, block cid.Cid) bool {
	if policy := ft.members.Authority().Policy(); policy.Public || policy.Isolated {
		return false
	}
	having := ft.down.WhoHas(ctx, block, ft.members.IDs())
	if len(having) > 0 {
		ft.ConnectMember(ctx, having[0])
	}
	return len(having) > 0
}

// NoteRead remembers the links of a block, if that is private.
func (ft *Fetcher) NoteRead(ctx context.Context, block cid.Cid, data []byte) {
	links, _ := dagwalk.Links(block, data) // the reader reports a block that cannot be decoded
	if len(links) == 0 {
		return
	}
	root, isReached := ft.reached.Get(pinset.V1(block))
	if !isReached {
		if !ft.IsPrivate(ctx, block) {
			return
		}
		root = block
	}

	for _, l := range links {
		ft.reached.Add(pinset.V1(l.CID), root)
	}
}

// AllowSearch lets this peer ask strangers for a private CID, from now on.
func (ft *Fetcher) AllowSearch(ctx context.Context, k cid.Cid) error {
	return pinset.Wrap(pinset.KindUnavailable, ft.store.Put(ctx, searchKey(k), nil), "allow the search for %s", k)
}

func (ft *Fetcher) isSearchAllowed(ctx context.Context, k cid.Cid) bool {
	isAllowed, _ := ft.store.Has(ctx, searchKey(k)) // false after an error
	return isAllowed
}

func searchKey(k cid.Cid) ds.Key { return ds.NewKey("/search/" + pinset.V1(k).String()) }
