package cluster

import (
	"context"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/pinset"
)

// Carrier keeps the files that have come into an item from elsewhere when its folder is added again; see package folders.
type Carrier interface {
	// Contributed returns the paths of these files.
	Contributed(ctx context.Context, draft *item.Draft) ([]string, error)
	// Carry adds them to a version that was made from the disk, and that is whole on the IPFS node. If they cannot be
	// fetched, it makes the draft partial. An error has the cause pinset.ErrUnknownFiles.
	Carry(ctx context.Context, draft *item.Draft, disk pinset.Pin, unknown pinset.UnknownFiles) (Carried, error)
}

// Carried is a version with the files of a disk, and those of others.
type Carried struct {
	Root    pinset.Added // zero if nothing was carried
	Settled func()       // if Root is set, call it after the pin is written
	Warning string
}

// diskVersion describes a root that has come from a folder on this computer.
type diskVersion struct {
	carried string         // see pinset.Pin.FromDisk
	sent    []item.FileSum // nil if others cannot add to the version
	warning string
}

// isFolderFromDisk reports whether the root that has just been imported is a person's folder.
func (a *adder) isFolderFromDisk() bool {
	isFolder := len(a.entries) > 0 || a.opts.Layout.RawContent // clients ask for that layout for folders, which can be empty
	return isFolder && a.opts.From != ""
}

// carry changes the last of the prepared pins, which is that of a folder from a disk, so that it keeps the files of others.
func (a *adder) carry(ctx context.Context, root pinset.Added) (pinset.Added, error) {
	if a.opts.ReadingKeys != nil { // nobody else changes a private item
		a.noteFromDisk(root.CID, diskVersion{})
		return root, nil
	}

	last := len(a.pins) - 1
	draft, err := a.drafts.of(ctx, a.pins[last].Name)
	if err != nil {
		return root, err
	}
	var result Carried
	if draft.Continues() && !a.opts.Exact {
		if result, err = a.c.cfg.Carrier.Carry(ctx, draft, a.pins[last], a.opts.UnknownFiles); err != nil {
			return root, err
		}
	}

	version := diskVersion{sent: a.entries, warning: result.Warning}
	switch {
	case result.Root.CID.Defined():
		version.carried = HashPaths("carried", root.CID.String())
		root.CID, root.Size = result.Root.CID, result.Root.LikelySize()
		a.pins[last] = a.newPin(root)
		a.pins[last].Size = root.Size
		a.settled = append(a.settled, result.Settled)
	case draft.Intent.IsPartial && draft.Item.Find(root.CID) >= 0: // a new number for this version would hide what the others have added to it
		a.pins = a.pins[:last]
	}
	a.noteFromDisk(root.CID, version)
	return root, nil
}

// noteFromDisk makes the pin of a root say that it has come from a folder on this computer.
func (a *adder) noteFromDisk(root cid.Cid, v diskVersion) {
	if a.opts.From == "" {
		return
	}
	if a.fromDisk == nil {
		a.fromDisk = map[cid.Cid]diskVersion{}
	}
	a.fromDisk[pinset.V1(root)] = v
}

func (a *adder) markFromDisk(p pinset.Pin) pinset.Pin {
	v, isFromDisk := a.fromDisk[pinset.V1(p.CID)]
	if !isFromDisk {
		return p
	}
	others, _ := p.FromDisk() // two members can have the same folder
	return p.AsFromDisk(others.With(a.c.members.AsAdder()), v.carried)
}

// rememberSent notes which files of some stored pins have come from this computer.
func (a *adder) rememberSent(stored []pinset.Pin) {
	for _, p := range stored {
		sent := a.fromDisk[pinset.V1(p.CID)].sent
		if sent == nil {
			continue
		}
		if err := a.c.items.RememberSent(p, sent); err != nil {
			a.c.log.Warn("cannot note which files are from this computer, so a later add may ask", "item", p.Name, "err", err)
		}
	}
}

// checkNothingToCarry refuses a version in parts that would lose the files of others, unless the user has agreed.
func (a *adder) checkNothingToCarry(ctx context.Context, name string) error {
	if a.opts.Exact || a.opts.ReadingKeys != nil {
		return nil
	}
	draft, err := a.drafts.of(ctx, name)
	if err != nil || !draft.Continues() {
		return err
	}

	paths, err := a.c.cfg.Carrier.Contributed(ctx, draft)
	files := pinset.NamePaths(paths, len(paths))
	if err != nil {
		files = "they cannot be listed now"
	} else if len(paths) == 0 {
		return nil
	}
	return pinset.Errorf(pinset.KindConflict, "%q goes into parts, so its new version would lack the files that may not be from your folder: %s", name, files).
		WithCause(pinset.ErrOthersFiles).WithHint("copy them into your folder first, or leave them in the older versions with --exact")
}
