package follow

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/ipfs/boxo/ipld/merkledag"
	"github.com/ipfs/boxo/ipld/unixfs"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/stall"
)

const compareTimeout = time.Hour

// isEmpty reports whether a CID stands for an empty directory or an empty file.
func isEmpty(k cid.Cid) bool {
	empty := [][]byte{nil, unixfs.EmptyDirNode().RawData(), merkledag.NodeWithData(unixfs.FilePBData(nil, 0)).RawData()}
	return slices.ContainsFunc(empty, func(data []byte) bool {
		sum, err := k.Prefix().Sum(data)
		return err == nil && sum == k
	})
}

// loss is what one version has, and a later one lacks.
type loss struct {
	dagwalk.Loss
	suspicion
}

// covers reports whether another loss is at most a tenth larger, by every measure.
func (l loss) covers(other loss) bool {
	return other.Files <= withTenth(l.Files) && other.Bytes <= withTenth(l.Bytes) && other.Gone <= withTenth(l.Gone)+dagwalk.LargeFile
}

func withTenth(n uint64) uint64 { return n + n/10 }

// largeLoss returns what a later version lacks. The result has a text if the anomaly check suspects damage.
// The work grows with the change, and not with the size of the versions.
func (st *settlement) largeLoss(ctx context.Context, old, later int) (loss, error) {
	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	d, err := st.differenceOf(ctx, st.versions[old].CID, st.versions[later].CID)
	if err != nil {
		return loss{}, err
	}

	// Each step costs more than the one before it, and can only clear the suspicion.
	if l, err := st.rules.judgeLoss(ctx, d, 1); err != nil || l.text == "" {
		return l, err
	}
	if err := d.FindMoved(ctx); err != nil { // this reads all new files
		return loss{}, err
	}
	if l, err := st.rules.judgeLoss(ctx, d, 1); err != nil || l.text == "" {
		return l, err
	}
	return st.rules.judgeLoss(ctx, d, st.daysOfLoss(ctx, old, later))
}

// exactLoss is like largeLoss, but never counts moved files, and ignores the rate of the loss.
func (st *settlement) exactLoss(ctx context.Context, old, later int) (loss, error) {
	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	d, err := st.differenceOf(ctx, st.versions[old].CID, st.versions[later].CID)
	if err != nil {
		return loss{}, err
	}
	if err := d.FindMoved(ctx); err != nil {
		return loss{}, err
	}
	return st.rules.judgeLoss(ctx, d, 1)
}

// judgeLoss asks the anomaly check about a difference that has come about on some days.
func (r Pass) judgeLoss(ctx context.Context, d *dagwalk.Losses, days uint64) (loss, error) {
	total, err := d.Total(ctx)
	if err != nil || total.Files == 0 {
		return loss{}, err
	}

	enough := uint64(math.MaxUint64)
	if r.Percent > 0 {
		enough = total.Files*100/r.Percent + 1
	}
	files, err := d.CountFiles(ctx, enough)
	if err != nil {
		return loss{Loss: total}, err
	}

	c := change{had: Extent{files, d.Size()}, lost: Extent{total.Files, total.Bytes}, capped: total.Capped, days: days, noun: "files"}
	return loss{total, r.judge(c)}, nil
}

// daysOfLoss returns on how many days the versions after old, up to later, have lost a file.
// A version that cannot be read adds no day.
func (st *settlement) daysOfLoss(ctx context.Context, old, later int) uint64 {
	var first time.Time
	days := map[int]bool{}
	for i := old + 1; i <= later; i++ {
		v := st.versions[i]
		isCounted := len(days) > 0 && days[dayOf(v.Created, first)]
		if isCounted || !st.copiesOf(ctx, i).exist {
			continue
		}

		if l, err := st.lossBetween(ctx, versionPair{old: st.versions[old].CID, next: v.CID}); err == nil && l.Files > 0 {
			first = cmp.Or(first, v.Created)
			days[dayOf(v.Created, first)] = true
		}
		old = i
	}
	return uint64(len(days))
}

// hasReturned reports whether a later version has each file of a locked one, unchanged and at the same path.
// After an error it returns false, so that the old version stays.
func (s source) hasReturned(ctx context.Context, locked, next cid.Cid) bool {
	l, err := s.lossBetween(ctx, versionPair{old: locked, next: next, countsMoved: true})
	return err == nil && l.Files == 0
}

// versionPair names a comparison of two versions.
type versionPair struct {
	old, next   cid.Cid
	countsMoved bool // whether a file that has only got another path counts as lost
}

// maxCompared is the number of results that a watcher remembers.
const maxCompared = 4096

// lossBetween returns what one version has, and another one lacks.
func (s source) lossBetween(ctx context.Context, pair versionPair) (dagwalk.Loss, error) {
	if l, isKnown := s.compared[pair]; isKnown {
		return l, nil
	}

	defer stall.Progress(ctx)
	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	d, err := s.differenceOf(ctx, pair.old, pair.next)
	if err == nil && !pair.countsMoved {
		err = d.FindMoved(ctx)
	}
	if err != nil {
		return dagwalk.Loss{}, err
	}
	l, err := d.Total(ctx)
	if err != nil {
		return l, err
	}

	if s.compared == nil || len(s.compared) >= maxCompared {
		s.compared = map[versionPair]dagwalk.Loss{}
	}
	s.compared[pair] = l
	return l, nil
}

func (s source) differenceOf(ctx context.Context, old, next cid.Cid) (*dagwalk.Losses, error) {
	return dagwalk.FindLosses(ctx, dagwalk.Tree{DAG: s.cfg.Reader(ctx, old), Root: old}, dagwalk.Tree{DAG: s.cfg.Reader(ctx, next), Root: next})
}

// countFiles returns the number of files in a version. It reads all of it only if the other version,
// whose files were counted before, is undefined or cannot be compared with it.
func (s source) countFiles(ctx context.Context, root cid.Cid, other Scan) (uint64, error) {
	if other.Root == root {
		return other.Files, nil
	}
	if other.Root.Defined() {
		gone, goneErr := s.lossBetween(ctx, versionPair{old: other.Root, next: root, countsMoved: true})
		come, comeErr := s.lossBetween(ctx, versionPair{old: root, next: other.Root, countsMoved: true})
		if goneErr == nil && comeErr == nil {
			other.Subtract(Extent{Files: gone.Files})
			return other.Files + come.Files, nil
		}
	}

	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	d, err := s.differenceOf(ctx, root, root)
	if err != nil {
		return 0, err
	}
	return d.CountFiles(ctx, math.MaxUint64)
}
