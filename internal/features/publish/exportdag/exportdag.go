// Package exportdag stores an export of the pinset as dag-cbor blocks, and reads it again.
// docs/protocol.md describes the blocks.
//
// The blocks name pinned content and the previous export as text, not as links. So pinning an
// export pins nothing else.
package exportdag

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"iter"
	"slices"

	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	"github.com/ipld/go-ipld-prime"
	"github.com/ipld/go-ipld-prime/codec/dagcbor"
	"github.com/ipld/go-ipld-prime/codec/dagjson"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/dag/dagblock"
	"github.com/pinfold/pinfold/pinset"
)

// MaxPins limits an export, so that the list of its chunks fits into one block.
const MaxPins = 5_000_000

// A chunk must be small enough for bitswap.
const maxChunk = 256 << 10

// Format describes the CIDs of the blocks. Only the page and the pages of units are raw.
var Format = cid.Prefix{Version: 1, Codec: cid.DagCBOR, MhType: multihash.SHA2_256, MhLength: 32}

// About contains what the DAG says about the cluster besides its pins. Only a private export has
// Members and Allocations, and only a published list has the other fields.
type About struct {
	Members     json.RawMessage `json:"members"`     // the founding record, and the signed records of members, roles and policy
	Allocations json.RawMessage `json:"allocations"` // what anybody needs besides the members to compute the holders of each pin

	Steward peer.ID   `json:"-"`
	Admins  []peer.ID `json:"-"`
	Contact []string  `json:"-"` // multiaddresses of the publisher's cluster host
	Units   []Unit    `json:"-"`
	Page    []byte    `json:"-"` // HTML
}

// Root is the root block.
type Root struct {
	Version int             `json:"pinfold_export"`
	Head    json.RawMessage `json:"head"` // first line of the export
	End     json.RawMessage `json:"end"`  // last line of the export
	Parent  string          `json:"parent"`
	Pinset  cid.Cid         `json:"pinset"`            // list of links to the chunks
	Records []cid.Cid       `json:"records,omitempty"` // the lines of records

	// Only in a private export.
	Members     cid.Cid         `json:"members,omitzero"`
	Allocations json.RawMessage `json:"allocations,omitempty"`

	// Only in a published list; see About.
	Steward peer.ID   `json:"steward,omitempty"`
	Admins  []peer.ID `json:"admins,omitempty"`
	Contact []string  `json:"contact,omitempty"`
	Units   cid.Cid   `json:"units,omitzero"` // list of links to the pages of the table
	Page    cid.Cid   `json:"page,omitzero"`
}

// Write converts the JSON lines of an export to blocks, and passes them to put, the root last.
// parent is the CID of the previous export, or "". Where a chunk ends depends only on the pins
// near that place, so two similar exports share most blocks.
func Write(lines iter.Seq2[[]byte, error], about About, parent string, put func(blocks.Block) error) (cid.Cid, error) {
	w := writer{put: put, chunks: []cid.Cid{}}
	root := Root{Version: 1, Parent: parent, Allocations: about.Allocations, Steward: about.Steward, Admins: about.Admins, Contact: about.Contact}
	for line, err := range lines {
		var pin struct {
			CID, Owner string
			Records    json.RawMessage `json:"pinfold_export_records"`
		}
		if err != nil {
			return cid.Undef, err
		}
		if err := json.Unmarshal(line, &pin); err != nil {
			return cid.Undef, fmt.Errorf("read export: %w", err)
		}

		switch {
		case root.Head == nil:
			root.Head = bytes.Clone(line)
		case pin.Records != nil:
			root.Records = append(root.Records, w.store(line, false))
		case pin.CID == "":
			root.End = bytes.Clone(line)
		default:
			w.addPin(line, pin.CID, pin.Owner)
		}

		if w.err != nil {
			return cid.Undef, w.err
		}
	}

	if root.End == nil {
		return cid.Undef, pinset.Errorf(pinset.KindUnavailable, "the export is incomplete, because pinfold did not send all of it")
	}
	w.endChunk()
	root.Pinset = w.storeValue(w.chunks)

	if about.Members != nil {
		root.Members = w.store(about.Members, false)
	} else {
		root.Units = w.storeUnits(about.Units)
	}
	if about.Page != nil {
		root.Page = w.storeBlock(cid.Raw, about.Page)
	}
	return w.storeValue(root), w.err
}

// writer does nothing more after its first error.
type writer struct {
	put    func(blocks.Block) error
	chunk  []byte // JSON of the pins in the next chunk, each after a comma
	chunks []cid.Cid
	pins   int
	err    error
}

func (w *writer) addPin(line []byte, text, owner string) {
	k, err := cid.Decode(text)
	w.pins++
	if w.pins > MaxPins {
		err = pinset.Errorf(pinset.KindRefused, "there are more than %d items", MaxPins).WithHint("export them to a file: %s", pinset.DoStateExport.With("FILE"))
	}
	if w.err = cmp.Or(w.err, err); w.err != nil {
		return
	}
	if w.chunk = append(append(w.chunk, ','), line...); len(w.chunk) >= maxChunk || sha256.Sum256([]byte(pinset.Key(k, owner)))[0] == 0 {
		w.endChunk()
	}
}

func (w *writer) endChunk() {
	if len(w.chunk) > 0 {
		w.chunk[0] = '['
		w.chunks, w.chunk = append(w.chunks, w.store(append(w.chunk, ']'), false)), nil
	}
}

func (w *writer) storeValue(v any) cid.Cid {
	text, err := json.Marshal(v)
	w.err = cmp.Or(w.err, err)
	return w.store(text, true)
}

// store converts JSON to a block. Without links, the metadata of a pin may look like a link.
func (w *writer) store(text []byte, links bool) (k cid.Cid) {
	if w.err != nil {
		return k
	}
	var data []byte
	n, err := ipld.Decode(text, dagjson.DecodeOptions{ParseLinks: links}.Decode)
	if err == nil {
		data, err = ipld.Encode(n, dagcbor.Encode)
	}
	if err != nil {
		w.err = fmt.Errorf("encode export: %w", err)
		return k
	}
	return w.storeBlock(cid.DagCBOR, data)
}

func (w *writer) storeBlock(codec uint64, data []byte) cid.Cid {
	format := Format
	format.Codec = codec
	k, err := format.Sum(data)
	w.err = cmp.Or(w.err, err)
	if w.err != nil {
		return cid.Undef
	}

	b, _ := blocks.NewBlockWithCid(data, k) // cannot fail, because the CID comes from the data
	w.err = w.put(b)
	return k
}

// Getter returns the data of a block, which it has checked against the CID.
type Getter func(cid.Cid) ([]byte, error)

func (get Getter) value(k cid.Cid, v any) error {
	data, err := get(k)
	if err != nil {
		return err
	}
	return decode(k, data, v)
}

func decode(k cid.Cid, data []byte, v any) error {
	release, err := dagblock.Reserve(context.Background(), cid.NewCidV1(cid.DagCBOR, k.Hash()), data)
	if err != nil {
		return pinset.Wrap(pinset.KindInvalid, err, "%s is not a part of an export", k)
	}
	defer release()

	n, err := ipld.Decode(data, dagcbor.Decode)
	if err == nil {
		data, err = ipld.Encode(n, dagjson.Encode)
	}
	if err == nil {
		err = json.Unmarshal(data, v)
	}
	return pinset.Wrap(pinset.KindInvalid, err, "%s is not a part of an export", k)
}

// ReadRoot returns the root block of an export. The error is KindInvalid if the DAG is no export.
func ReadRoot(get Getter, k cid.Cid) (root Root, err error) {
	if k.Type() == cid.DagCBOR {
		if err := get.value(k, &root); err != nil {
			return root, err
		}
	}
	if root.Version != 1 || !root.Pinset.Defined() {
		return root, pinset.Invalid("%s is not an export that this pinfold can read", k)
	}
	return root, nil
}

// Index is like ReadRoot, but also returns the CIDs of the chunks.
func Index(get Getter, k cid.Cid) (root Root, chunks []cid.Cid, err error) {
	if root, err = ReadRoot(get, k); err != nil {
		return root, nil, err
	}
	err = get.value(root.Pinset, &chunks)
	return root, chunks, err
}

// Fetch gets all blocks that Read needs.
func Fetch(get Getter, k cid.Cid) error {
	root, chunks, err := Index(get, k)
	for _, c := range slices.Concat(root.Records, chunks) {
		if err == nil {
			_, err = get(c)
		}
	}
	return err
}

// Read yields the JSON lines of an export. It does not check the signatures.
func Read(get Getter, k cid.Cid) iter.Seq2[json.RawMessage, error] {
	return func(yield func(json.RawMessage, error) bool) {
		root, chunks, err := Index(get, k)
		if root.Steward != "" { // only the root shows that a list is published, and an import gets only the lines
			root.Head = bytes.Replace(root.Head, []byte(`"pinfold_export":`), []byte(`"published":true,"pinfold_export":`), 1)
		}
		if !yield(root.Head, err) || err != nil {
			return
		}

		for _, c := range root.Records {
			var line json.RawMessage
			err := get.value(c, &line)
			if !yield(line, err) || err != nil {
				return
			}
		}

		for _, c := range chunks {
			var pins []json.RawMessage
			if err := get.value(c, &pins); err != nil {
				yield(nil, err)
				return
			}
			for _, p := range pins {
				if !yield(p, nil) {
					return
				}
			}
		}
		yield(root.End, nil)
	}
}
