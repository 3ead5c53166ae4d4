package unixfs

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"os"
	gopath "path"
	"slices"
	"strings"
	"sync"

	ft "github.com/ipfs/boxo/ipld/unixfs"
	uio "github.com/ipfs/boxo/ipld/unixfs/io"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/text/spelling"
	"github.com/pinfold/pinfold/pinset"
)

// Editor makes changed copies of folders. It keeps their new blocks in memory.
type Editor struct {
	Renamed []string // paths of added entries that got another name, because their own was taken

	// MatchAccents makes an added entry take the name of one that only spells its accents in another way.
	// Merges leave it off, because all members must get the same result, whichever Unicode they know.
	MatchAccents bool

	// Replaces reports whether an added file takes the place of the file at a path. It can be nil.
	Replaces func(path string, old cid.Cid) bool
	Replaced []string

	dag *overlay
}

// NewEditor returns an Editor that reads from a DAG service, and never writes to it.
func NewEditor(dag ipld.DAGService) *Editor { return &Editor{dag: &overlay{DAGService: dag}} }

// DAG returns a DAG service that also has the blocks that the Editor has made.
func (e *Editor) DAG() ipld.DAGService { return e.dag }

// Blocks yields the blocks that the Editor has made.
func (e *Editor) Blocks() iter.Seq2[blocks.Block, error] {
	return func(yield func(blocks.Block, error) bool) {
		e.dag.added.Range(func(_, nd any) bool { return yield(nd.(ipld.Node), nil) })
	}
}

// Add returns a copy of root in which the folder at a path also has the entries of the folder
// from. Nothing is overwritten: folders with the same name are combined, and a file whose name is
// taken gets one such as "a (2).jpg". If base is defined, Add leaves out the entries that are the
// same in base and in from.
func (e *Editor) Add(ctx context.Context, root cid.Cid, path string, from, base cid.Cid) (cid.Cid, error) {
	source, err := e.dag.Get(ctx, from)
	var earlier ipld.Node
	if err == nil && base.Defined() {
		earlier, err = e.dag.Get(ctx, base)
	}
	if err != nil {
		return cid.Undef, err
	}
	return e.change(ctx, root, path, func(dir uio.Directory) error { return e.merge(ctx, dir, path, source, earlier) })
}

// Put is like Add for a single file or folder, which gets the given path. It makes the folders
// above it if they are missing.
func (e *Editor) Put(ctx context.Context, root cid.Cid, path string, entry cid.Cid) (cid.Cid, error) {
	nested, err := e.Nest(ctx, path, entry, root.Prefix())
	if err != nil {
		return cid.Undef, err
	}
	return e.Add(ctx, root, "", nested, cid.Undef)
}

// Nest returns a folder that has nothing but an entry, at a path.
func (e *Editor) Nest(ctx context.Context, path string, entry cid.Cid, format cid.Prefix) (cid.Cid, error) {
	nd, err := e.dag.Get(ctx, entry)
	if err != nil {
		return cid.Undef, err
	}

	for _, name := range slices.Backward(strings.Split(path, "/")) {
		empty := ft.EmptyDirNode()
		if err := empty.SetCidBuilder(format); err != nil {
			return cid.Undef, err
		}
		inner := nd
		if nd, err = e.changeBelow(ctx, empty, nil, func(dir uio.Directory) error { return link(ctx, dir, name, inner) }); err != nil {
			return cid.Undef, err
		}
	}
	return nd.Cid(), nil
}

// Remove returns a copy of root without the entry at a path. The error is KindConflict if the
// entry is missing or has another CID than want.
func (e *Editor) Remove(ctx context.Context, root cid.Cid, path string, want cid.Cid) (cid.Cid, error) {
	folder, name := gopath.Split(path)
	return e.change(ctx, root, folder, func(dir uio.Directory) error {
		nd, err := find(ctx, dir, name)
		if err != nil {
			return err
		}
		if nd == nil || !nd.Cid().Equals(want) {
			return changedMeanwhile(path)
		}
		return dir.RemoveChild(ctx, name)
	})
}

// Without is like Remove for whatever is at some paths. It returns root if there is nothing.
func (e *Editor) Without(ctx context.Context, root cid.Cid, paths ...string) (cid.Cid, error) {
	nd, err := e.dag.Get(ctx, root)
	if err == nil {
		nd, err = e.without(ctx, nd, paths)
	}
	if err != nil {
		return cid.Undef, err
	}
	return nd.Cid(), nil
}

// without writes each folder once, however many entries it loses.
func (e *Editor) without(ctx context.Context, nd ipld.Node, paths []string) (ipld.Node, error) {
	if !isDir(nd) || len(paths) == 0 {
		return nd, nil
	}
	below := byFirstName(paths)
	hasChanged := false
	changed, err := e.changeBelow(ctx, nd, nil, func(dir uio.Directory) error {
		for _, name := range slices.Sorted(maps.Keys(below)) {
			entry, err := find(ctx, dir, name)
			next := entry
			switch {
			case entry == nil:
			case slices.Contains(below[name], ""):
				hasChanged, err = true, dir.RemoveChild(ctx, name)
			default:
				if next, err = e.without(ctx, entry, below[name]); err == nil && next.Cid() != entry.Cid() {
					hasChanged, err = true, link(ctx, dir, name, next)
				}
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	if !hasChanged {
		return nd, err
	}
	return changed, err
}

// byFirstName returns the rest of some paths by their first name. "" stands for the entry with that name.
func byFirstName(paths []string) map[string][]string {
	below := map[string][]string{}
	for _, path := range paths {
		name, rest, _ := strings.Cut(path, "/")
		below[name] = append(below[name], rest)
	}
	return below
}

// Only returns a copy of root with nothing but the entries at some paths, and the folders above them.
func (e *Editor) Only(ctx context.Context, root cid.Cid, paths ...string) (cid.Cid, error) {
	others, err := e.beside(ctx, root, paths)
	if err != nil {
		return cid.Undef, err
	}
	return e.Without(ctx, root, others...)
}

// beside returns the topmost entries of a folder that lead to none of some paths.
func (e *Editor) beside(ctx context.Context, folder cid.Cid, paths []string) (others []string, err error) {
	nd, err := e.dag.Get(ctx, folder)
	if err != nil {
		return nil, err
	}
	links, err := EntriesOf(ctx, e.dag, nd)
	if err != nil {
		return nil, err
	}

	below := byFirstName(paths)
	for _, l := range links {
		if rest := below[l.Name]; rest == nil {
			others = append(others, l.Name)
		} else if !slices.Contains(rest, "") {
			inside, err := e.beside(ctx, l.Cid, rest)
			if err != nil {
				return nil, err
			}
			for _, path := range inside {
				others = append(others, l.Name+"/"+path)
			}
		}
	}
	return others, nil
}

// change applies f to the folder at a path, and returns the new root.
func (e *Editor) change(ctx context.Context, root cid.Cid, path string, f func(uio.Directory) error) (cid.Cid, error) {
	nd, err := e.dag.Get(ctx, root)
	if err == nil {
		nd, err = e.changeBelow(ctx, nd, strings.FieldsFunc(path, func(r rune) bool { return r == '/' }), f)
	}
	if err != nil {
		return cid.Undef, err
	}
	return nd.Cid(), nil
}

func (e *Editor) changeBelow(ctx context.Context, nd ipld.Node, names []string, f func(uio.Directory) error) (ipld.Node, error) {
	if !isDir(nd) {
		return nil, pinset.Invalid("this is a file, and only folders can be changed")
	}
	dir, err := uio.NewDirectoryFromNode(e.dag, nd)
	if err != nil {
		return nil, err
	}
	if len(names) == 0 {
		err = f(dir)
	} else if nd, err = find(ctx, dir, names[0]); err == nil && nd == nil {
		err = pinset.Errorf(pinset.KindConflict, "the newest version has no folder %q", names[0]).WithHint("somebody has moved or removed it; open the newest version, and choose the folder there")
	} else if err == nil {
		if nd, err = e.changeBelow(ctx, nd, names[1:], f); err == nil {
			err = link(ctx, dir, names[0], nd)
		}
	}
	if err == nil {
		nd, err = dir.GetNode()
	}
	if err != nil {
		return nil, err
	}
	return nd, e.dag.Add(ctx, nd)
}

// merge adds the entries of the folder source to dir; see Add. base can be nil.
func (e *Editor) merge(ctx context.Context, dir uio.Directory, path string, source, base ipld.Node) error {
	if !isDir(source) {
		return pinset.Invalid("%s is not a folder", source.Cid())
	}
	earlier := map[string]cid.Cid{}
	if base != nil && isDir(base) {
		links, err := EntriesOf(ctx, e.dag, base)
		if err != nil {
			return err
		}
		for _, l := range links {
			earlier[l.Name] = l.Cid
		}
	}

	links, err := EntriesOf(ctx, e.dag, source)
	if err == nil && e.MatchAccents {
		links, err = respell(ctx, dir, links)
	}
	for _, l := range links {
		if err == nil && !earlier[l.Name].Equals(l.Cid) {
			err = e.mergeEntry(ctx, dir, path, l, earlier[l.Name])
		}
	}
	return err
}

// respell returns links with the names that they have in dir. Entries that look alike among themselves keep theirs.
func respell(ctx context.Context, dir uio.Directory, links []*ipld.Link) ([]*ipld.Link, error) {
	added := spelling.Names{}
	for _, l := range links {
		added.Add(l.Name)
	}
	if len(added) == 0 {
		return links, nil
	}

	stored := spelling.Names{}
	err := dir.ForEachLink(ctx, func(l *ipld.Link) error {
		stored.Add(l.Name)
		return nil
	})
	links = slices.Clone(links)
	for i, l := range links {
		if name := stored.Find(l.Name); added.Find(name) == l.Name {
			links[i] = &ipld.Link{Name: name, Size: l.Size, Cid: l.Cid}
		}
	}
	return links, err
}

// mergeEntry adds one entry to dir. base is what the entry was before, or cid.Undef.
func (e *Editor) mergeEntry(ctx context.Context, dir uio.Directory, path string, l *ipld.Link, base cid.Cid) error {
	added, err := e.dag.Get(ctx, l.Cid)
	if err != nil {
		return err
	}

	for n := 1; ; n++ {
		name := Numbered(l.Name, n)
		existing, err := find(ctx, dir, name)
		switch {
		case err != nil:
			return err
		case existing == nil:
			if name != l.Name {
				e.Renamed = append(e.Renamed, gopath.Join(path, name))
			}
			return link(ctx, dir, name, added)
		case ContentOf(existing) == ContentOf(added):
			return nil
		case n == 1 && !isDir(existing) && !isDir(added) && e.Replaces != nil && e.Replaces(gopath.Join(path, name), existing.Cid()):
			e.Replaced = append(e.Replaced, gopath.Join(path, name))
			return link(ctx, dir, name, added)
		case isDir(existing) && isDir(added):
			var earlier ipld.Node
			if base.Defined() {
				if earlier, err = e.dag.Get(ctx, base); err != nil {
					return err
				}
			}
			both, err := e.changeBelow(ctx, existing, nil, func(d uio.Directory) error { return e.merge(ctx, d, gopath.Join(path, name), added, earlier) })
			if err != nil {
				return err
			}
			return link(ctx, dir, name, both)
		}
	}
}

// Numbered returns the name for the nth file that wants a name, such as "a (2).jpg" for the second "a.jpg".
func Numbered(name string, n int) string {
	if n == 1 {
		return name
	}
	extension := gopath.Ext(name)
	return fmt.Sprintf("%s (%d)%s", strings.TrimSuffix(name, extension), n, extension)
}

// find returns nil if a folder has no entry with the name.
func find(ctx context.Context, dir uio.Directory, name string) (ipld.Node, error) {
	nd, err := dir.Find(ctx, name)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	return nd, err
}

// link adds or replaces an entry. A sharded folder would store the entry's block again, so it
// gets only the CID and the size.
func link(ctx context.Context, dir uio.Directory, name string, nd ipld.Node) error {
	size, err := nd.Size()
	if err != nil {
		return err
	}
	return dir.AddChild(ctx, name, importedNode{root: nd.Cid(), size: size})
}

// overlay keeps added blocks in memory, and reads all others from a DAG service.
type overlay struct {
	ipld.DAGService
	added sync.Map // from cid.Cid to ipld.Node
}

func (o *overlay) Add(_ context.Context, nd ipld.Node) error {
	if !IsImported(nd) {
		o.added.Store(nd.Cid(), nd)
	}
	return nil
}

func (o *overlay) Get(ctx context.Context, k cid.Cid) (ipld.Node, error) {
	if nd, ok := o.added.Load(k); ok {
		return nd.(ipld.Node), nil
	}
	return o.DAGService.Get(ctx, k)
}
