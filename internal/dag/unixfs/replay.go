package unixfs

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"io/fs"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/boxo/ipld/merkledag"
	"github.com/ipfs/boxo/ipld/unixfs"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/dag/dagblock"
	"github.com/pinfold/pinfold/pinset"
)

// The blocks of a file that have links say all about its leaves but their data. So with these
// blocks, an Importer can pass on the blocks of a file again, in the same order, without reading it.

// Recorded returns a file for an Importer. After its import, done receives those of its blocks that
// have links.
func Recorded(f files.File, done func(inner [][]byte)) files.Node { return recordedFile{f, done} }

type recordedFile struct {
	files.File
	done func(inner [][]byte)
}

func (im *Importer) record(path string, f recordedFile) (ipld.Node, error) {
	var inner [][]byte
	dag := NewSink(func(nd ipld.Node) error {
		if len(nd.Links()) > 0 {
			inner = append(inner, nd.RawData())
		}
		return im.dag.Add(context.Background(), nd) // as the builder of files does
	})
	nd, err := im.addFile(dag, path, f.File)
	if err == nil {
		f.done(inner)
	}
	return nd, err
}

// DiskFile is an open file.
type DiskFile interface {
	fs.File
	io.ReaderAt
}

// Recording describes a file that was imported with the same options, none of which inlines blocks.
type Recording struct {
	Root  cid.Cid
	Size  uint64   // size of the DAG, as in pinset.Added
	Inner [][]byte // see Recorded
	Open  func() (DiskFile, error)

	// Failed is called if the file or this description turns out to be wrong.
	Failed func()
}

// Replayed stands for a file that is read only where somebody needs its data. The Importer's DAG
// service receives each leaf as a Leaf. It must ignore the nodes for which IsImported returns true.
func Replayed(r Recording) files.Node { return replayedFile{files.NewBytesFile(nil), r} }

type replayedFile struct {
	files.Node
	recording Recording
}

// Leaf is a block without links whose data was not read. It has none of the methods of a node.
type Leaf struct {
	ipld.Node
	CID   cid.Cid
	Bytes uint64 // size of the block

	// Load reads the block, and checks it. The error is KindNotFound if the file no longer has it.
	Load func() ([]byte, error)
}

// replay is the replay of one file.
type replay struct {
	Recording
	im    Importer
	inner map[cid.Cid][]byte
}

func (im *Importer) replay(ctx context.Context, f replayedFile) (ipld.Node, error) {
	r := &replay{Recording: f.recording, im: *im, inner: map[cid.Cid][]byte{}}
	r.im.opts.Progress = false
	root := importedNode{root: r.Root, size: r.Size}
	if len(r.Inner) == 0 {
		return root, im.dag.Add(ctx, r.leaf(r.Root, r.Size, r.importAgain))
	}

	for _, block := range r.Inner {
		k, err := r.Root.Prefix().Sum(block)
		if err != nil {
			return nil, r.fail(err)
		}
		r.inner[k] = block
	}

	err := r.add(ctx, r.Root, 0)
	r.inner = nil // the leaves keep r in memory
	return root, err
}

// add passes on a block with links, after all below it. Its content begins at offset in the file.
func (r *replay) add(ctx context.Context, k cid.Cid, offset uint64) error {
	links, data, err := dagblock.Fields(k, r.inner[k])
	if err != nil {
		return r.fail(err)
	}

	file, err := unixfs.FSNodeFromBytes(data)
	if err != nil || file.NumChildren() != len(links) {
		return r.fail(fmt.Errorf("block %s was not recorded", k))
	}

	for i, l := range links {
		child := l.Cid
		at := offset
		length := file.BlockSize(i)
		if r.inner[child] != nil {
			err = r.add(ctx, child, at)
		} else {
			err = r.im.dag.Add(ctx, r.leaf(child, l.Size, func(f DiskFile) ([]byte, error) { return r.readLeaf(f, child, at, length) }))
		}
		if err != nil {
			return err
		}
		offset += length
	}

	block, err := blocks.NewBlockWithCid(r.inner[k], k)
	if err != nil {
		return r.fail(err)
	}
	return r.im.dag.Add(ctx, dagblock.Opaque{Block: block})
}

func (r *replay) leaf(k cid.Cid, size uint64, read func(DiskFile) ([]byte, error)) Leaf {
	return Leaf{CID: k, Bytes: size, Load: func() ([]byte, error) {
		f, err := r.Open()
		if err != nil {
			return nil, r.fail(err)
		}
		defer f.Close()

		block, err := read(f)
		if err != nil {
			return nil, r.fail(err)
		}
		if sum, err := k.Prefix().Sum(block); err != nil || sum != k || uint64(len(block)) != size {
			return nil, r.fail(fmt.Errorf("it no longer contains block %s", k))
		}
		return block, nil
	}}
}

func (r *replay) fail(err error) error {
	r.Failed()
	return pinset.NotFound("a file has changed since it was read: %v", err)
}

// readLeaf returns the leaf for a piece of a file with several blocks.
func (r *replay) readLeaf(f DiskFile, k cid.Cid, offset, length uint64) ([]byte, error) {
	data := make([]byte, min(length, pinset.MaxSentBlock))
	if _, err := io.ReadFull(io.NewSectionReader(f, int64(offset), int64(len(data))), data); err != nil || k.Type() == cid.Raw {
		return data, err
	}
	file := unixfs.NewFSNode(unixfs.TFile)
	if r.im.opts.Layout.Trickle {
		file = unixfs.NewFSNode(unixfs.TRaw)
	}
	file.SetData(data)
	encoded, err := file.GetBytes()
	return merkledag.NodeWithData(encoded).RawData(), err
}

// importAgain returns the only block of a file, which can contain its time and permissions.
func (r *replay) importAgain(f DiskFile) ([]byte, error) {
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}

	data, err := io.ReadAll(io.LimitReader(f, int64(r.Size)))
	if err != nil {
		return nil, err
	}

	nd, err := r.im.addFile(NewSink(func(ipld.Node) error { return nil }), "", files.NewReaderStatFile(bytes.NewReader(data), info))
	if err != nil {
		return nil, err
	}
	return nd.RawData(), nil
}
