package unixfs

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/bits"
	"os"
	gopath "path"
	"slices"
	"strings"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/boxo/ipld/merkledag"
	"github.com/ipfs/boxo/ipld/unixfs"
	"github.com/ipfs/boxo/ipld/unixfs/hamt"
	uio "github.com/ipfs/boxo/ipld/unixfs/io"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/spaolacci/murmur3"

	"github.com/pinfold/pinfold/pinset"
)

// openDir is a directory that can still get entries. It keeps their links, but none of their data.
type openDir struct {
	im      *Importer
	path    string
	dir     uio.Directory // nil once the directory needs shards; see addShards
	mode    os.FileMode
	mtime   time.Time
	entries map[string]dirEntry // all so far; zero until an entry is finished
	subdirs map[string]*openDir // those that stay open because of AddOptions.AnyOrder
}

type dirEntry struct {
	cid  cid.Cid
	size uint64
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
	mode, mtime := im.stat(f)
	dir, err := uio.NewDirectory(im.dag, uio.WithCidBuilder(im.builder), uio.WithSizeEstimationMode(sizeEstimation(l.ShardBy)),
		uio.WithMaxLinks(l.DirectoryLinks), uio.WithMaxHAMTFanout(cmp.Or(l.Fanout, uio.DefaultShardWidth)), uio.WithStat(mode, mtime))
	if err != nil {
		return nil, err
	}

	dir.SetHAMTShardingSize(l.ShardAbove)
	return &openDir{im: im, path: path, dir: dir, mode: mode, mtime: mtime, entries: map[string]dirEntry{}, subdirs: map[string]*openDir{}}, nil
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
	if _, isTaken := d.entries[name]; isTaken && name != "" && !returns {
		return pinset.Invalid("two files have the name %q", path)
	}
	name = strings.Clone(name) // it can be a part of a long header
	d.entries[name] = dirEntry{}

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
	if len(sub.entries) == 0 && d.im.opts.Layout.NoEmptyDirs {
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
	e, err := d.im.added(path, nd)
	if err != nil {
		return err
	}
	d.entries[name] = dirEntry{e.CID, e.Size}

	if dynamic, ok := d.dir.(*uio.DynamicDirectory); ok {
		if err := dynamic.AddChild(ctx, name, nd); err != nil {
			return fmt.Errorf("add %q to its directory: %w", path, err)
		}
		if _, isSharded := dynamic.Directory.(*uio.HAMTDirectory); isSharded {
			d.dir = nil
		}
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

	build := func() (ipld.Node, error) { return d.addShards(ctx) }
	if d.dir != nil {
		build = d.dir.GetNode
	}
	nd, err := build()
	if err != nil {
		return nil, fmt.Errorf("build directory %q: %w", d.path, err)
	}
	return nd, d.im.dag.Add(ctx, nd)
}

// addShards stores the shards below the root of a large directory, and returns that root. boxo v0.43.0 needs
// 600 bytes for each entry, so it gets only those of one position in the root at a time.
func (d *openDir) addShards(ctx context.Context) (ipld.Node, error) {
	fanout := cmp.Or(d.im.opts.Layout.Fanout, uio.DefaultShardWidth)
	positions := make([][]string, fanout)
	for name, e := range d.entries {
		if e.cid.Defined() {
			i := murmur3.Sum64([]byte(name)) >> (64 - bits.TrailingZeros(uint(fanout)))
			positions[i] = append(positions[i], name)
		}
	}

	root := new(merkledag.ProtoNode)
	used := make([]byte, fanout/8) // a big-endian bit field
	for i, names := range positions {
		if len(names) == 0 {
			continue
		}
		link, err := d.addPosition(ctx, fanout, names)
		if err == nil {
			err = root.AddRawLink(link.Name, link)
		}
		if err != nil {
			return nil, err
		}
		used[len(used)-1-i/8] |= 1 << (i % 8)
	}

	data, err := unixfs.HAMTShardDataWithStat(bytes.TrimLeft(used, "\x00"), uint64(fanout), hamt.HashMurmur3, d.mode, d.mtime)
	root.SetData(data)
	return root, cmp.Or(err, root.SetCidBuilder(d.im.builder))
}

// addPosition returns the root's link for the entries that share a position in it.
func (d *openDir) addPosition(ctx context.Context, fanout int, names []string) (*ipld.Link, error) {
	var made []ipld.Node
	shard, err := hamt.NewShard(NewSink(func(nd ipld.Node) error { made = append(made, nd); return nil }), fanout)
	if err != nil {
		return nil, err
	}
	shard.SetCidBuilder(d.im.builder)
	for _, name := range names {
		if err := shard.SetLink(ctx, name, &ipld.Link{Cid: d.entries[name].cid, Size: d.entries[name].size}); err != nil {
			return nil, err
		}
	}

	partial, err := shard.Node()
	if err != nil {
		return nil, err
	}
	for _, nd := range made[:len(made)-1] { // the last one is the partial root
		if err := d.im.dag.Add(ctx, nd); err != nil {
			return nil, err
		}
	}
	return partial.Links()[0], nil
}
