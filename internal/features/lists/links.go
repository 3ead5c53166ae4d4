package lists

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"iter"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/dag/dagblock"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/internal/text/textfile"
	"github.com/pinfold/pinfold/pinset"
)

const (
	maxMetadata = 1 << 20         // size of the largest file that Links reads, in bytes
	readTimeout = 2 * time.Minute // for one file or folder
	cborCodec   = 0x51
)

// Links yields the addresses that the saved data of a list contains. It names what it cannot read, and
// goes on. It adds nothing, because a stranger's file would then decide what fills the disk.
func (ls *Service) Links(ctx context.Context, q LinksQuery) iter.Seq2[Link, error] {
	return func(yield func(Link, error) bool) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()

		isStopped := false
		err := ls.findLinks(ctx, q, func(l Link) {
			if !isStopped && !yield(l, nil) {
				isStopped = true
				cancel()
			}
		})
		if err != nil && !isStopped {
			yield(Link{}, err)
		}
	}
}

func (ls *Service) findLinks(ctx context.Context, q LinksQuery, emit func(Link)) error {
	pins, err := ls.keys(ctx, q.ByName)
	if err != nil {
		return err
	}
	recorded, err := ls.pairs(ctx, q.ByName)
	if err != nil {
		return err
	}

	known := cid.NewSet()
	for _, p := range pins {
		known.Add(pinset.V1(p.CID))
	}

	for _, p := range pins {
		isNew := known.Visit
		if q.Pairs {
			isNew = func(link cid.Cid) bool {
				_, isRecorded := recorded[pair{row: pinset.V1(p.CID), link: link}.id(q.ByName)]
				return !isRecorded || !known.Has(link)
			}
		}
		if err := ls.searchRow(ctx, p, isNew, emit); err != nil {
			return err
		}
	}
	return nil
}

func (ls *Service) searchRow(ctx context.Context, key pinset.Pin, isNew func(cid.Cid) bool, emit func(Link)) error {
	s, err := ls.cfg.Copies(ctx, key.CID)
	p, exists := pinOf(s.Pins, key.Owner)
	if err != nil || !exists {
		return err
	}

	row := rowOf(p, s, nil)
	name := cmp.Or(row.Name, row.Address)
	f := &linkFinder{
		row: row.Address, isDirect: p.Mode == pinset.Direct, hasHoles: s.Copies == 0,
		visited: cid.NewSet(), found: cid.NewSet(), isNew: isNew, emit: emit,
	}
	root, err := cid.Decode(row.CID)
	if err != nil || s.Copies == 0 && s.Remnant == nil {
		f.leaveOut(name, NotSaved, "is not saved")
		return nil
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	f.dag = ls.cfg.Reader(ctx, root)
	f.search(ctx, root, name, 0, 0)
	return ctx.Err()
}

func pinOf(pins []pinset.Pin, owner string) (p pinset.Pin, exists bool) {
	i := slices.IndexFunc(pins, func(p pinset.Pin) bool { return p.Owner == owner })
	if i < 0 {
		return p, false
	}
	return pins[i], true
}

// linkFinder searches the data of one row.
type linkFinder struct {
	row      string // its address
	isDirect bool
	hasHoles bool // whether the members have only a part of it
	dag      ipld.DAGService

	visited *cid.Set // blocks
	found   *cid.Set // links, and blocks that the row keeps anyway
	isNew   func(link cid.Cid) bool
	emit    func(Link)
}

func (f *linkFinder) leaveOut(name string, kind Omission, reason string) {
	f.emit(Link{LeftOut: &BadEntry{Address: name, Kind: kind, Reason: reason}})
}

// search reads a file, a folder or a block, and all that is below it.
func (f *linkFinder) search(ctx context.Context, k cid.Cid, name string, depth int, held dagblock.Held) {
	if ctx.Err() != nil || !f.visited.Visit(k) {
		return
	}

	children, err := f.read(ctx, k, name)
	held, tooMany := held.AddLinks(children)
	if tooMany != nil || depth > maxDepth {
		children = nil
		err = dagblock.ErrTooLarge
	}
	if f.hasHoles && errors.Is(err, pinset.ErrMissing) {
		f.leaveOut(name, NotSaved, "is not saved")
	} else if err != nil {
		f.leaveOut(name, Unreadable, "cannot be read: "+shorten(err.Error(), maxWord))
	}

	for _, l := range children {
		below := name
		if l.Name != "" {
			below = names{}.below(name, l.Name)
		}
		f.search(ctx, l.Cid, below, depth+1, held)
	}
}

// read reports the addresses in one file or block, and returns what is below it, also after an error.
func (f *linkFinder) read(ctx context.Context, k cid.Cid, name string) (children []*ipld.Link, err error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	node, err := f.dag.Get(ctx, k)
	if err != nil {
		return nil, err
	}

	if !f.isDirect {
		children = node.Links()
	}
	if k.Type() == cid.DagProtobuf && (!f.isDirect || len(node.Links()) == 0) {
		if l, err := unixfs.StatNode(node, ""); err == nil && l.Dir {
			return unixfs.EntriesOf(ctx, f.dag, node)
		}
		opened, err := unixfs.OpenNode(ctx, f.dag, node)
		if file, isFile := opened.(*unixfs.File); err == nil && isFile {
			return nil, f.readFile(file, name)
		}
	}

	for _, l := range children { // dag-json spells them out
		f.found.Add(pinset.V1(l.Cid))
	}
	if k.Type() == cid.DagCBOR || k.Type() == cborCodec {
		f.report(name, hitsInCBOR(node.RawData()))
	} else {
		f.report(name, hitsInFile(node.RawData()))
	}
	return children, nil
}

func (f *linkFinder) readFile(file *unixfs.File, name string) error {
	defer file.Close()
	if size, _ := file.Size(); size > maxMetadata {
		f.leaveOut(name, TooLarge, "is too large to search")
		return nil
	}

	data, err := io.ReadAll(io.LimitReader(file, maxMetadata))
	if err == nil {
		f.report(name, hitsInFile(data))
	}
	return err
}

func (f *linkFinder) report(name string, hits []hit) {
	used := names{}
	for _, h := range hits {
		if h.kind == NoAddress {
			continue
		}
		if h.kind != "" {
			f.leaveOut(cmp.Or(h.text, name), h.kind, h.reason+", in "+name)
			continue
		}

		link := RowCID(h.text)
		if !f.found.Visit(link) {
			continue
		}
		e := Entry{Address: h.text, Name: used.below(name, cmp.Or(h.field.String(), h.address.Name, "link")), Field: h.field.String(), From: f.row}
		if f.isNew(link) {
			f.emit(Link{Entry: e})
		}
	}
}

// hitsInFile scans data of any kind. Unlike a list, it has no comments and no indirect pins.
func hitsInFile(data []byte) (hits []hit) {
	data = []byte(textfile.Decode(data))
	if !json.Valid(data) {
		hits, _ = scan(string(data))
		return hits
	}

	j := &jsonReader{input: &source{Reader: bufio.NewReader(bytes.NewReader(data))}}
	for d := range j.read {
		hits = append(hits, d.hits...)
	}
	return hits
}

// hitsInCBOR scans each string by itself, because the bytes between two strings can look like letters.
// It builds no tree, and takes the last string without an address as the key.
func hitsInCBOR(data []byte) (hits []hit) {
	const byteString, textString = 2, 3
	var key *field
	for len(data) > 0 {
		major := data[0] >> 5
		length := uint64(data[0] & 31)
		data = data[1:]
		if length >= 28 { // the pieces of a value without a length follow
			continue
		}
		if length >= 24 {
			size := min(1<<(length-24), len(data))
			length = 0
			for _, b := range data[:size] {
				length = length<<8 | uint64(b)
			}
			data = data[size:]
		}
		if major != byteString && major != textString {
			continue
		}

		text := string(data[:min(length, uint64(len(data)))])
		data = data[len(text):]
		found, _ := scanField(text)
		for _, h := range found {
			h.field = key
			hits = append(hits, h)
		}
		if len(found) == 0 && major == textString {
			key = &field{name: shorten(text, maxQuoted)}
		}
	}
	return hits
}
