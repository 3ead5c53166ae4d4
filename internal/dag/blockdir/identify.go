package blockdir

import (
	ft "github.com/ipfs/boxo/ipld/unixfs"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/dag/batch"
	"github.com/pinfold/pinfold/internal/dag/dagblock"
	"github.com/pinfold/pinfold/internal/dag/parts"
	"github.com/pinfold/pinfold/internal/dag/remnant"
)

// WrapperLinks reports whether pinfold has made a block to keep some blocks of another DAG, as a part,
// a remnant or a batch. It also returns the links of the first two.
func WrapperLinks(data []byte) (links []*ipld.Link, isWrapper bool) {
	if links, isPart := parts.LinksOf(data); isPart {
		return links, true
	}
	if batch.IsList(data) {
		return nil, true
	}
	return remnant.LinksOf(data)
}

// Identify guesses the CID of a block, whose file tells only its hash. It also returns the links
// in the block.
func Identify(hash multihash.Multihash, data []byte) (cid.Cid, []*ipld.Link) {
	if links, isWrapper := WrapperLinks(data); isWrapper {
		return cid.NewCidV1(cid.DagProtobuf, hash), links
	}
	if nd, err := dagblock.Decode(cid.NewCidV1(cid.DagProtobuf, hash), data); err == nil && isUnixFS(nd) {
		return protobufCID(hash, nd.Links()), nd.Links()
	}
	asCBOR := cid.NewCidV1(cid.DagCBOR, hash)
	if nd, err := dagblock.Decode(asCBOR, data); err == nil && len(nd.Links()) > 0 {
		return asCBOR, nd.Links()
	}
	return cid.NewCidV1(cid.Raw, hash), nil
}

func isUnixFS(nd ipld.Node) bool {
	_, err := ft.ExtractFSNode(nd)
	return err == nil
}

// protobufCID chooses version 0, as `ipfs add` does, unless the hash or the links tell otherwise.
func protobufCID(hash multihash.Multihash, links []*ipld.Link) cid.Cid {
	v0, err := cid.Cast(hash)
	if err != nil || v0.Version() != 0 || len(links) > 0 && links[0].Cid.Version() == 1 {
		return cid.NewCidV1(cid.DagProtobuf, hash)
	}
	return v0
}
