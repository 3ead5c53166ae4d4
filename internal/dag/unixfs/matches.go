package unixfs

import (
	"cmp"
	"context"
	"crypto/sha256"
	"io"

	chunk "github.com/ipfs/boxo/chunker"
	"github.com/ipfs/boxo/files"
	"github.com/ipfs/boxo/ipld/unixfs"
	"github.com/ipfs/boxo/ipld/unixfs/importer/helpers"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/pinset"
)

// layout is a way to cut a file into blocks.
type layout struct {
	chunk      int64 // bytes in a leaf
	links      int   // links in an inner block
	rawLeaves  bool
	rawContent bool // see pinset.Layout
}

// usualLayouts returns what `ipfs add` uses for a version of CIDs, without and with its profile
// unixfs-v1-2025.
func usualLayouts(version uint64) []layout {
	if version == 0 {
		return []layout{{256 << 10, 174, false, false}}
	}
	return []layout{{256 << 10, 174, true, false}, {256 << 10, 174, false, false}, {1 << 20, 1024, true, false}, {1 << 20, 1024, false, false}}
}

// Matches reports whether data is known to be the content of a file. It needs none of the file's
// blocks. It also returns false for the right data if the file was added with unusual options.
func Matches(ctx context.Context, data io.ReaderAt, file pinset.Link) bool {
	layouts := usualLayouts(file.CID.Version())
	if file.Size > maxContentInRoot && file.Size <= 256<<10 {
		layouts = append(layouts, layout{chunk: 256 << 10, links: 174, rawContent: true})
	}

	for _, l := range layouts {
		prefix := file.CID.Prefix()
		prefix.Codec = cid.DagProtobuf
		params := helpers.DagBuilderParams{
			Dagserv: NewSink(func(ipld.Node) error { return ctx.Err() }), CidBuilder: prefix,
			Maxlinks: l.links, RawLeaves: l.rawLeaves, FileMode: file.Mode, FileModTime: file.ModTime,
		}
		chunks := chunk.NewSizeSplitter(io.NewSectionReader(data, 0, int64(file.Size)), l.chunk)
		if root, err := buildFile(params, chunks, pinset.Layout{RawContent: l.rawContent}); err == nil && root.Cid().Equals(file.CID) {
			return true
		}
	}
	return false
}

// ContentOf returns a hash of a file's content, without its time and mode. Equal content that was
// cut into other blocks has another hash. For a directory, the hash is that of its block.
func ContentOf(nd ipld.Node) string {
	fsn, err := unixfs.ExtractFSNode(nd)
	if err != nil || fsn.IsDir() {
		return string(nd.Cid().Hash())
	}

	links := nd.Links()
	if len(links) == 1 && len(fsn.Data()) == 0 {
		return string(links[0].Cid.Hash())
	}

	h := sha256.New()
	h.Write(fsn.Data())
	for _, l := range links {
		h.Write(l.Cid.Hash())
	}

	hash, _ := multihash.Encode(h.Sum(nil), multihash.SHA2_256) // never fails
	if fsn.Type() == unixfs.TSymlink {
		return "link " + string(hash)
	}
	return string(hash)
}

// SumOf reads a file. Unlike ContentOf, the result does not depend on how it is cut into blocks. It is zero for a folder.
func SumOf(ctx context.Context, dag ipld.DAGService, k cid.Cid) (pinset.Content, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	node, err := Open(ctx, dag, k.String())
	file := files.ToFile(node)
	if file == nil {
		return pinset.Content{}, err
	}

	hash := sha256.New()
	size, err := io.Copy(hash, file)
	return pinset.Content{Size: uint64(size), Sum: [sha256.Size]byte(hash.Sum(nil))}, cmp.Or(err, file.Close())
}
