package follow

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/ipfs/boxo/ipld/merkledag"
	"github.com/ipfs/boxo/ipld/unixfs"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/pinset"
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
	text string // describes a large loss; "" for others
}

// covers reports whether another loss is at most a tenth larger, by every measure.
func (l loss) covers(other loss) bool {
	return other.Files <= withTenth(l.Files) && other.Bytes <= withTenth(l.Bytes) && other.Gone <= withTenth(l.Gone)+fewBytes
}

func withTenth(n uint64) uint64 { return n + n/10 }

// largeLoss returns what a later version lacks. The result has a text if that is more than the
// policy mass_removal allows. The work grows with the change, and not with the size of the versions.
func (s source) largeLoss(ctx context.Context, old, next cid.Cid) (loss, error) {
	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	percent := s.members.Authority().Policy().MassRemoval
	d, err := s.differenceOf(ctx, old, next)
	if err != nil {
		return loss{}, err
	}
	if l, err := judge(ctx, d, percent); err != nil || l.text == "" {
		return l, err
	}
	if err := d.FindMoved(ctx); err != nil { // this reads all new files, so it comes last
		return loss{}, err
	}
	return judge(ctx, d, percent)
}

// exactLoss is like largeLoss, but never counts moved files, however small the loss is.
func (s source) exactLoss(ctx context.Context, old, next cid.Cid) (loss, error) {
	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	d, err := s.differenceOf(ctx, old, next)
	if err != nil {
		return loss{}, err
	}
	if err := d.FindMoved(ctx); err != nil {
		return loss{}, err
	}
	return judge(ctx, d, s.members.Authority().Policy().MassRemoval)
}

// hasReturned reports whether a later version has each file of a held one, unchanged and at the same path.
// If the source was only found empty, as a disk that was not mounted, up to half of the files may have
// changed or been replaced. After an error it returns false, so that the old version stays.
func (s source) hasReturned(ctx context.Context, held pinset.Pin, next cid.Cid) bool {
	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	d, err := s.differenceOf(ctx, held.CID, next)
	if err != nil {
		return false
	}
	lost, err := d.Total(ctx)
	if err != nil || lost.Files == 0 || held.Noted().Held != foundEmpty {
		return err == nil && lost.Files == 0
	}

	if files, err := d.CountFiles(ctx, 2*lost.Files); err != nil || files < 2*lost.Files {
		return false
	}
	if d, err = s.differenceOf(ctx, next, held.CID); err != nil {
		return false
	}
	gained, err := d.Total(ctx)
	return err == nil && gained.Files >= lost.Files
}

func (s source) differenceOf(ctx context.Context, old, next cid.Cid) (*dagwalk.Losses, error) {
	return dagwalk.FindLosses(ctx, dagwalk.Tree{DAG: s.cfg.Reader(ctx, old), Root: old}, dagwalk.Tree{DAG: s.cfg.Reader(ctx, next), Root: next})
}

// judge returns the loss, with a text if it is more than the given percentage.
func judge(ctx context.Context, d *dagwalk.Losses, percent uint64) (loss, error) {
	total, err := d.Total(ctx)
	l := loss{Loss: total}
	if err != nil || l.Files == 0 {
		return l, err
	}

	enough := uint64(math.MaxUint64)
	if percent > 0 {
		enough = max(fewFiles, l.Files*100/percent) + 1
	}

	files, err := d.CountFiles(ctx, enough)
	nearlyAllBytes := isNearlyAll(l.Large, min(l.Bytes, d.Size()), d.Size(), percent) // one database can change in each pass
	switch {
	case err != nil:
	case isMassLoss(l.Files, files, percent):
		l.text = fmt.Sprintf("%d of %d files were removed or changed", l.Files, files)
	case l.Gone > fewBytes && min(l.Gone, d.Size())*100 > d.Size()*percent:
		l.text = fmt.Sprintf("%s of %s are gone, in %s", pinset.FormatSize(l.Gone), pinset.FormatSize(d.Size()), counted(int(l.Files), "file"))
	case nearlyAllBytes:
		l.text = fmt.Sprintf("%s of %s were removed or changed, in %d files", pinset.FormatSize(l.Bytes), pinset.FormatSize(d.Size()), l.Files)
	}
	return l, err
}
