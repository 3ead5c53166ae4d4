package cluster

import (
	"context"
	"slices"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// Carrier keeps the files that have come into an item from elsewhere when its folder is added again; see package folders.
type Carrier interface {
	// Contributed returns the paths of these files.
	Contributed(ctx context.Context, item pinset.Item) ([]string, error)
	// Carry adds them to a version that was made from the disk, and that is whole on the IPFS node.
	Carry(ctx context.Context, item pinset.Item, disk pinset.Pin) Carried
}

// Carried is a version with the files of a disk, and those of others.
type Carried struct {
	Root    pinset.Added // zero if nothing was carried
	Settled func()       // if Root is set, call it after the pin is written
	List    string       // see pinset.Pin.FromDisk
	Warning string

	// If the files cannot be fetched, the version may count as including only these.
	IsPartial bool
	Includes  []pinset.Pin
}

// SetCarrier must be called before the first add.
func (c *Cluster) SetCarrier(carrier Carrier) { c.carrier = carrier }

// carry changes the last of the prepared pins, which is that of a folder from a disk, so that it keeps the files of others.
func (a *adder) carry(ctx context.Context, root pinset.Added) pinset.Added {
	last := len(a.pins) - 1
	item, found := a.itemToContinue(a.pins[last].Name)
	var result Carried
	if found && !a.opts.Exact && a.c.carrier != nil && a.opts.ReadingKeys == nil {
		result = a.c.carrier.Carry(ctx, item, a.asVersion(a.pins[last]))
	}

	switch {
	case result.Root.CID.Defined():
		root.CID, root.Size = result.Root.CID, result.Root.LikelySize()
		a.pins[last] = a.newPin(root)
		a.pins[last].Size = root.Size
		a.settled = append(a.settled, result.Settled)
	case result.IsPartial && item.Find(root.CID) >= 0: // a new number for this version would hide what the others have added to it
		a.pins = a.pins[:last]
	case result.IsPartial:
		before := a.before[item.Key]
		a.before[item.Key] = append(slices.Clip(result.Includes), pinset.Pin{Item: item.Key.ID, Number: before[len(before)-1].Number})
	}
	a.noteFromDisk(root.CID, result)
	return root
}

// noteFromDisk makes the pin of a root say that it has come from a folder on this computer.
func (a *adder) noteFromDisk(root cid.Cid, result Carried) {
	if a.opts.From == "" {
		return
	}
	if a.fromDisk == nil {
		a.fromDisk = map[cid.Cid]Carried{}
	}
	a.fromDisk[pinset.V1(root)] = result
}

func (a *adder) markFromDisk(p pinset.Pin) pinset.Pin {
	result, isFromDisk := a.fromDisk[pinset.V1(p.CID)]
	if !isFromDisk {
		return p
	}
	others, _ := p.FromDisk() // two members can have the same folder
	return p.AsFromDisk(others.With(a.c.members.AsAdder()), result.List)
}

// checkNothingToCarry refuses a version in parts that would lose the files of others, unless the user has agreed.
func (a *adder) checkNothingToCarry(ctx context.Context, name string) error {
	item, found := a.itemToContinue(name)
	if !found || a.opts.Exact || a.c.carrier == nil || a.opts.ReadingKeys != nil {
		return nil
	}

	paths, err := a.c.carrier.Contributed(ctx, item)
	files := pinset.NamePaths(paths, len(paths))
	if err != nil {
		files = "they cannot be listed now"
	} else if len(paths) == 0 {
		return nil
	}
	return pinset.Errorf(pinset.KindConflict, "%q goes into parts, so its new version would lack the files that are not from your folder: %s", name, files).
		WithCause(pinset.ErrOthersFiles).WithHint("copy them into your folder first, or leave them in the older versions with --exact")
}
