package split

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"path"
	"slices"

	ft "github.com/ipfs/boxo/ipld/unixfs"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/dag/dagblock"
	"github.com/pinfold/pinfold/internal/dag/parts"
	"github.com/pinfold/pinfold/internal/dag/remnant"
	"github.com/pinfold/pinfold/pinset"
)

func (s *Splitter) splitOf(ctx context.Context, k cid.Cid) (*pinset.SplitStatus, error) {
	sum, err := s.cfg.Status.ReportedCopies(ctx, k)
	if err == nil {
		err = s.cfg.Status.AddEachPart(ctx, sum)
	}
	switch {
	case err != nil:
		return nil, err
	case len(sum.Pins) == 0:
		return nil, pinset.NotPinned(k).WithHint("%s", pinset.DoPinLs)
	case sum.Split == nil && sum.Copies == 0:
		return nil, pinset.Errorf(pinset.KindUnavailable, "%s has no copy now, and it is not known yet which of its files are missing", k).WithHint("%s", pinset.DoStatus.With(k))
	case sum.Split == nil:
		return nil, pinset.Invalid("%s is not kept in parts, so each of its holders has all files", k).WithHint("%s", pinset.DoStatus.With(k))
	}
	return sum.Split, nil
}

// Parts yields the parts of a split pin, the fewest copies first.
func (s *Splitter) Parts(ctx context.Context, k cid.Cid) iter.Seq2[Part, error] {
	a, err := s.splitOf(ctx, k)
	if err != nil {
		return api.Failed[Part](err)
	}

	slices.SortFunc(a.Each, func(a, b pinset.PartCopies) int {
		return cmp.Or(len(a.Holders)-len(b.Holders), pinset.CompareCIDs(a.CID, b.CID))
	})
	return func(yield func(Part, error) bool) {
		for _, c := range a.Each {
			p := Part{CID: c.CID.String(), Size: c.Size, Shard: int(c.Shard), Holders: []string{}}
			for _, id := range c.Holders {
				p.Holders = append(p.Holders, s.members.NameOf(id))
			}
			slices.Sort(p.Holders)
			if !yield(p, nil) {
				return
			}
		}
	}
}

// FilesAtRisk yields the files of a split pin that have too few copies, or none online. It
// ends with an error if it may have missed some.
func (s *Splitter) FilesAtRisk(ctx context.Context, k cid.Cid) iter.Seq2[FileAtRisk, error] {
	a, err := s.splitOf(ctx, k)
	if err == nil && !a.Complete {
		err = pinset.Errorf(pinset.KindUnavailable, "not all parts are made yet, so the files cannot be checked").WithHint("%s", pinset.DoStatus.With(k))
	}
	if err != nil {
		return api.Failed[FileAtRisk](err)
	}

	return func(yield func(FileAtRisk, error) bool) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		block := func(ctx context.Context, k cid.Cid) ([]byte, error) {
			return s.cfg.Fetcher.Blocks().Get(ctx, cid.Undef, k)
		}
		filesAtRisk(ctx, a, k, s.cfg.Fetcher.Reader(ctx, k), block)(yield)
	}
}

// Gaps returns the files of a split pin of which the members have found only some blocks, or none.
func (s *Splitter) Gaps(ctx context.Context, k cid.Cid) ([]remnant.Gap, error) {
	a, err := s.splitOf(ctx, k)
	if err != nil {
		return nil, err
	}
	missing, err := s.cfg.Status.MissingBlocks(ctx, a.Lacking)
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var gaps remnant.GapList
	var tooMany error
	w := riskWalk{s.cfg.Fetcher.Reader(ctx, k), map[string]risk{}, func(f FileAtRisk, hasRoot bool) bool {
		tooMany = gaps.Add(remnant.Gap{Path: f.Path, HasSome: hasRoot})
		return tooMany == nil
	}}
	for _, block := range missing {
		w.risks[string(block.Hash())] = risk{exists: true}
	}
	err = w.entry(ctx, k, "", risk{}, level{})
	return gaps.All, cmp.Or(tooMany, err)
}

// contentOf returns the blocks and subtrees that a part, a hole or a remnant keeps.
func contentOf(ctx context.Context, c pinset.PartCopies, block remnant.GetBlock) (content []cid.Cid, err error) {
	if c.IsSubtree {
		return []cid.Cid{c.CID}, nil
	}
	data, err := block(ctx, parts.Raw(c.CID)) // the index has the block of each data part
	if err != nil {
		return nil, err
	}

	links, isPart := parts.LinksOf(data)
	if !isPart {
		return remnant.Content(ctx, block, c.CID)
	}
	for _, l := range links {
		content = append(content, l.Cid)
	}
	return content, nil
}

// risk is the state of the worst of some blocks. The zero value means that all are safe.
type risk struct {
	exists         bool
	copies, online int
}

func (r risk) or(o risk) risk {
	if !r.exists || !o.exists {
		return cmp.Or(r, o)
	}
	return risk{true, min(r.copies, o.copies), min(r.online, o.online)}
}

// riskWalk finds the files that contain certain blocks. It reads no leaves of large files.
type riskWalk struct {
	dag   ipld.NodeGetter
	risks map[string]risk // by the hash of a block, or of the root of a subtree
	yield func(f FileAtRisk, hasRoot bool) bool
}

// level is the position of a riskWalk.
type level struct {
	depth int
	held  dagblock.Held
}

// enter returns the level of the links in a block, which can be nil.
func (l level) enter(nd ipld.Node, path string) (level, error) {
	held, err := (l.held + dagblock.Held(len(path))).AddNodes(nd)
	return level{l.depth + 1, held}, err
}

var errStopped = errors.New("the caller needs no more files")

const (
	MaxDepth     = 10_000
	leafOverhead = 32 // a block of a file with links is larger than its content by more than this, in bytes
)

// filesAtRisk reads the DAG with dag. It reads the blocks of parts with block, which must not
// wait for missing ones.
func filesAtRisk(ctx context.Context, a *pinset.SplitStatus, root cid.Cid, dag ipld.NodeGetter, block func(context.Context, cid.Cid) ([]byte, error)) iter.Seq2[FileAtRisk, error] {
	return func(yield func(FileAtRisk, error) bool) {
		w := riskWalk{dag, map[string]risk{}, func(f FileAtRisk, _ bool) bool { return yield(f, nil) }}
		unknown := 0
		for _, c := range a.Each {
			if c.Copies >= c.Want && c.Online > 0 {
				continue
			}
			content, err := contentOf(ctx, c, block)
			if err != nil {
				unknown++
				continue
			}

			for _, k := range content {
				hash := string(k.Hash())
				w.risks[hash] = w.risks[hash].or(risk{true, c.Copies, c.Online})
			}
		}

		var err error
		if len(w.risks)+unknown > 0 {
			err = w.entry(ctx, root, "", risk{}, level{})
		}
		if err == nil && unknown > 0 {
			err = pinset.Errorf(pinset.KindUnavailable, "more files may be affected, because no member who is online knows the content of %d of the parts", unknown)
		}
		if err != nil && !errors.Is(err, errStopped) {
			yield(FileAtRisk{}, err)
		}
	}
}

// read returns a block and the risk for it. The block is nil if it is a leaf or cannot be read.
func (w *riskWalk) read(ctx context.Context, k cid.Cid, isLeaf bool, above risk, at level) (ipld.Node, risk, error) {
	r := above.or(w.risks[string(k.Hash())])
	if at.depth > MaxDepth {
		return nil, r, pinset.Invalid("the DAG has more than %d levels", MaxDepth)
	}

	isUnreachable := r.exists && r.online == 0
	if isLeaf || k.Type() == cid.Raw || isUnreachable {
		return nil, r, ctx.Err()
	}
	nd, err := w.dag.Get(ctx, k)
	if pinset.KindOf(err) == pinset.KindNotFound || ipld.IsNotFound(err) {
		return nil, r.or(risk{exists: true}), ctx.Err()
	}
	return nd, r, err
}

// entry yields a file if it is at risk, or such files in a folder.
func (w *riskWalk) entry(ctx context.Context, k cid.Cid, name string, above risk, at level) error {
	nd, r, err := w.read(ctx, k, false, above, at)
	if err == nil {
		at, err = at.enter(nd, name)
	}
	if err != nil {
		return err
	}
	if prefix, isFolder := folderPrefix(nd); isFolder {
		for _, l := range nd.Links() {
			if err := w.entry(ctx, l.Cid, path.Join(name, l.Name[min(prefix, len(l.Name)):]), r, at); err != nil {
				return err
			}
		}
		return nil
	}
	if r, err = w.below(ctx, nd, r, at); err == nil && r.exists && !w.yield(FileAtRisk{name, r.copies, r.online, r.online > 0}, nd != nil) {
		return errStopped
	}
	return err
}

// below adds the risk for all blocks below a block of a file, which can be nil.
func (w *riskWalk) below(ctx context.Context, nd ipld.Node, r risk, at level) (risk, error) {
	if nd == nil {
		return r, nil
	}
	file, notFile := ft.ExtractFSNode(nd)
	for i, l := range nd.Links() {
		isLeaf := notFile == nil && i < file.NumChildren() && l.Size > 0 && l.Size <= file.BlockSize(i)+leafOverhead
		child, own, err := w.read(ctx, l.Cid, isLeaf, risk{}, at)
		inside := at
		if err == nil {
			inside, err = at.enter(child, "")
		}
		if err == nil {
			own, err = w.below(ctx, child, own, inside)
		}
		r = r.or(own)
		if err != nil {
			return r, err
		}
	}
	return r, nil
}

// folderPrefix returns the number of characters before the name in each link of a folder. In a
// sharded folder, a link without a name leads to more of the same folder.
func folderPrefix(nd ipld.Node) (prefix int, isFolder bool) {
	fs, err := ft.ExtractFSNode(nd)
	if err == nil && fs.Type() == ft.THAMTShard {
		return len(fmt.Sprintf("%X", fs.Fanout()-1)), true
	}
	return 0, err == nil && fs.Type() == ft.TDirectory
}
