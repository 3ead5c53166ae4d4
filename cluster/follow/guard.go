package follow

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/pinfold/pinfold/pinset"
)

// lookBack is the time within which small losses add up.
const lookBack = 7 * 24 * time.Hour

// awaitsComparison reports whether a version may still turn out to be the last good one. That holds
// until it has expired, because its holders can have been offline or cut off so far.
func awaitsComparison(v pinset.Pin) bool { return !isHeld(v) && v.Metadata[checkedKey] == "" }

// compareVersions compares each version once with the next one that a member has. It returns a
// copy of the versions, in which those before a large loss are held, until all their files are back.
func (s source) compareVersions(ctx context.Context, versions []pinset.Pin, copiesOf func(int) copies) ([]pinset.Pin, error) {
	versions = slices.Clone(versions)
	for i := range len(versions) - 1 {
		if !awaitsComparison(versions[i]) || !copiesOf(i).exist {
			continue
		}
		next := i + 1
		for next < len(versions) && !copiesOf(next).exist {
			next++
		}

		if next == len(versions) {
			break
		}
		older := slices.DeleteFunc(baselines(versions, i), func(b int) bool { return !copiesOf(b).exist })
		if err := s.holdBeforeLoss(ctx, versions, append([]int{i}, older...), next); err != nil {
			return versions, err
		}

		versions[i] = withMeta(versions[i], checkedKey, "true")
		for held, v := range versions[:i] {
			if isHeld(v) && copiesOf(held).exist && s.hasAllFiles(ctx, v.CID, versions[next].CID) {
				versions[held] = withMeta(v, heldKey, "")
			}
		}
	}
	return versions, nil
}

// baselines returns the versions before last with which the one after last is compared as well, the
// newest first. They were in use within lookBack, and after the last loss that was reported. Their
// distances double, so that they are few.
func baselines(versions []pinset.Pin, last int) (older []int) {
	since, first := versions[last+1].Created.Add(-lookBack), last
	for first > 0 && versions[first].Metadata[lossKey] == "" && versions[first].Created.After(since) {
		first--
	}
	for distance := 2; last+1-distance > first; distance *= 2 {
		older = append(older, last+1-distance)
	}
	if first < last {
		older = append(older, first)
	}
	return older
}

// holdBeforeLoss compares some versions with a later one. Of those that have lost much, it holds the
// newest, and one that has lost clearly more than that.
func (s source) holdBeforeLoss(ctx context.Context, versions []pinset.Pin, older []int, later int) error {
	var most loss
	for _, i := range older {
		l, err := s.largeLoss(ctx, versions[i].CID, versions[later].CID)
		if err != nil {
			return fmt.Errorf("compare version %s with a later one: %w", versions[i].CID, err)
		}
		if l.text != "" && l.Files > most.Files+most.Files/10 {
			most = l
			versions[i] = withMeta(versions[i], heldKey, l.text)
			versions[later] = withMeta(versions[later], lossKey, "true")
		}
	}
	return nil
}

// acceptLosses leaves the held ones among the given versions to the retention.
func (s source) acceptLosses(ctx context.Context, versions []pinset.Pin) error {
	var released []pinset.Pin
	for _, v := range versions {
		if isHeld(v) {
			released = append(released, withMeta(withMeta(v, heldKey, ""), checkedKey, "true"))
		}
	}
	return s.commit(ctx, versions, released)
}
