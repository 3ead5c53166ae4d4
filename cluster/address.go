package cluster

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/ipfs/boxo/ipld/merkledag"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/remnant"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// An address with a path stays readable, because its pin has a way; see pinset.Pin.NeedsWay. A caller
// only sets Pin.Address, or pins a lookup. Package paths finds the blocks, and passes them to KeepFound.

// Found is the result of following the Address of a pin.
type Found struct {
	Pin  pinset.Pin  // a lookup, or a pin that lacks its way
	File cid.Cid     // the CID to which the address leads
	Way  []ipld.Node // the blocks that were read, without that of File
}

const (
	foundGroup = 32 // number of addresses in one commit
	maxItems   = 16 // number of pins of a CID from which further addresses become aliases
)

// KeepFound pins the ways of addresses, and replaces lookups by the pins of their files. It skips pins
// that are gone. If this peer cannot store a way, the file is pinned anyway, and lacks its way.
func (c *Cluster) KeepFound(ctx context.Context, found []Found) (err error) {
	for group := range slices.Chunk(found, foundGroup) {
		ways, settle, storeErr := c.storeWays(ctx, group)
		commitErr := c.commitFound(ctx, group, ways)
		settle()
		if err == nil {
			err = errors.Join(storeErr, commitErr)
		}
	}
	return err
}

// storeWays protects a way for each address on this peer's IPFS node. The CID of a way is undefined if
// that has failed. Call settle once the ways are in the pinset.
func (c *Cluster) storeWays(ctx context.Context, group []Found) (ways []pinset.Added, settle func(), err error) {
	a := &adder{c: c}
	none := make([]pinset.Added, len(group))
	var all []blocks.Block
	for _, f := range group {
		way, own, err := wrapWay(f)
		if err != nil {
			return none, a.settle, err
		}
		ways, all = append(ways, way), append(all, own...)
	}

	var pinned uint64
	uploads := new(pinset.PendingUploads)
	defer func() { uploads.Done(pinned) }()
	if err := c.importBlocks(ctx, uploads, all); err != nil {
		return none, a.settle, err
	}

	for _, way := range ways {
		if err := a.keep(ctx, way, ""); err != nil {
			return none, a.settle, err
		}
		pinned += way.Size
	}
	if err := c.node.Sync(ctx); err != nil {
		return none, a.settle, err
	}
	return ways, a.settle, nil
}

// wrapWay returns the way of an address with all its blocks. One block contains the address, so the
// paths of one folder do not give one CID thousands of pins.
func wrapWay(f Found) (way pinset.Added, all []blocks.Block, err error) {
	all = append(all, merkledag.NewRawNode([]byte(f.Pin.At().V1().String())))
	for _, nd := range f.Way {
		all = append(all, nd)
	}

	var single []cid.Cid
	for _, b := range all {
		single = append(single, b.Cid())
		way.Size += uint64(len(b.RawData()))
	}
	w, err := remnant.Wrap(nil, single)
	for _, b := range w.Blocks {
		all = append(all, b)
	}

	way.CID = w.Root
	way.Size += w.Size()
	return way, all, err
}

// importBlocks stores blocks on this peer's IPFS node, without a pin. There must be at least one.
func (c *Cluster) importBlocks(ctx context.Context, uploads *pinset.PendingUploads, all []blocks.Block) error {
	seen := cid.NewSet()
	car := ipfsclient.EncodeCAR(all[len(all)-1].Cid(), func(yield func(blocks.Block, error) bool) {
		for _, b := range all {
			if seen.Visit(b.Cid()) && !yield(b, nil) {
				return
			}
		}
	})
	defer car.Close()
	return c.node.ImportCAR(ctx, car, pinset.CAROptions{Pending: uploads})
}

// keep pins a DAG on the IPFS node and protects it, until settle is called.
func (a *adder) keep(ctx context.Context, dag pinset.Added, name string) error {
	pinName := a.c.tracker.PinName(name)
	if err := a.c.node.PinAdded(ctx, dag.CID, pinName, pinset.Base{}); err != nil {
		return err
	}
	settled, err := a.c.tracker.Protect(ctx, pinset.ImportedDAG{CID: dag.CID, Name: pinName, Size: dag.Size})
	if err == nil {
		a.settled = append(a.settled, settled)
	}
	return err
}

// commitFound writes the pins of found addresses. All changes for one address are in the same delta.
func (c *Cluster) commitFound(ctx context.Context, group []Found, ways []pinset.Added) (failure error) {
	var keys []string
	for _, f := range group {
		user := pinset.UserOf(f.Pin.Owner)
		keys = append(keys, pinset.Key(f.Pin.CID, user), pinset.Key(f.File, user))
	}
	defer c.changing.lock(keys...)()

	var ops []pinset.Op
	files, bytes := cid.NewSet(), 0
	commit := func() (err error) {
		if len(ops) > 0 {
			_, err = c.state.Commit(ctx, ops...)
		}
		ops, files, bytes = nil, cid.NewSet(), 0
		return err
	}

	for i, f := range group {
		// An address must see the pin that an earlier one has made of the same file.
		if files.Has(pinset.V1(f.File)) || bytes > maxBytes/2 {
			if err := commit(); err != nil {
				return err
			}
		}

		more, err := c.foundOps(ctx, f, ways[i])
		if err != nil {
			failure = err // the other addresses go on
			continue
		}
		files.Add(pinset.V1(f.File))
		ops = append(ops, more...)
		for _, op := range more {
			bytes += len(op.Value)
		}
	}
	return errors.Join(commit(), failure)
}

// foundOps returns the changes for one found address.
func (c *Cluster) foundOps(ctx context.Context, f Found, way pinset.Added) (ops []pinset.Op, err error) {
	p, err := c.state.Pin(ctx, f.Pin.CID, f.Pin.Owner)
	if pinset.KindOf(err) == pinset.KindNotFound || err == nil && (!p.HasAddress(f.Pin.Address) || p.Expired(c.members.Now())) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}

	var derived pinset.Pin
	if p.IsLookup() {
		if ops, p, err = c.replaceLookup(ctx, p, f.File); err != nil {
			return nil, err
		}
	}
	switch isAlias := p.AliasOf().Defined(); {
	case isAlias && !way.CID.Defined():
		return nil, nil // the lookup stays
	case !way.CID.Defined():
		return ops, nil
	case isAlias:
		derived = p
		derived.CID, derived.Size = way.CID, way.Size
	default:
		derived = p.Way(way.CID, way.Size, allocation.PlaceOf(p))
		derived.Address = p.Address
	}

	value, err := derived.Encode()
	return append(ops, pinset.Op{Key: derived.Key(), Value: value}), err
}

// replaceLookup returns the changes that remove a lookup and pin its file, and the pin that has the
// address then. If that is an alias, the caller must give it its CID and store it.
func (c *Cluster) replaceLookup(ctx context.Context, lookup pinset.Pin, file cid.Cid) (ops []pinset.Op, p pinset.Pin, err error) {
	existing, err := c.state.PinsOf(ctx, file)
	if err != nil {
		return nil, p, err
	}

	p = c.withoutFormerMembers(lookup)
	p.CID = file
	p.Metadata = maps.Clone(p.Metadata)
	delete(p.Metadata, pinset.NotFoundMetadata)
	p.Salt = c.chooseSalt(p, existing)

	items := c.itemsAmong(existing, p.Owner)
	hasItsName := func(o pinset.Pin) bool { return o.Name == p.Name }
	isOwnItem := pinset.UserOf(p.Owner) == "" && p.Name != "" && !slices.ContainsFunc(items, hasItsName)
	var stored pinset.Pin
	if len(items) == 0 || isOwnItem && len(existing) < maxItems {
		if stored, err = c.asNewItem(p, existing); err != nil {
			return nil, p, err
		}
	} else {
		stored = c.withoutFormerMembers(joinAddress(items, p))
	}

	op, stored, err := c.pinOp(stored, existing)
	ops = []pinset.Op{op, {Key: lookup.Key()}}
	if stored.HasAddress(p.Address) {
		return ops, stored, err
	}
	return ops, aliasOf(stored, p), err
}

func isInList(p pinset.Pin) bool { return p.Type().Role == pinset.RoleList }

// joinAddress returns that pin of a file which also serves p from now on. It takes the address of p if
// it has none, but not in a list, whose report would then lack the plain CID.
func joinAddress(items []pinset.Pin, p pinset.Pin) pinset.Pin {
	i := slices.IndexFunc(items, func(o pinset.Pin) bool { return o.HasAddress(p.Address) })
	item := items[max(i, 0)].AddedBy(p.By)
	item.Mode = min(item.Mode, p.Mode)
	item.Replication = item.Replication.Or(p.Replication)
	if p.ExpireAt.IsZero() || !item.ExpireAt.IsZero() && p.ExpireAt.After(item.ExpireAt) {
		item.ExpireAt = p.ExpireAt
	}
	if item.Address == "" && !isInList(item) {
		item.Address = p.Address
	}
	return item
}

// aliasOf returns the alias that keeps the address of p, without its CID.
func aliasOf(file, p pinset.Pin) pinset.Pin {
	alias := pinset.Pin{
		Owner: pinset.UserOf(p.Owner), Name: p.Name, Address: p.Address, Place: allocation.PlaceOf(file), Created: p.Created, ExpireAt: p.ExpireAt,
		Replication: p.Replication, Tags: p.Tags, Include: p.Include, By: p.By, Priority: p.Priority, Gateway: p.Gateway, Rescued: p.Rescued,
		Metadata: map[string]string{pinset.FileMetadata: file.CID.String()},
	}
	if !isInList(alias) {
		alias.Name = aliasName(file)
	}
	return alias
}

// aliasName is the name of a file's aliases outside lists. The index finds them by it.
func aliasName(file pinset.Pin) string { return "another address of " + pinset.CIDText(file.CID) }

// aliasRemovals returns the changes that remove the aliases of a file together with its user's last
// pin of it.
func (c *Cluster) aliasRemovals(ctx context.Context, p pinset.Pin, r pinset.Removal) (ops []pinset.Op, err error) {
	aliases, mayHaveSome := pinset.PinQuery{Name: aliasName(p)}, p.NeedsWay()
	if isInList(p) { // these aliases have their own names, so finding them takes a scan
		aliases = pinset.PinQuery{Kind: pinset.AddressPins, Owner: p.Owner, Owned: true}
		mayHaveSome = !r.AllVersions // the removal of a whole list includes its aliases
	}
	if !mayHaveSome {
		return nil, nil
	}
	existing, err := c.state.PinsOf(ctx, p.CID)
	if err != nil || len(c.itemsAmong(existing, p.Owner)) > 1 {
		return nil, err
	}

	for alias, err := range c.state.QueryPins(ctx, aliases) {
		if err != nil {
			return nil, err
		}
		if file := alias.AliasOf(); alias.Owner == pinset.UserOf(p.Owner) && file.Defined() && sameCID(file, p.CID) {
			ops = append(ops, pinset.Op{Key: alias.Key()})
		}
	}
	return ops, nil
}

// pinFurtherAddress keeps an address of a file whose pin has another one.
func (c *Cluster) pinFurtherAddress(ctx context.Context, file pinset.Pin, address string) error {
	lookup := pinset.Pin{
		CID: pinset.LookupCID(address), Owner: pinset.UserOf(file.Owner), Address: address, Mode: file.Mode, ExpireAt: file.ExpireAt,
		Replication: file.Replication, Tags: file.Tags, Include: file.Include, Priority: file.Priority, Gateway: file.Gateway, Rescued: file.Rescued,
	}
	_, _, err := c.Pin(ctx, lookup)
	return err
}
