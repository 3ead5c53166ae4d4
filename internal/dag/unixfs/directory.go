package unixfs

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	gopath "path"
	"slices"

	"github.com/ipfs/boxo/files"
	uio "github.com/ipfs/boxo/ipld/unixfs/io"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/pinset"
)

// openDir is a directory that can still get entries. It keeps their links, but none of their data.
type openDir struct {
	im      *Importer
	path    string
	dir     uio.Directory
	names   map[string]bool     // of all entries so far
	subdirs map[string]*openDir // those that stay open because of AddOptions.AnyOrder
}

// addDir adds the root directory and everything in it.
func (im *Importer) addDir(ctx context.Context, path string, f files.Directory) (ipld.Node, error) {
	d, err := im.openDir(path, f)
	if err != nil {
		return nil, err
	}
	if err := d.read(ctx, f); err != nil {
		return nil, err
	}
	return d.close(ctx)
}

func (im *Importer) openDir(path string, f files.Directory) (*openDir, error) {
	l := im.opts.Layout
	dir, err := uio.NewDirectory(im.dag, uio.WithCidBuilder(im.builder), uio.WithSizeEstimationMode(sizeEstimation(l.ShardBy)),
		uio.WithMaxLinks(l.DirectoryLinks), uio.WithMaxHAMTFanout(cmp.Or(l.Fanout, uio.DefaultShardWidth)), uio.WithStat(im.stat(f)))
	if err != nil {
		return nil, err
	}

	dir.SetHAMTShardingSize(l.ShardAbove)
	return &openDir{im: im, path: path, dir: dir, names: map[string]bool{}, subdirs: map[string]*openDir{}}, nil
}

// sizeEstimation converts pinset.Layout.ShardBy.
func sizeEstimation(name string) uio.SizeEstimationMode {
	switch name {
	case "block":
		return uio.SizeEstimationBlock
	case "disabled":
		return uio.SizeEstimationDisabled
	}
	return uio.SizeEstimationLinks
}

// read adds the entries of f. It is called again each time that an upload returns to the directory.
func (d *openDir) read(ctx context.Context, f files.Directory) error {
	entries := f.Entries()
	for entries.Next() {
		if err := d.add(ctx, entries.Name(), entries.Node()); err != nil {
			return err
		}
	}
	if err := entries.Err(); err != nil {
		return fmt.Errorf("read directory %q: %w", d.path, err)
	}
	return ctx.Err()
}

func (d *openDir) add(ctx context.Context, name string, f files.Node) error {
	path := gopath.Join(d.path, name)
	dir, isDir := f.(files.Directory)
	returns := isDir && d.subdirs[name] != nil
	if name != "" && d.names[name] && !returns {
		return pinset.Invalid("two files have the name %q", path)
	}
	d.names[name] = true

	if isDir {
		return d.enter(ctx, name, dir)
	}
	nd, err := d.im.addNode(ctx, path, f)
	if err != nil {
		return err
	}
	return d.link(ctx, name, nd)
}

// enter reads a subdirectory, and closes it unless it can come again.
func (d *openDir) enter(ctx context.Context, name string, f files.Directory) (err error) {
	defer f.Close()
	sub := d.subdirs[name]
	if sub == nil {
		if sub, err = d.im.openDir(gopath.Join(d.path, name), f); err != nil {
			return err
		}
	}
	if err := sub.read(ctx, f); err != nil {
		return err
	}

	if d.im.opts.AnyOrder && name != "" {
		d.subdirs[name] = sub
		return nil
	}
	return d.closeSubdir(ctx, name, sub)
}

func (d *openDir) closeSubdir(ctx context.Context, name string, sub *openDir) error {
	if len(sub.names) == 0 && d.im.opts.Layout.NoEmptyDirs {
		return nil
	}
	nd, err := sub.close(ctx)
	if err != nil {
		return err
	}
	return d.link(ctx, name, nd)
}

// link makes a finished DAG an entry, and reports it.
func (d *openDir) link(ctx context.Context, name string, nd ipld.Node) error {
	if name == "" { // use the CID as the name, as Kubo does
		name = nd.Cid().String()
	}
	path := gopath.Join(d.path, name)
	if err := d.dir.AddChild(ctx, name, nd); err != nil {
		return fmt.Errorf("add %q to its directory: %w", path, err)
	}

	e, err := d.im.added(path, nd)
	if err != nil {
		return err
	}
	return d.im.report(e)
}

// close stores the directory, after the open ones below it.
func (d *openDir) close(ctx context.Context) (ipld.Node, error) {
	for _, name := range slices.Sorted(maps.Keys(d.subdirs)) {
		if err := d.closeSubdir(ctx, name, d.subdirs[name]); err != nil {
			return nil, err
		}
	}

	nd, err := d.dir.GetNode()
	if err != nil {
		return nil, fmt.Errorf("build directory %q: %w", d.path, err)
	}
	return nd, d.im.dag.Add(ctx, nd)
}
