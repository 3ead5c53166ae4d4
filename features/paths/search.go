package paths

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/cluster"
	"github.com/pinfold/pinfold/internal/dagblock"
	"github.com/pinfold/pinfold/pinset"
)

const (
	parallelBlocks = 16       // number of blocks for which one search waits at the same time
	maxSearchBytes = 32 << 20 // size of the blocks that one search keeps in memory
	maxReason      = 300      // length of the reason in a pin, in bytes
)

var (
	errLater    = errors.New("the block has not been searched for yet")
	errTooLarge = errors.New("the folders on its path are too large for one search")
)

// search follows the addresses of pins that have the same source. It goes down one level at a time, so
// it searches for each block once, however many paths lead through it.
func (f *Finder) search(ctx context.Context, pins []pinset.Pin, at stage) (failure error) {
	known := &knownBlocks{nodes: map[cid.Cid]ipld.Node{}, failed: map[cid.Cid]error{}}
	var lost []pinset.Pin
	var reasons []string
	for len(pins) > 0 && ctx.Err() == nil {
		var found []cluster.Found
		var later []pinset.Pin
		wanted := map[cid.Cid]pinset.Pin{}
		for _, p := range pins {
			w := &walk{known: known}
			switch file, err := cluster.Follow(ctx, w, p.At()); {
			case err == nil:
				found = append(found, cluster.Found{Pin: p, File: file, Way: w.way})
			case w.next.Defined():
				later, wanted[w.next] = append(later, p), p
			case p.IsLookup() && p.WhyNotFound() == "":
				lost, reasons = append(lost, p), append(reasons, reasonOf(err))
			}
		}

		failure = errors.Join(failure, f.cfg.Pins.KeepFound(ctx, found))
		f.fetch(ctx, known, wanted, at)
		pins = later
	}

	if at == quick || ctx.Err() != nil {
		return failure
	}
	return errors.Join(failure, f.markNotFound(ctx, lost, reasons))
}

func reasonOf(err error) string {
	text := strings.ReplaceAll(pinset.Message(err), "\n", "; ")
	return strings.ToValidUTF8(text[:min(len(text), maxReason)], "")
}

// markNotFound tells all members that lookups were searched in vain. Each is written only once.
func (f *Finder) markNotFound(ctx context.Context, lost []pinset.Pin, reasons []string) error {
	return f.cfg.Pins.ChangePins(ctx, lost, func(i int, p pinset.Pin, exists bool) (pinset.Pin, bool) {
		meta := map[string]string{pinset.NotFoundMetadata: reasons[i]}
		maps.Copy(meta, p.Metadata)
		p.Metadata = meta
		_, err := p.Encode() // a pin that is full must not stop the others
		return p, exists && err == nil && !p.Expired(f.members.Now())
	})
}

// knownBlocks contains the result for each block that a search has asked for.
type knownBlocks struct {
	mu     sync.Mutex // needed only during fetch
	nodes  map[cid.Cid]ipld.Node
	failed map[cid.Cid]error
	bytes  int
}

// fetch searches for blocks. wanted maps each one to a pin that needs it.
func (f *Finder) fetch(ctx context.Context, known *knownBlocks, wanted map[cid.Cid]pinset.Pin, at stage) {
	var g errgroup.Group
	g.SetLimit(parallelBlocks)
	for k, p := range wanted {
		g.Go(func() error {
			data, err := []byte(nil), errTooLarge
			if known.hasRoom() {
				data, err = f.cfg.Block(ctx, p, k, budgets[at].timeout, at != quick)
			}
			known.add(k, data, err)
			return nil
		})
	}
	_ = g.Wait() // no call returns an error
}

func (b *knownBlocks) hasRoom() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.bytes < maxSearchBytes
}

func (b *knownBlocks) add(k cid.Cid, data []byte, err error) {
	var nd ipld.Node
	if err == nil {
		if nd, err = dagblock.Decode(k, data); err != nil {
			err = fmt.Errorf("decode %s: %w", k, err)
		}
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	b.bytes += len(data)
	if err != nil {
		b.failed[k] = err
		return
	}
	b.nodes[k] = nd
}

// walk gives one path the blocks that are known, and notes which it needs.
type walk struct {
	ipld.DAGService // nil, because following a path only calls Get

	known *knownBlocks
	way   []ipld.Node
	next  cid.Cid // the block that the path needs, and that was not searched for yet
}

func (w *walk) Get(_ context.Context, k cid.Cid) (ipld.Node, error) {
	if err := w.known.failed[k]; err != nil {
		return nil, err
	}
	nd, ok := w.known.nodes[k]
	if !ok {
		w.next = k
		return nil, errLater
	}

	if !slices.ContainsFunc(w.way, func(other ipld.Node) bool { return other.Cid() == k }) {
		w.way = append(w.way, nd)
	}
	return nd, nil
}
