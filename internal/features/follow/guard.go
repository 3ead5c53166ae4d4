package follow

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/pinfold/pinfold/pinset"
)

// awaitsComparison reports whether a version may still turn out to be the last good one. That holds
// until it has expired, because its holders can have been offline or cut off so far.
func awaitsComparison(v pinset.Pin) bool {
	return !v.Noted().Compared && (!isHeld(v) || v.Noted().Held == foundEmpty)
}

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
		if isHeld(versions[i]) && s.hasReturned(ctx, versions[i], versions[next].CID) {
			versions[i] = withHold(versions[i], "")
		}
		older := slices.DeleteFunc(baselines(versions, i), func(b int) bool { return !copiesOf(b).exist })
		if err := s.holdBeforeLoss(ctx, versions, append([]int{i}, older...), next, copiesOf); err != nil {
			return versions, err
		}

		versions[i] = versions[i].WithNotes(func(n *pinset.Notes) { n.Compared = true })
		for held, v := range versions[:i] {
			if isHeld(v) && copiesOf(held).exist && s.hasReturned(ctx, v, versions[next].CID) {
				versions[held] = withHold(v, "")
			}
		}
		markDamaged(versions[:next+1])
	}
	return versions, nil
}

// isLastGood reports whether a version is held because a loss has begun after it. Other held
// versions come from the time of such a loss.
func isLastGood(v pinset.Pin) bool { return isHeld(v) && !v.Noted().Damaged }

// markDamaged marks the versions after the last good one. The mark outlasts the hold of that
// version, so that none of them takes its place in the advice.
func markDamaged(versions []pinset.Pin) {
	good := slices.IndexFunc(versions, isLastGood)
	if good < 0 {
		last := len(versions) - 1
		versions[last] = versions[last].WithNotes(func(n *pinset.Notes) { n.Damaged = false }) // the source can have returned to it
		return
	}
	for i := good + 1; i < len(versions); i++ {
		versions[i] = versions[i].WithNotes(func(n *pinset.Notes) { n.Damaged = true })
	}
}

// baselines returns the versions before last with which the one after last is compared as well, the
// newest first. They were in use within lookBack, and after the last loss that was reported. Their
// distances double, so that they are few.
func baselines(versions []pinset.Pin, last int) (older []int) {
	since, first := versions[last+1].Created.Add(-lookBack), last
	for first > 0 && !versions[first].Noted().Loss && versions[first].Created.After(since) {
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

// holdBeforeLoss compares some versions with a later one; the newest comes first. If one has lost
// much, it holds the last version from before that loss. Of those that have lost much, it also holds
// the newest, and each that has lost clearly more, unless the last good version can stand in for them.
func (s source) holdBeforeLoss(ctx context.Context, versions []pinset.Pin, older []int, later int, copiesOf func(int) copies) error {
	large := map[int]loss{}
	var most loss
	for _, i := range older {
		l, err := s.largeLoss(ctx, versions[i].CID, versions[later].CID)
		if err != nil {
			return fmt.Errorf("compare version %s with a later one: %w", versions[i].CID, err)
		}
		if l.text != "" && l.Files > withTenth(most.Files) {
			most, large[i] = l, l
		}
	}
	if len(large) == 0 {
		return nil
	}

	good, lost := findLastGood(older, later, func(i int) loss {
		l, known := large[i]
		if !known && copiesOf(i).exist {
			l, _ = s.exactLoss(ctx, versions[i].CID, versions[later].CID) // a version that cannot be read is not chosen
		}
		return l
	})
	if ctx.Err() != nil {
		return ctx.Err()
	}

	versions[good] = withHold(versions[good], cmp.Or(lost.text, most.text))
	for i, l := range large {
		if i > good || !lost.covers(l) {
			versions[i] = withHold(versions[i], l.text)
		}
	}
	versions[later] = versions[later].WithNotes(func(n *pinset.Notes) { n.Loss = true })
	return nil
}

// findLastGood returns the last version before a loss began, and what it has lost in the version
// later. It begins with the given versions, and halves the gaps on both sides of the best one.
func findLastGood(start []int, later int, lossOf func(version int) loss) (int, loss) {
	losses := map[int]loss{}
	for todo := start; ; {
		for _, i := range todo {
			losses[i] = lossOf(i)
		}
		compared := slices.Sorted(maps.Keys(losses))
		good := bestOf(compared, later, losses)

		todo = nil
		at := slices.Index(compared, good)
		for _, neighbour := range compared[max(at-1, 0):min(at+2, len(compared))] {
			if middle := (good + neighbour) / 2; middle != good && middle != neighbour {
				todo = append(todo, middle)
			}
		}
		if len(todo) > 0 {
			continue
		}

		// A loss over several passes can have begun just before the first, which then saw little of it.
		if later-good > 1 && losses[good-1].Files > losses[good].Files {
			good--
		}
		return good, losses[good]
	}
}

// bestOf returns the newest of the versions that bring back the most files. People also change
// files, so an older version must bring back more by a tenth of what an average pass has lost.
func bestOf(oldestFirst []int, later int, losses map[int]loss) int {
	best := oldestFirst[len(oldestFirst)-1]
	for _, i := range slices.Backward(oldestFirst) {
		perPass := losses[best].Files / uint64(later-best)
		if losses[i].Files > losses[best].Files+perPass/10 {
			best = i
		}
	}
	return best
}

// acceptLosses leaves the held ones among the given versions to the retention. What the source has
// now then counts as good.
func (s source) acceptLosses(ctx context.Context, accepted []pinset.Pin) error {
	accepted = slices.DeleteFunc(slices.Clone(accepted), func(v pinset.Pin) bool { return !isHeld(v) })
	if len(accepted) == 0 {
		return nil
	}
	versions, err := s.pins(ctx)
	if err != nil {
		return err
	}

	var changed []pinset.Pin
	for _, v := range versions {
		next := v.WithNotes(func(n *pinset.Notes) { n.Damaged = false })
		if isHeld(v) && slices.ContainsFunc(accepted, func(a pinset.Pin) bool { return a.Key() == v.Key() }) {
			next = withHold(next, "").WithNotes(func(n *pinset.Notes) { n.Compared = true })
		}
		if !isSame(next, v) {
			changed = append(changed, next)
		}
	}
	return s.commit(ctx, versions, changed)
}
