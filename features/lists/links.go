package lists

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"

	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/dagblock"
	"github.com/pinfold/pinfold/internal/unixfs"
	"github.com/pinfold/pinfold/pinset"
)

const maxMetadata = 1 << 20 // size of the largest file that Links reads, in bytes

// Links yields the addresses that the JSON files of a list contain and the list lacks, each once.
// It reads the files and folders that a member has, also in part. It adds nothing, because a stranger's file
// would then decide what fills the disk.
func (k *Keeper) Links(ctx context.Context, list ByName) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		if err := k.findLinks(ctx, list, func(e Entry) bool { return yield(e, nil) }); err != nil {
			yield(Entry{}, err)
		}
	}
}

func (k *Keeper) findLinks(ctx context.Context, list ByName, emit func(Entry) bool) error {
	pins, err := k.keys(ctx, list)
	if err != nil {
		return err
	}
	f := &linkFinder{visited: cid.NewSet(), emit: emit}
	if f.known, err = k.addresses(ctx, list); err != nil {
		return err
	}

	for _, p := range pins {
		err := k.searchPin(ctx, f, p.CID)
		if f.stopped {
			return nil
		}
		if err != nil {
			return fmt.Errorf("read %s: %w", p.CID, err)
		}
	}
	return nil
}

func (k *Keeper) searchPin(ctx context.Context, f *linkFinder, root cid.Cid) error {
	s, err := k.cfg.Copies(ctx, root)
	isWhole := func(p pinset.Pin) bool { return p.Mode == pinset.Recursive }
	isPartial := s.Copies == 0 && s.Remnant != nil
	if err != nil || s.Copies == 0 && !isPartial || !slices.ContainsFunc(s.Pins, isWhole) {
		return err
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	f.hasHoles = isPartial
	return f.search(ctx, k.cfg.Reader(ctx, root), root, 0, 0)
}

// linkFinder is one search for links.
type linkFinder struct {
	known    map[pinset.Address]bool
	visited  *cid.Set
	emit     func(Entry) bool
	stopped  bool // whether emit has returned false
	hasHoles bool // whether the members have only a part of the pin that is being read
}

// unlessHole returns err, unless it is about a block that was never found. In a whole pin, a missing
// block is an error, because the result would lack links that exist.
func (f *linkFinder) unlessHole(err error) error {
	if f.hasHoles && errors.Is(err, pinset.ErrMissing) {
		return nil
	}
	return err
}

// search reads a file, or all files below a folder.
func (f *linkFinder) search(ctx context.Context, dag ipld.DAGService, k cid.Cid, depth int, held dagblock.Held) error {
	isUnixFS := k.Type() == cid.DagProtobuf || k.Type() == cid.Raw
	if !isUnixFS || depth > maxDepth || !f.visited.Visit(k) {
		return nil
	}
	node, err := dag.Get(ctx, k)
	if err != nil {
		return f.unlessHole(err)
	}

	if l, err := unixfs.StatNode(node, ""); err == nil && l.Dir {
		return f.searchFolder(ctx, dag, node, depth, held)
	}
	opened, err := unixfs.OpenNode(ctx, dag, node)
	file, isFile := opened.(*unixfs.File)
	if err != nil || !isFile {
		return nil // it is for example a symbolic link
	}
	defer file.Close()
	if size, _ := file.Size(); size > maxMetadata {
		return nil
	}

	data, err := io.ReadAll(io.LimitReader(file, maxMetadata))
	if err != nil {
		return f.unlessHole(err)
	}
	return f.searchJSON(bytes.TrimPrefix(data, []byte("\ufeff")))
}

func (f *linkFinder) searchFolder(ctx context.Context, dag ipld.DAGService, folder ipld.Node, depth int, held dagblock.Held) error {
	links, missing := unixfs.EntriesOf(ctx, dag, folder)
	held, err := held.AddLinks(links)
	if err != nil {
		return err
	}

	for _, l := range links {
		if err := f.search(ctx, dag, l.Cid, depth+1, held); err != nil {
			return err
		}
	}
	return f.unlessHole(missing)
}

func (f *linkFinder) searchJSON(data []byte) error {
	if !json.Valid(data) {
		return nil
	}
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	for token, err := decoder.Token(); err == nil; token, err = decoder.Token() {
		text, _ := token.(string)
		a, ok := parse(text)
		if !ok || f.known[a.V1()] {
			continue
		}

		f.known[a.V1()] = true
		if !f.emit(Entry{Address: addressText(a), Name: shorten(a.Name, pinset.MaxName)}) {
			f.stopped = true
			return errStopped
		}
	}
	return nil
}
