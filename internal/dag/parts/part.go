// Package parts cuts a DAG into parts, each of which can be an ordinary recursive pin.
// docs/protocol.md describes the blocks.
//
// A data part links to blocks without links, and to small subtrees. An index part links to all
// other blocks, and to those that the caller chooses. Only a subtree keeps its CID. A single block gets the raw CID of its hash, so that
// no walk opens it to look for links.
// Where a new part ends depends only on the blocks near that place. In later versions, a block stays
// in its part (inherit.go). The package knows nothing about files or directories.
//
// A manifest covers the whole DAG: each block is in a part, or at or below a listed hole.
package parts

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"math"
	"slices"

	"github.com/ipfs/boxo/ipld/merkledag"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/multiformats/go-multihash"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/internal/dag/dagblock"
	"github.com/pinfold/pinfold/pinset"
)

// marker begins the data field of a part's block.
const marker = "pinfold/part/1"

// Entry is a link of a part.
type Entry struct {
	CID  cid.Cid
	Size uint64 // size of the block in bytes, or what its parent declares for the subtree
	Data []byte // the block, or nil if it was not read

	// Load reads the block. It is nil if Data is set, and for a subtree.
	Load func() ([]byte, error)

	isOpaque bool // see Listing.Opaque
}

// isUnread reports whether the entry is only a link, as for a subtree.
func (e Entry) isUnread() bool { return e.Data == nil && e.Load == nil }

// parallelLoads is the number of blocks that Loaded reads at the same time.
const parallelLoads = 8

// Loaded returns the entries with the Data of those that have a function Load.
func Loaded(entries []Entry) ([]Entry, error) {
	entries = slices.Clone(entries)
	g, ctx := errgroup.WithContext(context.Background())
	g.SetLimit(parallelLoads)
	for i, e := range entries {
		if e.Load == nil || ctx.Err() != nil {
			continue
		}
		g.Go(func() error {
			data, err := e.Load()
			entries[i].Data = data
			entries[i].Load = nil
			return err
		})
	}
	return entries, g.Wait()
}

// Listing is what the manifest says about a part.
type Listing struct {
	CID          cid.Cid             `cbor:"c"`
	Size         uint64              `cbor:"s"` // size of the part's DAG, in bytes
	PlacementKey pinset.PlacementKey `cbor:"p"` // the shards of a stripe have the same placement key
	Index        bool                `cbor:"i,omitempty"`
	Shard        uint8               `cbor:"n,omitempty"` // number in the stripe, counted from 1; 0 for other parts

	// Unread is true if nobody is known to have all blocks of the part. Size is then only what its
	// links declare. A hole is such a part with the CID of a link, and without size and placement key.
	Unread bool `cbor:"u,omitempty"`

	// Opaque is true if an entry of a data part has another codec than dag-pb in the DAG. The same bytes
	// could have links as dag-pb. In other data parts, each raw link is known to be a dag-pb leaf.
	Opaque bool `cbor:"o,omitempty"`
}

// IsHole reports whether the Cutter could not read the block with the listed CID.
func (l Listing) IsHole() bool { return l.Unread && l.PlacementKey == 0 }

// Part is a part that has just been cut.
type Part struct {
	Listing
	Block   []byte // the part's own block
	Entries []Entry
	Base    cid.Cid // if defined, the entries that stay from this old part come without their data
}

// newPart returns the part that links to the entries. label follows the marker in its block.
func newPart(entries []Entry, label string) (Part, error) {
	p := Part{Entries: entries, Listing: Listing{PlacementKey: placementKeyOf(entries)}}
	links := make([]ipld.Link, len(entries))
	for i, e := range entries {
		links[i] = ipld.Link{Cid: e.CID, Size: e.Size}
		p.Size += e.Size
		p.Opaque = p.Opaque || e.isOpaque
	}

	var err error
	if p.Block, err = dagblock.EncodeProtobuf(links, []byte(marker+label)); err != nil {
		return Part{}, err
	}
	p.Size += uint64(len(p.Block))
	p.CID, err = merkledag.V1CidPrefix().Sum(p.Block)
	return p, err
}

// placementKeyOf returns the placement key of a new part. A part with mostly the same blocks probably gets the same.
func placementKeyOf(entries []Entry) pinset.PlacementKey {
	placementKey := pinset.PlacementKey(math.MaxUint64)
	for _, e := range entries {
		placementKey = min(placementKey, pinset.PlacementKey(max(1, hashOf(e.CID, 0))))
	}
	return placementKey
}

func rawEntry(data []byte) Entry {
	return Entry{CID: merkledag.NewRawNode(data).Cid(), Size: uint64(len(data)), Data: data}
}

// hashOf returns one of four independent hashes of a CID.
func hashOf(k cid.Cid, n int) uint64 {
	sum := sha256.Sum256(k.Hash())
	return binary.BigEndian.Uint64(sum[8*n:])
}

// LinksOf returns the links in the block of a part. isPart is false for every other block.
func LinksOf(block []byte) (links []*ipld.Link, isPart bool) {
	nd, err := dagblock.Protobuf(block)
	if err != nil || !bytes.HasPrefix(nd.Data(), []byte(marker)) {
		return nil, false
	}
	return nd.Links(), true
}

// Raw returns the CID under which a part links to a single block.
func Raw(k cid.Cid) cid.Cid { return cid.NewCidV1(cid.Raw, k.Hash()) }

func isInline(k cid.Cid) bool { return k.Prefix().MhType == multihash.IDENTITY }

// Pin returns the pin of a part that belongs to a split pin.
func (l Listing) Pin(parent pinset.Pin) pinset.Pin {
	p := pinset.Pin{
		CID: l.CID, Owner: parent.OwnerOfParts(), Size: l.Size, PlacementKey: l.PlacementKey, Shard: l.Shard, Name: parent.Name, Created: parent.Created,
		Replication: parent.Replication, Tags: parent.Tags, Include: parent.Include, By: parent.By, Priority: parent.Priority, Origins: parent.Origins, Gateway: parent.Gateway,
		Rescued: parent.Rescued,
	}
	if l.Unread {
		p.Size = 0 // a size would say that a member has had the data
	}
	if l.Index {
		p.Notes = &pinset.Notes{Index: true}
	}
	if l.Index && parent.PartSet != "" && l.CID.String() == parent.Manifest {
		p.Notes.Root = pinset.V1(parent.CID).String()
	}

	p.Replication, p.Include = parent.PlainCopies()
	if l.Shard > 0 {
		p.Raid = parent.Raid
		p.Replication = pinset.Replication{Min: 1, Max: 1}
		p.Include = nil
	}
	return p
}

// ListingOf is the inverse of Listing.Pin, except that it lacks Opaque, and a size that was only declared.
func ListingOf(part pinset.Pin) Listing {
	return Listing{CID: part.CID, Size: part.Size, PlacementKey: part.PlacementKey, Index: part.IsIndex(), Shard: part.Shard, Unread: part.Size == 0}
}
