package parts

import (
	"bytes"
	"context"

	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/dag/dagblock"
	"github.com/pinfold/pinfold/internal/text/cbor"
	"github.com/pinfold/pinfold/pinset"
)

// The manifest is the part that lists all others. With it, any member can write the pins of the
// parts again, for example when a removed pin is restored.

const (
	manifestLabel = " manifest"
	pageListings  = 4096 // maximum number of parts in one block of the manifest
)

func newManifest(listed []Listing) (Part, error) {
	var pages []Entry
	for _, page := range paginate(listed) {
		data, err := cbor.Marshal(page)
		if err != nil {
			return Part{}, err
		}
		pages = append(pages, rawEntry(data))
	}
	p, err := newPart(pages, manifestLabel)
	p.Index = true
	return p, err
}

// paginate ends a page after one part in 256, chosen by its hash. So a new part changes only its own page.
func paginate(listed []Listing) (pages [][]Listing) {
	start := 0
	for i, l := range listed {
		isBoundary := hashOf(l.CID, 0)>>56 == 0
		if isBoundary || i+1-start == pageListings || i+1 == len(listed) {
			pages = append(pages, listed[start:i+1])
			start = i + 1
		}
	}
	return pages
}

// IsManifest reports whether a block is that of a manifest.
func IsManifest(block []byte) bool {
	if !bytes.Contains(block, []byte(marker+manifestLabel)) { // much faster than decoding
		return false
	}
	nd, err := dagblock.Protobuf(block)
	return err == nil && string(nd.Data()) == marker+manifestLabel
}

// ReadManifest returns all parts of a split pin, the manifest last. The error is KindInvalid if
// the pin has no manifest, or if the manifest does not fit it.
func ReadManifest(ctx context.Context, dag ipld.NodeGetter, parent pinset.Pin) ([]Listing, error) {
	return ReadManifestWith(ctx, dag, parent, func(k cid.Cid) ([]Listing, error) { return ReadPage(ctx, dag, k) })
}

// ReadPage returns the parts in one block of a manifest.
func ReadPage(ctx context.Context, dag ipld.NodeGetter, k cid.Cid) (page []Listing, err error) {
	block, err := dag.Get(ctx, k)
	if err != nil {
		return nil, err
	}
	if cbor.Unmarshal(block.RawData(), &page) != nil {
		return nil, pinset.Invalid("the list of parts in %s is not valid", k)
	}
	return page, nil
}

// ReadManifestWith is like ReadManifest, for a caller that remembers the results of ReadPage.
func ReadManifestWith(ctx context.Context, dag ipld.NodeGetter, parent pinset.Pin, readPage func(cid.Cid) ([]Listing, error)) (listed []Listing, err error) {
	invalid := pinset.Invalid("the list of the parts of %s is not valid", parent.CID)
	root, err := cid.Decode(parent.Manifest)
	if err != nil {
		return nil, invalid
	}

	nd, err := dag.Get(ctx, root)
	if err != nil {
		return nil, err
	}

	pages := cid.NewSet()
	for _, l := range nd.Links() {
		if !pages.Visit(l.Cid) { // a few bytes must not stand for millions of parts
			return nil, invalid
		}
		page, err := readPage(l.Cid)
		if err != nil {
			return nil, err
		}
		if len(listed)+len(page) >= int(parent.Parts) {
			return nil, invalid
		}
		listed = append(listed, page...)
	}

	manifest, err := newManifest(listed)
	if err != nil || manifest.CID != root || len(listed)+1 != int(parent.Parts) {
		return nil, invalid
	}
	return append(listed, manifest.Listing), nil
}
