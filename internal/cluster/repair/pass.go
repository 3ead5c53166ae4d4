package repair

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/internal/dag/dagblock"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/work/stall"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// Versions share most of their blocks. A pass looks at many copies, and notes each file and folder that it has
// found intact, so that it skips them in the next copy. The background check keeps these notes on disk. So it
// reads only the changes of a new version, and goes on where it was after a restart. A pass never allows this peer
// to confirm a copy, because it skips blocks. Its readings have no Epoch, so isFresh does not accept them.

const (
	workTime    = 100 * time.Millisecond // how long the background check reads before it pauses
	pauseFactor = 20                     // how many times longer it pauses
	maxDepth    = 1000                   // a deeper DAG is read without notes
)

// pass is one look at many copies. It is not safe for concurrent use.
type pass struct {
	n *Node

	intact  dagwalk.Set      // the DAGs that this pass has found intact; if nil, it uses the notes on disk
	quick   bool             // whether it is enough that a leaf is there
	bad     map[string]bool  // multihashes of the blocks that a quick pass reads all the same
	readAt  func() time.Time // returns when a block that is intact now was read; nil if that is not known
	resumed time.Time        // end of the latest pause; zero if the pass does not pause
}

// slowPass reads what has not been read lately, and leaves the disk to others most of the time.
func (n *Node) slowPass() *pass { return &pass{n: n, readAt: time.Now, resumed: time.Now()} }

// passAfterVerify follows a check in which the node has read its blocks since the given time, and has found the
// bad ones. If that check was complete, the pass only looks whether the leaves are there, and does not read them
// again. With Config.TrustsBlocks, it reads them all the same.
func (n *Node) passAfterVerify(began time.Time, bad map[string]bool, complete bool) *pass {
	return &pass{
		n: n, intact: dagwalk.Set{}, bad: bad, quick: complete && !n.cfg.TrustsBlocks,
		readAt: func() time.Time { return began },
	}
}

// searchPass finds the copies that contain one of the given blocks.
func (n *Node) searchPass(bad map[string]bool) *pass {
	return &pass{n: n, intact: dagwalk.Set{}, bad: bad, quick: true}
}

var (
	errTooDeep = errors.New("the DAG is too deep")
	errRemoved = errors.New("the copy has been removed")
)

// check is like Node.check.
func (p *pass) check(ctx context.Context, root cid.Cid) (lost []cid.Cid, err error) {
	return p.checkBeside(ctx, root, baseCopy{})
}

// baseCopy is an intact copy whose root links to many of the same blocks as the root of the copy that is being
// checked. The root of a part links directly to chunks, and chunks get no notes. Without the base, each new
// version of a part would therefore be read in full.
type baseCopy struct {
	reading
	links dagwalk.Set
}

// checkVersion checks what a copy adds to its base, which is the copy of the same placement key that was
// checked last. The blocks that they share keep the date of the base.
func (p *pass) checkVersion(ctx context.Context, root cid.Cid, placementKey pinset.PlacementKey) error {
	base := baseCopy{reading: p.n.getReading(ctx, placementIndexKey(placementKey)), links: dagwalk.Set{}}
	if base.Root.Defined() && base.isWithin(noteTime) {
		links, _ := p.links(ctx, base.Root) // if the base is gone, the whole copy is read
		for _, l := range links {
			base.links.Visit(l.CID)
		}
	}

	if lost, err := p.checkBeside(ctx, root, base); err != nil || len(lost) > 0 {
		return err
	}

	note := p.n.getReading(ctx, noteKey(root))
	if placementKey == 0 || note.At.IsZero() {
		return nil
	}
	note.Root = root
	return p.n.putReading(ctx, placementIndexKey(placementKey), note)
}

func (p *pass) checkBeside(ctx context.Context, root cid.Cid, base baseCopy) (lost []cid.Cid, err error) {
	l, held := p.n.held(ctx, root)
	if !held && !p.n.awaitsRepair(root, l) {
		return nil, p.n.DiskError()
	}
	if l.Mode == pinset.Direct {
		return p.n.check(ctx, root)
	}

	ctx, end := p.n.beginReading(ctx)
	defer end()

	w := &copyWalk{pass: p, root: root, base: base, generation: p.n.generation.Load(), damaged: cid.NewSet(), tell: held && p.readAt != nil}
	found, err := w.all(ctx, []pinset.Link{{CID: root}}, 0, 0)
	switch {
	case errors.Is(err, errTooDeep), errors.Is(err, dagblock.ErrTooLarge):
		return p.n.check(ctx, root)
	case errors.Is(err, errRemoved):
		return nil, nil
	case err != nil || found.damaged || p.readAt == nil:
		return w.lost, err
	}
	return nil, p.n.putReading(ctx, readKey(root), reading{At: found.oldest, Mode: l.Mode, Generation: w.generation})
}

// pause waits if the pass has used the disk for long enough.
func (p *pass) pause(ctx context.Context) error {
	worked := time.Since(p.resumed)
	if p.resumed.IsZero() || worked < workTime {
		return ctx.Err()
	}
	err := wait.Sleep(ctx, pauseFactor*worked)
	p.resumed = time.Now()
	return err
}

// links returns the links in a block, or the reason why it is lost.
func (p *pass) links(ctx context.Context, k cid.Cid) ([]pinset.Link, error) {
	if p.quick && !p.bad[string(k.Hash())] {
		if links, _, err := p.n.LocalLinks(ctx, k); err == nil {
			return links, nil
		}
	}
	data, err := p.n.readTwice(ctx, k)
	if err != nil || data == nil {
		return nil, err
	}
	links, _ := dagwalk.Links(k, data) // the block is intact, although pinfold may not know its format
	return links, nil
}

// verdict is what a pass has found out about some DAGs.
type verdict struct {
	damaged bool
	oldest  time.Time // when the block was read that was read longest ago
}

func (v *verdict) add(other verdict) {
	v.damaged = v.damaged || other.damaged
	if v.oldest.IsZero() || !other.oldest.IsZero() && other.oldest.Before(v.oldest) {
		v.oldest = other.oldest
	}
}

// copyWalk is the part of a pass that looks at one copy. It finishes a DAG before it begins the next.
type copyWalk struct {
	*pass
	root       cid.Cid
	base       baseCopy
	generation uint64   // the value of Node.generation at its beginning
	tell       bool     // whether the other copies must be searched for the lost blocks
	damaged    *cid.Set // the lost blocks, and the blocks above them
	lost       []cid.Cid
}

// block is a link whose block has been looked at.
type block struct {
	pinset.Link
	links []pinset.Link
	err   error
}

// all checks the DAGs below some links.
func (w *copyWalk) all(ctx context.Context, links []pinset.Link, depth int, above dagblock.Held) (sum verdict, err error) {
	if depth > maxDepth {
		return sum, errTooDeep
	}
	seen := dagwalk.Set{}
	links = slices.DeleteFunc(links, func(l pinset.Link) bool { return !seen.Visit(l.CID) })
	for some := range slices.Chunk(links, w.width()) {
		if err := w.pause(ctx); err != nil {
			return sum, err
		}
		stall.Progress(ctx)
		opened := w.open(ctx, some, &sum)
		held := above
		for _, b := range opened {
			if held, err = held.AddList(b.links); err != nil {
				return sum, err
			}
		}

		for _, b := range opened {
			found, err := w.below(ctx, b, depth, held)
			if err != nil {
				return sum, err
			}
			sum.add(found)
		}
	}
	return sum, nil
}

// width returns how many blocks are read at the same time.
func (p *pass) width() int {
	if p.resumed.IsZero() {
		return parallel
	}
	return 1
}

// open reads the blocks about which nothing is known, and adds what is known about the others to sum.
func (w *copyWalk) open(ctx context.Context, links []pinset.Link, sum *verdict) (opened []*block) {
	var g errgroup.Group
	for _, l := range links {
		if known, ok := w.recall(ctx, l.CID); ok {
			sum.add(known)
			continue
		}
		b := &block{Link: l}
		opened = append(opened, b)
		g.Go(func() error {
			b.links, b.err = w.links(ctx, l.CID)
			return nil
		})
	}

	_ = g.Wait() // no call returns an error
	return opened
}

// below checks the DAG of a block that was opened.
func (w *copyWalk) below(ctx context.Context, b *block, depth int, held dagblock.Held) (verdict, error) {
	if b.err != nil {
		if err := w.n.nodeError(ctx, b.err); err != nil {
			return verdict{}, err
		}
		return verdict{damaged: true}, w.lose(ctx, b.CID)
	}

	own := w.now()
	found, err := w.all(ctx, b.links, depth+1, held)
	found.add(own)
	isChunk := len(b.links) == 0 && b.Name == "" // there are too many of them for notes
	switch {
	case err != nil || isChunk:
	case found.damaged:
		w.damaged.Add(b.CID)
	default:
		err = w.note(ctx, b.CID, found.oldest)
	}
	return found, err
}

// lose marks the copy, which has lost a block.
func (w *copyWalk) lose(ctx context.Context, k cid.Cid) error {
	w.n.markIfHeld(ctx, w.root, k)
	if l, held := w.n.held(ctx, w.root); !held && !w.n.awaitsRepair(w.root, l) {
		return errRemoved
	}
	if w.damaged.Visit(k) {
		w.lost = append(w.lost, k)
	}
	if w.tell {
		w.n.SearchFor(k)
	}
	return nil
}

// now returns the verdict for a block that has just been found intact.
func (p *pass) now() verdict {
	if p.readAt == nil {
		return verdict{}
	}
	return verdict{oldest: p.readAt()}
}

// recall returns what is already known about a DAG.
func (w *copyWalk) recall(ctx context.Context, k cid.Cid) (found verdict, ok bool) {
	if w.damaged.Has(k) {
		return verdict{damaged: true}, true
	}
	if w.intact != nil {
		return w.now(), w.intact.Has(k)
	}
	r := w.base.reading
	if !w.base.links.Has(k) || r.Generation != w.generation {
		r = w.n.getReading(ctx, noteKey(k))
	}
	return verdict{oldest: r.At}, r.Generation == w.generation && r.isWithin(noteTime)
}

// note records that a DAG is intact.
func (w *copyWalk) note(ctx context.Context, k cid.Cid, oldest time.Time) error {
	if w.intact != nil {
		w.intact.Visit(k)
	}
	if w.readAt == nil {
		return nil
	}
	return w.n.putReading(ctx, noteKey(k), reading{At: oldest, Generation: w.generation})
}
