package rescue

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"

	ft "github.com/ipfs/boxo/ipld/unixfs"
	"github.com/ipfs/go-cid"
	"github.com/multiformats/go-multihash"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/internal/dag/blockdir"
	"github.com/pinfold/pinfold/internal/dag/dagblock"
	"github.com/pinfold/pinfold/internal/dag/parts"
	"github.com/pinfold/pinfold/pinset"
)

// graph contains what Scan has learnt about the blocks. The keys are their hashes.
type graph struct {
	mu     sync.Mutex
	blocks map[string]*block
	linked map[string]bool // blocks that are no roots: those below others, parity, and the pages of manifests
}

type block struct {
	cid    cid.Cid // undefined if no disk has the block intact
	links  []string
	size   uint64 // size of the DAG in bytes, as the block declares it
	isDir  bool
	isPart bool // also for the blocks of a remnant
}

// Scan reads all blocks once, to find the roots and the parity. It passes the size of each block
// to progress, one call at a time.
func (d *Disks) Scan(ctx context.Context, progress func(bytes int)) error {
	d.graph.blocks = map[string]*block{}
	d.graph.linked = map[string]bool{}
	d.stripes.init()
	var reads errgroup.Group
	reads.SetLimit(parallelReads)
	for _, f := range d.layouts {
		for hash := range f.Hashes() {
			if ctx.Err() != nil {
				break
			}
			if d.graph.blocks[string(hash)] != nil {
				continue
			}
			b := new(block)
			d.graph.blocks[string(hash)] = b
			reads.Go(func() error {
				if data, found := d.stored(hash); found {
					d.scanBlock(hash, data, b, progress)
				}
				return nil
			})
		}
	}

	_ = reads.Wait()
	d.scanLostRoots(ctx, progress)
	return ctx.Err()
}

// scanLostRoots computes the missing blocks to which only a shard links, such as the small files of a
// lost folder. No walk would ask for them.
func (d *Disks) scanLostRoots(ctx context.Context, progress func(bytes int)) {
	for key := range d.stripes.inShard {
		b := d.graph.blocks[key]
		isIntact := b != nil && b.cid.Defined()
		if isIntact || d.graph.linked[key] || ctx.Err() != nil {
			continue
		}

		hash := multihash.Multihash(key)
		if data, found := d.rebuilt(hash); found {
			d.graph.blocks[key] = new(block)
			d.scanBlock(hash, data, d.graph.blocks[key], progress)
		}
	}
}

func (d *Disks) scanBlock(hash multihash.Multihash, data []byte, b *block, progress func(bytes int)) {
	c, links := blockdir.Identify(hash, data)
	_, isPart := blockdir.WrapperLinks(data)
	*b = block{cid: c, size: uint64(len(data)), isDir: isDir(c, data), isPart: isPart}
	for _, l := range links {
		b.links = append(b.links, string(l.Cid.Hash()))
		b.size += l.Size
	}

	shard, err := parts.DecodeShard(data)
	isShard := err == nil
	d.graph.mu.Lock()
	defer d.graph.mu.Unlock()

	progress(len(data))
	if isShard {
		d.stripes.add(&shard)
	}
	if !isPart || isShard && isParity(&shard) || parts.IsManifest(data) { // other parts also link to roots
		for _, l := range b.links {
			d.graph.linked[l] = true
		}
	}
}

func isDir(c cid.Cid, data []byte) bool {
	if c.Type() != cid.DagProtobuf {
		return false
	}
	nd, err := dagblock.Decode(c, data)
	if err != nil {
		return false
	}
	fsn, err := ft.ExtractFSNode(nd)
	return err == nil && fsn.IsDir()
}

// Items returns what to save: first the pins and split pins that the folders list, and then the
// roots of all other files, which usually have no name. Call Scan first.
func (d *Disks) Items() (items []pinset.Pin) {
	listed, formerNames := d.listed()
	onPaths := map[string]bool{}
	listed = slices.DeleteFunc(listed, func(p pinset.Pin) bool {
		isFolder := p.Name == pinset.FolderName && p.CID.Type() == cid.Raw
		if isFolder {
			hash := string(p.CID.Hash())
			onPaths[hash] = true
			delete(formerNames, hash)
		}
		return isFolder
	})

	roots := d.graph.roots(onPaths)
	isRoot := make(map[*block]bool, len(roots))
	for _, b := range roots {
		isRoot[b] = true
	}

	reached := map[string]bool{}
	have := map[string]bool{}
	for _, p := range listed {
		hash := string(p.CID.Hash())
		if b := d.graph.blocks[hash]; b != nil && b.isPart {
			d.graph.passName(b, formerNames[hash], isRoot, formerNames)
			continue
		}
		if have[hash] {
			continue
		}
		have[hash] = true
		d.graph.reach(hash, reached)
		items = append(items, p)
	}

	for _, b := range roots {
		if hash := string(b.cid.Hash()); d.graph.reach(hash, reached) {
			items = append(items, pinset.Pin{CID: b.cid, Name: formerNames[hash]})
		}
	}
	return items
}

// listed returns the pins in the lists of all folders, and the split pins whose root is there. It
// also returns the names of removed pins by their hashes. Damaged lists cost only names.
func (d *Disks) listed() (listed []pinset.Pin, formerNames map[string]string) {
	formerNames = map[string]string{}
	for _, dir := range d.dirs {
		splitPins, _ := blockdir.ReadSplitPins(dir)
		splitPins = slices.DeleteFunc(splitPins, func(p pinset.Pin) bool { return d.graph.blocks[string(p.CID.Hash())] == nil })
		pins := map[cid.Cid]pinset.Pin{}
		_ = blockdir.ReadList(dir, func(l blockdir.Line) {
			name, isPinfolds := pinset.NameInCluster(l.Name)
			delete(pins, l.CID)
			if isPinfolds && l.Mode == pinset.Recursive {
				pins[l.CID] = pinset.Pin{CID: l.CID, Name: name}
				formerNames[string(l.CID.Hash())] = name
			}
		})
		byCID := func(a, b pinset.Pin) int { return pinset.CompareCIDs(a.CID, b.CID) }
		listed = slices.Concat(listed, splitPins, slices.SortedFunc(maps.Values(pins), byCID))
	}
	return listed, formerNames
}

// passName gives the name of a part or a remnant to the roots that it links to, unless they have one.
// One of them is the root of the item.
func (g *graph) passName(part *block, name string, isRoot map[*block]bool, names map[string]string) {
	for _, l := range part.links {
		b := g.blocks[l]
		if b == nil || g.linked[l] && !isRoot[b] || names[l] != "" {
			continue
		}
		names[l] = name
		if b.isPart {
			g.passName(b, name, isRoot, names)
		}
	}
}

// roots returns the DAGs that are in no other one, the largest first. Nobody has asked for the
// folders on paths or for their other files, so of these only what exists below them counts.
func (g *graph) roots(onPaths map[string]bool) (roots []*block) {
	var todo []string
	inParts := map[string]bool{}
	for hash, b := range g.blocks {
		for _, l := range b.links {
			if b.isPart && onPaths[l] {
				inParts[l] = true
			}
		}
		if !g.linked[hash] {
			todo = append(todo, hash)
		}
	}

	seen := map[string]bool{}
	for ; len(todo) > 0; todo = todo[1:] {
		hash := todo[0]
		b := g.blocks[hash]
		if b == nil || !b.cid.Defined() || b.isPart || seen[hash] {
			continue
		}
		seen[hash] = true
		if onPaths[hash] && !inParts[hash] && !g.isWholeFolder(hash) {
			todo = append(todo, b.links...)
		} else {
			roots = append(roots, b)
		}
	}

	slices.SortFunc(roots, func(a, b *block) int { return cmp.Or(cmp.Compare(b.size, a.size), pinset.CompareCIDs(a.cid, b.cid)) })
	return roots
}

// reach adds the blocks of a DAG to reached. It reports whether a file was among the new ones:
// adding a folder leaves earlier states of it on the disk, which contain nothing new.
func (g *graph) reach(root string, reached map[string]bool) (hasNewFile bool) {
	for todo := []string{root}; len(todo) > 0; {
		hash := todo[len(todo)-1]
		todo = todo[:len(todo)-1]
		if reached[hash] {
			continue
		}
		reached[hash] = true
		b := g.blocks[hash]
		hasNewFile = hasNewFile || b == nil || !b.isDir // parity may bring back a missing block
		if b != nil {
			todo = append(todo, b.links...)
		}
	}
	return hasNewFile
}

// isWholeFolder reports whether the disks have all blocks of a folder. It can have a pin of its own,
// which disks without a list do not show.
func (g *graph) isWholeFolder(root string) bool {
	below := map[string]bool{}
	g.reach(root, below)
	for hash := range below {
		if b := g.blocks[hash]; b == nil || !b.cid.Defined() {
			return false
		}
	}
	return true
}
