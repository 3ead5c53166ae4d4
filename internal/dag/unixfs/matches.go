package unixfs

import (
	"context"
	"io"

	chunk "github.com/ipfs/boxo/chunker"
	"github.com/ipfs/boxo/ipld/unixfs/importer/balanced"
	"github.com/ipfs/boxo/ipld/unixfs/importer/helpers"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/pinset"
)

// layout is a way to cut a file into blocks.
type layout struct {
	chunk     int64 // bytes in a leaf
	links     int   // links in an inner block
	rawLeaves bool
}

// usualLayouts returns what `ipfs add` uses for a version of CIDs, without and with its profile
// unixfs-v1-2025.
func usualLayouts(version uint64) []layout {
	if version == 0 {
		return []layout{{256 << 10, 174, false}}
	}
	return []layout{{256 << 10, 174, true}, {256 << 10, 174, false}, {1 << 20, 1024, true}, {1 << 20, 1024, false}}
}

// Matches reports whether data is known to be the content of a file. It needs none of the file's
// blocks. It also returns false for the right data if the file was added with unusual options.
func Matches(ctx context.Context, data io.ReaderAt, file pinset.Link) bool {
	for _, l := range usualLayouts(file.CID.Version()) {
		prefix := file.CID.Prefix()
		prefix.Codec = cid.DagProtobuf
		params := helpers.DagBuilderParams{
			Dagserv: NewSink(func(ipld.Node) error { return ctx.Err() }), CidBuilder: prefix,
			Maxlinks: l.links, RawLeaves: l.rawLeaves, FileMode: file.Mode, FileModTime: file.ModTime,
		}
		builder, err := params.New(chunk.NewSizeSplitter(io.NewSectionReader(data, 0, int64(file.Size)), l.chunk))
		if err != nil {
			return false
		}
		if root, err := balanced.Layout(builder); err == nil && root.Cid().Equals(file.CID) {
			return true
		}
	}
	return false
}
