package follow

import (
	"context"
	"strings"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/work/stall"
	"github.com/pinfold/pinfold/pinset"
)

// A node's size and its losses are counted in files, as those of a folder are. A pin that is no folder is
// one file. A file is lost if no other pin of the node has it.

// nodeFiles is what a watcher remembers of the files in a node's pins.
type nodeFiles struct {
	counts map[cid.Cid]uint64 // 0 for a DAG that cannot be walked as files

	compared string // the pins for which losses was found
	losses   []dagwalk.Loss
}

// fileFacts reads the files of the pins that have arrived. Only the holder of the watcher's turn may use it.
type fileFacts struct {
	*pinFacts
	unread map[cid.Cid]bool // so that each is tried only once
}

// newFileFacts also forgets the counts of all other pins.
func (s source) newFileFacts(ctx context.Context, pins []pinset.Pin) fileFacts {
	counts := map[cid.Cid]uint64{}
	for _, p := range pins {
		if n, isKnown := s.files.counts[p.CID]; isKnown {
			counts[p.CID] = n
		}
	}
	s.files.counts = counts
	return fileFacts{&pinFacts{source: s, ctx: ctx}, map[cid.Cid]bool{}}
}

func (f fileFacts) count(p pinset.Pin) (files uint64, isKnown bool) {
	if p.Mode == pinset.Direct || p.CID.Type() != cid.DagProtobuf {
		return 1, true
	}
	if n, isKnown := f.files.counts[p.CID]; isKnown {
		return max(n, 1), true
	}
	if f.unread[p.CID] || !f.hasArrived(p) {
		return 1, false
	}

	extent, err := f.source.count(f.ctx, p.CID, Scan{})
	n := extent.Files
	if err != nil && pinset.KindOf(err) != pinset.KindInvalid {
		f.unread[p.CID] = true
		return 1, false
	}
	if err != nil {
		n = 0
	}
	f.files.counts[p.CID] = n
	return max(n, 1), true
}

func (f fileFacts) missing(gone, others []pinset.Pin) ([]dagwalk.Loss, error) {
	var key strings.Builder
	trees := func(pins []pinset.Pin) (trees []dagwalk.Tree) {
		for _, p := range pins {
			root := p.CID
			if f.files.counts[root] == 0 { // as a raw block, it is one file that is never read
				root = pinset.BlockCID(root)
			}
			key.WriteString(root.KeyString())
			trees = append(trees, dagwalk.Tree{DAG: f.cfg.Reader(f.ctx, p.CID), Root: root})
		}
		key.WriteByte(' ')
		return trees
	}

	old := trees(gone)
	present := trees(others)
	if key.String() == f.files.compared {
		return f.files.losses, nil
	}

	defer stall.Progress(f.ctx)
	ctx, cancel := context.WithTimeout(f.ctx, compareTimeout)
	defer cancel()
	losses, err := dagwalk.FindMissing(ctx, old, present)
	if err == nil {
		f.files.compared, f.files.losses = key.String(), losses
	}
	return losses, err
}
