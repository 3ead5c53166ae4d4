package cluster

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/ipfs/boxo/files"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/dag/batch"
	"github.com/pinfold/pinfold/internal/dag/carfile"
	"github.com/pinfold/pinfold/internal/dag/remnant"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// AddCARs stores the blocks of the CAR files in dir as one import. Unless opts.NoPin is set, it pins
// the roots that they name as Add does, and the blocks that no root reaches as a further item. It
// yields the roots.
//
// All good blocks are kept, those of an incomplete root as a remnant. An error of kind Invalid then names
// the damage and the missing blocks. With opts.RenameExisting, as `pin add` sets it, AddCARs also yields
// the further item, and an incomplete root is no error, because that command shows the status of each root.
func (c *Cluster) AddCARs(ctx context.Context, dir files.Directory, opts pinset.AddOptions, template pinset.Pin) iter.Seq2[pinset.Added, error] {
	return func(yield func(pinset.Added, error) bool) {
		im := &carImport{adder: c.newAdder(opts, template), named: cid.NewSet()}
		im.isPinAdd = opts.RenameExisting
		added, err := im.run(ctx, dir)
		for _, a := range added {
			if !yield(a, nil) {
				return
			}
		}
		if err != nil {
			yield(pinset.Added{}, c.ExplainAddError(err))
		}
	}
}

// carImport is one call of AddCARs.
type carImport struct {
	*adder
	uploads   pinset.PendingUploads
	inventory carfile.Inventory

	firstFile string
	roots     []pinset.Added
	named     *cid.Set // the CIDs in roots
	damage    []string // what was unreadable or missing
}

// emptyRoot is the identity CID without data. A CAR file names it if its root is not known yet.
var emptyRoot = cid.NewCidV1(cid.Raw, []byte{0, 0})

func (im *carImport) run(ctx context.Context, dir files.Directory) (added []pinset.Added, err error) {
	if err := cmp.Or(checkName(im.opts, im.template.Name), im.c.checkTemplate(im.template)); err != nil {
		return nil, err
	}
	var pinned uint64
	defer func() { im.uploads.Done(pinned) }()

	if err := im.store(ctx, dir); err != nil {
		return nil, err
	}
	whole, incomplete, err := im.measureRoots(ctx)
	if err != nil {
		return nil, err
	}
	if im.opts.NoPin {
		return im.roots, im.damageError()
	}

	added, err = im.pinRoots(ctx, whole, incomplete)
	for _, r := range added {
		pinned += r.Size
	}
	if err != nil {
		return added, err
	}

	other, err := im.adoptUnreached(ctx, &im.uploads, &im.inventory, im.firstFile)
	if err != nil {
		return added, err
	}
	pinned += other.Size
	if other.CID.Defined() && im.isPinAdd {
		added = append(added, other)
	}
	return added, im.damageError()
}

// store sends the good blocks of all files to the IPFS node, as one upload.
func (im *carImport) store(ctx context.Context, dir files.Directory) error {
	source := func(put func(blocks.Block) error) error { return im.readFiles(dir, put) }
	return im.c.node.ImportBlocks(ctx, source, ipfsclient.ImportOptions{Pending: &im.uploads})
}

func (im *carImport) readFiles(dir files.Directory, put func(blocks.Block) error) error {
	entries := dir.Entries()
	for entries.Next() {
		name := entries.Name()
		file, isFile := entries.Node().(files.File)
		if !isFile {
			return pinset.Invalid("read the CAR file %q: expected a file", name)
		}

		r, damage := carfile.NewReader(file)
		if damage == nil {
			im.noteRoots(name, r.Roots)
			for b, err := range r.Blocks() {
				if err != nil {
					return pinset.Wrap(pinset.KindInvalid, err, "read the CAR file %q", name)
				}
				im.inventory.Add(b)
				if err := put(b); err != nil {
					return err
				}
			}
			damage = r.Damage()
		}

		if damage != nil {
			im.damage = append(im.damage, fmt.Sprintf("read the CAR file %q: %v", name, damage))
		}
	}
	return pinset.Wrap(pinset.KindInvalid, entries.Err(), "read the CAR file")
}

func (im *carImport) noteRoots(file string, roots []cid.Cid) {
	im.firstFile = cmp.Or(im.firstFile, file)
	for _, k := range roots {
		if k == emptyRoot && im.isPinAdd {
			continue
		}
		if im.named.Visit(k) {
			im.roots = append(im.roots, pinset.Added{Path: cmp.Or(file, k.String()), CID: k})
		}
	}
}

// measureRoots sorts the roots by whether the node has all their blocks. A root that cannot be
// decoded counts as damage, so its blocks are kept as those of no root.
func (im *carImport) measureRoots(ctx context.Context) (whole, incomplete []pinset.Added, err error) {
	if len(im.roots)+len(im.damage) == 0 && !im.isPinAdd && !im.opts.NoPin {
		return nil, nil, pinset.Invalid("read the CAR file: it names no root to pin")
	}

	for i, r := range im.roots {
		size, err := im.c.node.DAGSize(ctx, r.CID, pinset.Recursive)
		isMissing := ipld.IsNotFound(err) || pinset.KindOf(err) == pinset.KindNotFound
		switch {
		case err == nil:
			im.roots[i].Size = size.Bytes
			im.roots[i].Distinct = size.Bytes
			whole = append(whole, im.roots[i])
		case isMissing:
			incomplete = append(incomplete, r)
			if !im.isPinAdd && !im.opts.NoPin {
				im.damage = append(im.damage, pinset.DescribeIncomplete(r.CID, err))
			}
		case ctx.Err() == nil:
			im.damage = append(im.damage, fmt.Sprintf("read the root %s: %v", r.CID, err))
		default:
			return nil, nil, err
		}
	}
	return whole, incomplete, nil
}

// pinRoots pins the roots, and marks their blocks in the inventory. It returns those that it has
// pinned, also after an error.
func (im *carImport) pinRoots(ctx context.Context, whole, incomplete []pinset.Added) (pinned []pinset.Added, err error) {
	if err := im.adopt(ctx, whole...); err != nil {
		return nil, err
	}
	pinned = whole
	for _, r := range whole {
		if err := im.inventory.Reach(ctx, im.c.node, r.CID, true); err != nil {
			return pinned, err
		}
	}

	for _, r := range incomplete {
		if r.Size, err = im.adoptIncomplete(ctx, &im.uploads, r); err != nil {
			return pinned, err
		}
		pinned = append(pinned, r)
		if err := im.inventory.Reach(ctx, im.c.node, r.CID, false); err != nil {
			return pinned, err
		}
	}
	return pinned, nil
}

// maxDamage is the number of damaged files and roots that an error names.
const maxDamage = 10

func (im *carImport) damageError() error {
	if len(im.damage) == 0 {
		return nil
	}
	text := strings.Join(im.damage[:min(len(im.damage), maxDamage)], "; ")
	if more := len(im.damage) - maxDamage; more > 0 {
		text += fmt.Sprintf("; and %d more", more)
	}
	return pinset.Invalid("%s", text).WithHint("all good blocks were imported. If you find a better copy, import that too")
}

// AdoptIncomplete is like AdoptUpload, for a DAG of which this peer's IPFS node lacks blocks. It keeps those
// that the node has as a remnant, and returns their size in bytes.
func (c *Cluster) AdoptIncomplete(ctx context.Context, by api.Caller, root cid.Cid) (bytes uint64, err error) {
	a, err := c.adderFor(by)
	if err != nil {
		return 0, err
	}

	uploads := new(pinset.PendingUploads)
	bytes, err = a.adoptIncomplete(ctx, uploads, pinset.Added{CID: root})
	uploads.Done(bytes)
	return bytes, err
}

// AdoptOtherBlocks pins the blocks of an import that its pinned roots do not reach, as one item. file is the
// name of the first CAR file. The result is the item's size, or 0.
func (c *Cluster) AdoptOtherBlocks(ctx context.Context, by api.Caller, file string, inventory *carfile.Inventory, whole, incomplete []cid.Cid) (bytes uint64, err error) {
	a, err := c.adderFor(by)
	if err != nil {
		return 0, err
	}
	for i, root := range slices.Concat(whole, incomplete) {
		if err := inventory.Reach(ctx, c.node, root, i < len(whole)); err != nil {
			return 0, err
		}
	}

	uploads := new(pinset.PendingUploads)
	other, err := a.adoptUnreached(ctx, uploads, inventory, file)
	uploads.Done(other.Size)
	return other.Size, err
}

// adoptUnreached pins the blocks that no root has reached, in the wrapper of a remnant. The result is
// zero if there are none.
func (a *adder) adoptUnreached(ctx context.Context, uploads *pinset.PendingUploads, inventory *carfile.Inventory, file string) (pinset.Added, error) {
	cids, size := inventory.Unreached()
	if len(cids) == 0 {
		return pinset.Added{}, nil
	}
	w, err := remnant.Wrap(nil, cids)
	if err != nil {
		return pinset.Added{}, err
	}

	const suffix = " (other blocks)"
	name := cmp.Or(a.template.Name, file, "CAR file")
	name = strings.ToValidUTF8(name[:min(len(name), pinset.MaxName-len(suffix))], "") + suffix
	size += w.Size()
	other := pinset.Added{Path: name, CID: w.Root, Size: size, Distinct: size, OtherBlocks: len(cids)}

	template := a.template
	template.Name = name
	further := a.c.newAdder(a.opts, template)
	further.isPinAdd = a.isPinAdd
	if err = a.c.storeWrapper(ctx, uploads, w); err == nil {
		err = further.adopt(ctx, other)
	}
	if err != nil {
		return pinset.Added{}, fmt.Errorf("keep the %d blocks that no root reaches: %w", len(cids), err)
	}
	return other, nil
}

// storeWrapper stores a remnant's own blocks on the IPFS node. Its pin accounts for them.
func (c *Cluster) storeWrapper(ctx context.Context, uploads *pinset.PendingUploads, w remnant.Wrapper) error {
	return c.node.ImportBlocks(ctx, batch.Of(w.Blocks...), ipfsclient.ImportOptions{NotUpload: true, Pending: uploads})
}

// adoptIncomplete pins a DAG of which this peer's IPFS node lacks blocks. The blocks that it has are
// protected as a remnant, like any added data. The result is their size.
func (a *adder) adoptIncomplete(ctx context.Context, uploads *pinset.PendingUploads, root pinset.Added) (bytes uint64, err error) {
	defer a.settle()
	pins := []pinset.Pin{a.newPin(root)}

	found, err := remnant.Find(ctx, a.c.node, root.CID)
	if err == nil {
		err = a.keepRemnant(ctx, uploads, found, pins[0].Name)
	} else if pinset.KindOf(err) == pinset.KindNotFound { // even the root is missing
		err = nil
	}
	if err == nil {
		err = a.write(ctx, pins, func(p pinset.Pin) pinset.Pin { return p.WithUploaded(false) })
	}
	if err != nil || !found.Root.Defined() {
		return 0, err
	}
	return found.Bytes, a.c.pinRemnant(ctx, root.CID, pins[0].Owner, found)
}

func (a *adder) keepRemnant(ctx context.Context, uploads *pinset.PendingUploads, found remnant.Found, name string) error {
	if err := a.c.storeWrapper(ctx, uploads, found.Wrapper); err != nil {
		return err
	}
	if err := a.keep(ctx, pinset.Added{CID: found.Root, Size: found.Bytes}, name); err != nil {
		return err
	}
	return a.c.node.Sync(ctx)
}

func (c *Cluster) pinRemnant(ctx context.Context, item cid.Cid, owner string, found remnant.Found) error {
	parent, err := c.state.Pin(ctx, item, owner)
	if err != nil {
		return err
	}

	p := parent.Remnant(found.Root, found.Bytes, allocation.PlacementKeyOf(parent), found.Kept)
	value, err := p.Encode()
	if err == nil {
		_, err = c.state.Commit(ctx, pinset.Op{Key: p.Key(), Value: value})
	}
	return err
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
