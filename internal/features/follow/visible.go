package follow

import (
	"cmp"
	"context"
	"slices"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/pinset"
)

// The alarms of a folder judge the files that people see, because programs fill and empty hidden folders all the
// time. A large loss of hidden files alone keeps the latest version before it, and is only a note.

// judged returns which files the anomaly check and the high-water marks count.
func (s source) judged() dagwalk.Part {
	if kind := s.def.kind(); kind == KindFolder || kind == KindMFS {
		return dagwalk.VisibleFiles
	}
	return dagwalk.AllFiles
}

// isLockedForGood reports whether a version has a retention lock that no loss of hidden files replaces.
func isLockedForGood(v pinset.Pin) bool { return isLocked(v) && !v.IsLockedForHidden() }

// lockForHidden keeps a version in place of the one that an earlier loss of hidden files has locked.
func (st *settlement) lockForHidden(i int) {
	if isLockedForGood(st.versions[i]) {
		return
	}
	for older, v := range st.versions[:i] {
		if v.IsLockedForHidden() {
			st.versions[older] = withRetentionLock(v, "")
		}
	}
	st.versions[i] = withRetentionLock(st.versions[i], HasShrunk).WithLockForHidden(true)
}

// hasLostHidden reports whether a later version lacks so many hidden files that the same loss of visible ones would be reported.
func (st *settlement) hasLostHidden(ctx context.Context, old, later cid.Cid) (bool, error) {
	if st.judged() == dagwalk.AllFiles {
		return false, nil
	}

	var hidden dagwalk.Loss
	for _, countsMoved := range []bool{true, false} { // the second step reads all new files
		all, err := st.lossBetween(ctx, versionPair{old, later, countsMoved, dagwalk.AllFiles})
		visible, visibleErr := st.lossBetween(ctx, versionPair{old, later, countsMoved, dagwalk.VisibleFiles})
		if hidden = all.Minus(visible); err != nil || visibleErr != nil || hidden.Files == 0 {
			return false, cmp.Or(err, visibleErr)
		}
	}

	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	whole, err := st.differenceOf(ctx, old, old, dagwalk.AllFiles)
	if err != nil {
		return false, err
	}

	rules := st.rules
	rules.Percent = min(rules.Percent, 20) // the share at which a high-water mark finds a source short
	l, err := rules.judgeTotal(ctx, whole, hidden, 1)
	return l.text != "" || hidden.Gone > max(whole.Size()/5, dagwalk.LargeFile), err
}

// hasReturned reports whether a later version has each file of a locked one, unchanged and at the same path. If visible
// files had gone, it may lack a few hidden ones. After an error it returns false, so that the old version stays.
func (st *settlement) hasReturned(ctx context.Context, locked int, next cid.Cid) bool {
	v := st.versions[locked]
	lacks := func(later cid.Cid, part dagwalk.Part) (uint64, error) {
		l, err := st.lossBetween(ctx, versionPair{old: v.CID, next: later, countsMoved: true, part: part})
		return l.Files, err
	}

	part := dagwalk.AllFiles
	if !v.IsLockedForHidden() && !isRoot(v, st.def.Fetched) { // the user was told that the latter stays for each file that differs
		if n, _ := lacks(st.versions[locked+1].CID, st.judged()); n > 0 {
			part = st.judged()
		}
	}
	if n, err := lacks(next, part); err != nil || n > 0 {
		return false
	}
	lacksHidden, err := st.hasLostHidden(ctx, v.CID, next)
	return err == nil && !lacksHidden
}

// recountMarks makes stored high-water marks that have counted hidden files count only the visible ones. After an
// error they stay as they are, and so nothing expires.
func (st *settlement) recountMarks(ctx context.Context) error {
	if st.memory.IsVisible || st.judged() == dagwalk.AllFiles {
		return nil
	}

	marks := st.memory.HighWaterMarks
	known := st.current
	for _, scan := range []*Scan{&marks.Last, &marks.Files.Full, &marks.Bytes.Full} {
		if st.indexOf(scan.Root) < 0 { // the next scan takes its place
			scan.Extent = Extent{}
			continue
		}
		var err error
		if scan.Extent, err = st.count(ctx, scan.Root, known); err != nil {
			return err
		}
		known = *scan
	}

	marks.Files.Size, marks.Files.Lows = marks.Files.Full.Files, nil
	marks.Bytes.Size, marks.Bytes.Lows = marks.Bytes.Full.Bytes, nil
	if marks.Last.IsMostOf(Extent{marks.Files.Size, marks.Bytes.Size}) { // if it was short, it was so by hidden files
		for _, root := range slices.DeleteFunc(marks.awaited(), func(root cid.Cid) bool { return st.indexOf(root) < 0 }) {
			st.lockForHidden(st.indexOf(root))
		}
	}
	st.memory.HighWaterMarks, st.memory.IsVisible = marks, true
	return nil
}
