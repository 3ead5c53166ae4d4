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
	"github.com/pinfold/pinfold/internal/work/stall"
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
	d, err := st.differenceOf(ctx, st.versions[old].CID, st.versions[later].CID, st.judged())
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
	d, err := st.differenceOf(ctx, st.versions[old].CID, st.versions[later].CID, st.judged())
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
	if err != nil {
		return loss{}, err
	}
	return r.judgeTotal(ctx, d, total, days)
}

// judgeTotal is like judgeLoss for any loss of the old tree. It counts only as much of that tree as it needs.
func (r Pass) judgeTotal(ctx context.Context, d *dagwalk.Losses, total dagwalk.Loss, days uint64) (loss, error) {
	if total.Files == 0 {
		return loss{}, nil
	}

	enough := dagwalk.Loss{Files: math.MaxUint64}
	if r.Percent > 0 {
		enough.Files = total.Files*100/r.Percent + 1
	}
	if r.Percent > 0 && total.Capped/dagwalk.LargeFile > r.allowedIn(days) {
		enough.Bytes = total.Bytes*100/r.Percent + 1
	}
	had, err := d.Count(ctx, enough)
	if err != nil {
		return loss{Loss: total}, err
	}

	c := change{had: Extent{had.Files, had.Bytes}, lost: Extent{total.Files, total.Bytes}, capped: total.Capped, days: days, noun: "files"}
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

		if l, err := st.lossBetween(ctx, versionPair{old: st.versions[old].CID, next: v.CID, part: st.judged()}); err == nil && l.Files > 0 {
			first = cmp.Or(first, v.Created)
			days[dayOf(v.Created, first)] = true
		}
		old = i
	}
	return uint64(len(days))
}

// versionPair names a comparison of two versions.
type versionPair struct {
	old, next   cid.Cid
	countsMoved bool // whether a file that has only got another path counts as lost
	part        dagwalk.Part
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
	d, err := s.differenceOf(ctx, pair.old, pair.next, pair.part)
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

func (s source) differenceOf(ctx context.Context, old, next cid.Cid, part dagwalk.Part) (*dagwalk.Losses, error) {
	ctx = s.decrypting(ctx) // both trees must share what they open
	return dagwalk.FindLosses(ctx, dagwalk.Tree{DAG: s.reader(ctx, old), Root: old}, dagwalk.Tree{DAG: s.reader(ctx, next), Root: next}, part)
}

// count measures the files of a version that source.judged names. It reads all of it only if the other version,
// which was measured before, is undefined or cannot be compared with it.
func (s source) count(ctx context.Context, root cid.Cid, other Scan) (Extent, error) {
	if other.Root == root && other.Files > 0 {
		return other.Extent, nil
	}
	if other.Files > 0 {
		gone, goneErr := s.lossBetween(ctx, versionPair{old: other.Root, next: root, countsMoved: true, part: s.judged()})
		come, comeErr := s.lossBetween(ctx, versionPair{old: root, next: other.Root, countsMoved: true, part: s.judged()})
		if goneErr == nil && comeErr == nil {
			other.Subtract(Extent{gone.Files, gone.Content})
			other.Add(Extent{come.Files, come.Content})
			return other.Extent, nil
		}
	}

	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	d, err := s.differenceOf(ctx, root, root, s.judged())
	if err != nil {
		return Extent{}, err
	}
	all, err := d.Count(ctx, dagwalk.Loss{Files: math.MaxUint64})
	return Extent{all.Files, all.Content}, err
}
