// Package unixfs converts files to UnixFS DAGs and reads them again.
package unixfs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"time"

	chunk "github.com/ipfs/boxo/chunker"
	"github.com/ipfs/boxo/files"
	"github.com/ipfs/boxo/ipld/merkledag"
	"github.com/ipfs/boxo/ipld/unixfs"
	"github.com/ipfs/boxo/ipld/unixfs/importer/balanced"
	"github.com/ipfs/boxo/ipld/unixfs/importer/helpers"
	"github.com/ipfs/boxo/ipld/unixfs/importer/trickle"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	"github.com/ipfs/go-cidutil"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/dag/batch"
	"github.com/pinfold/pinfold/pinset"
)

// Importer creates the same blocks as the command `ipfs add` of Kubo 0.42, unless pinset.Layout.RawContent is set.
type Importer struct {
	opts      pinset.AddOptions
	report    func(pinset.Added) error
	builder   cid.Builder
	rawLeaves bool

	// The fields below belong to the root that is being imported.
	dag  ipld.DAGService
	root files.Node
}

// NewImporter returns an Importer that reports each file and directory below a root, and
// with opts.Progress also the progress in each file. If report returns an error, the import
// ends.
func NewImporter(opts pinset.AddOptions, report func(pinset.Added) error) (*Importer, error) {
	prefix, err := merkledag.PrefixForCidVersion(opts.CIDVersion)
	if err != nil {
		return nil, pinset.Invalid("CID version %d: use 0 or 1", opts.CIDVersion)
	}
	if hash := opts.Layout.Hash; hash != 0 {
		prefix.MhType = hash
		prefix.MhLength = -1
	}

	im := &Importer{opts: opts, report: report, builder: prefix, rawLeaves: opts.CIDVersion > 0}
	if limit := opts.Layout.Inline; limit > 0 {
		im.builder = cidutil.InlineBuilder{Builder: prefix, Limit: limit}
	}
	if opts.RawLeaves != nil {
		im.rawLeaves = *opts.RawLeaves
	}
	if _, err := chunk.FromString(strings.NewReader(""), opts.Chunker); err != nil {
		return nil, pinset.Invalid("chunker %q: %w: use size-<bytes>, rabin, rabin-<avg>, rabin-<min>-<avg>-<max> or buzhash", opts.Chunker, err)
	}
	return im, nil
}

// EachRoot calls a function with the name and content of each entry of a directory. With
// the option Wrap, it calls the function only once, with the directory itself.
func (im *Importer) EachRoot(dir files.Directory, add func(name string, f files.Node) error) error {
	if im.opts.Wrap {
		return add("", dir)
	}
	entries := dir.Entries()
	empty := true
	for entries.Next() {
		empty = false
		if err := add(entries.Name(), entries.Node()); err != nil {
			return err
		}
	}

	if err := entries.Err(); err != nil {
		return err
	}
	if empty {
		return pinset.Invalid("nothing to add")
	}
	return nil
}

// Import adds a file, symlink or directory to the given DAG service, and returns its CID
// and size.
func (im *Importer) Import(ctx context.Context, dag ipld.DAGService, name string, f files.Node) (root pinset.Added, err error) {
	im.dag = dag
	im.root = f
	nd, err := im.addNode(ctx, name, f)
	if err != nil {
		return root, err
	}
	if _, isDir := f.(files.Directory); !isDir && name == "" {
		name = nd.Cid().String() // use the CID as the path of an unnamed file, as Kubo does
	}
	return im.added(name, nd)
}

// Source is like Import, but passes the new blocks on, and stores its result in root.
func (im *Importer) Source(ctx context.Context, name string, f files.Node, root *pinset.Added) batch.Source {
	return func(put func(blocks.Block) error) (err error) {
		previous := cid.Undef
		sink := NewSink(func(nd ipld.Node) error {
			if IsImported(nd) || nd.Cid() == previous { // a run of zeros has one block
				return ctx.Err()
			}
			previous = nd.Cid()
			b, err := blocks.NewBlockWithCid(nd.RawData(), nd.Cid()) // the node can change afterwards
			if err != nil {
				return err
			}
			return put(b)
		})

		*root, err = im.Import(ctx, sink, name, f)
		return err
	}
}

func (im *Importer) added(path string, nd ipld.Node) (pinset.Added, error) {
	size, err := nd.Size()
	return im.withMetadata(pinset.Added{Path: path, CID: nd.Cid(), Size: size}), err
}

// withMetadata adds the mode and the modification time of the root, which Kubo reports for every file below it.
func (im *Importer) withMetadata(e pinset.Added) pinset.Added {
	if mode := im.root.Mode(); mode != 0 {
		e.Mode = "0" + strconv.FormatUint(uint64(mode), 8)
	}
	if mtime := im.root.ModTime(); !mtime.IsZero() {
		e.Mtime = mtime.Unix()
		e.MtimeNsecs = mtime.Nanosecond()
	}
	return e
}

func (im *Importer) addNode(ctx context.Context, path string, f files.Node) (ipld.Node, error) {
	defer f.Close()
	if err := ctx.Err(); err != nil {
		return nil, err
	}

	switch f := f.(type) {
	case importedFile:
		return f.node, nil
	case newRootFile:
		return f.root, im.dag.Add(ctx, f.root)
	case builtFile:
		return im.addBuilt(ctx, path, f)
	case recordedFile:
		return im.record(path, f)
	case replayedFile:
		return im.replay(ctx, f)
	case files.Directory:
		return im.addDir(ctx, path, f)
	case *files.Symlink:
		return im.addSymlink(ctx, f)
	case files.File:
		return im.addFile(im.dag, path, f)
	}
	return nil, pinset.Invalid("%q is not a file, directory or symlink", path)
}

// stat returns the file mode and modification time to store. Zero values are not stored.
func (im *Importer) stat(f files.Node) (os.FileMode, time.Time) {
	l := im.opts.Layout
	mode := l.Mode
	mtime := l.Mtime
	if mode == 0 && l.KeepMode {
		mode = f.Mode()
	}
	if mtime.IsZero() && l.KeepMtime {
		mtime = f.ModTime()
	}
	return mode, mtime
}

func (im *Importer) addSymlink(ctx context.Context, f *files.Symlink) (ipld.Node, error) {
	data, err := unixfs.SymlinkData(f.Target)
	if err != nil {
		return nil, err
	}
	if _, mtime := im.stat(f); !mtime.IsZero() {
		fsn, err := unixfs.FSNodeFromBytes(data)
		if err != nil {
			return nil, err
		}
		fsn.SetModTime(mtime)
		if data, err = fsn.GetBytes(); err != nil {
			return nil, err
		}
	}

	nd := merkledag.NodeWithData(data)
	if err := nd.SetCidBuilder(im.builder); err != nil {
		return nil, err
	}
	return nd, im.dag.Add(ctx, nd)
}

func (im *Importer) addFile(dag ipld.DAGService, path string, f files.File) (ipld.Node, error) {
	r := &fileReader{r: f}
	if im.opts.Progress {
		r.report = func(n uint64) error { return im.report(im.withMetadata(pinset.Added{Path: path, Bytes: n})) }
	}

	chunks, err := chunk.FromString(r, im.opts.Chunker)
	if err != nil {
		return nil, pinset.Invalid("chunker %q: %w", im.opts.Chunker, err)
	}

	params := helpers.DagBuilderParams{
		Dagserv: dag, Maxlinks: cmp.Or(im.opts.Layout.FileLinks, helpers.DefaultLinksPerBlock), RawLeaves: im.rawLeaves, CidBuilder: im.builder,
	}
	params.FileMode, params.FileModTime = im.stat(f)
	nd, err := buildFile(params, chunks, im.opts.Layout)
	if err = cmp.Or(r.err, err); err != nil {
		return nil, fmt.Errorf("read %q: %w", path, err)
	}
	return nd, nil
}

// maxContentInRoot is the size in bytes above which pinset.Layout.RawContent applies. A smaller file is not worth a second block.
const maxContentInRoot = 16 << 10

// buildFile adds the blocks of a file to params.Dagserv, and returns the root.
func buildFile(params helpers.DagBuilderParams, chunks chunk.Splitter, l pinset.Layout) (ipld.Node, error) {
	ahead := &lookahead{Splitter: chunks}
	defer ahead.reading.Wait()
	builder, err := params.New(ahead)
	if err != nil {
		return nil, err
	}

	if l.RawContent && builder.HasFileAttributes() {
		// A raw block has no room for a date, so with raw leaves, a file of any size needs a root above it.
		if content, isAll := ahead.onlyChunk(); isAll && (len(content) > maxContentInRoot || params.RawLeaves) {
			return addAboveRawLeaf(builder, content)
		}
	}
	if l.Trickle {
		return trickle.Layout(builder)
	}
	return balanced.Layout(builder)
}

// addAboveRawLeaf adds a file as one raw leaf, and a root with its date and its permissions.
func addAboveRawLeaf(builder *helpers.DagBuilderHelper, content []byte) (ipld.Node, error) {
	leaf, err := merkledag.NewRawNodeWPrefix(content, builder.GetCidBuilder())
	if err != nil {
		return nil, err
	}
	file := builder.NewFSNodeOverDag(unixfs.TFile)
	if err := file.AddChild(leaf, uint64(len(content)), builder); err != nil {
		return nil, err
	}

	root, err := file.Commit()
	if err == nil {
		err = builder.SetFileAttributes(root)
	}
	if err != nil {
		return nil, err
	}
	return root, builder.Add(root)
}

// progressStep is the number of bytes between two progress reports, as in Kubo.
const progressStep = 256 << 10

// fileReader keeps the first error of a file, and reports how many bytes were read. The chunkers of boxo v0.43.0
// take io.ErrUnexpectedEOF for the end of the file, and ignore an error that comes together with a full buffer.
type fileReader struct {
	r        io.Reader
	report   func(uint64) error // can be nil
	read     uint64
	reported uint64
	err      error // of reading or of reporting, but never io.EOF
}

// errReadFailed is all that a chunker learns of fileReader.err.
var errReadFailed = errors.New("the read has failed")

func (p *fileReader) Read(b []byte) (int, error) {
	if p.err != nil {
		return 0, errReadFailed
	}
	n, err := p.r.Read(b)
	p.read += uint64(n)
	if err != nil && err != io.EOF {
		p.err = err
	} else if p.report != nil && (p.read-p.reported >= progressStep || err == io.EOF) {
		p.reported = p.read
		p.err = p.report(p.read)
	}
	if p.err != nil {
		return n, errReadFailed
	}
	return n, err
}
