package follow

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/pinset"
)

// The anomaly check catches what the high-water marks cannot see: files that are replaced at the same size. It locks and
// warns if, within a week, more of a source was removed or changed than the policy mass_removal allows,
// at a higher rate than the source renews itself.

const (
	defaultRenews = 2  // files a day; so a folder can rotate its nightly dumps
	maxOffer      = 20 // a first alarm offers no higher value of --renews
)

// change is what a source has lost within some days.
type change struct {
	had, lost Extent
	capped    uint64 // see dagwalk.Loss.Capped
	days      uint64 // on how many days something has left
	noun      string // "files" or "pins"
}

// suspicion is the anomaly check's answer for a change.
type suspicion struct {
	text string // describes the loss; "" if it is an ordinary one
	rate uint64 // how many files it has taken a day
}

// allowedIn returns how many files a source may replace in some days.
func (r Pass) allowedIn(days uint64) uint64 {
	return max(days, 1) * uint64(cmp.Or(r.Renews, defaultRenews))
}

func (r Pass) judge(c change) suspicion {
	days := max(c.days, 1)
	allowed := r.allowedIn(days)
	isMuch := func(lost, had uint64) bool { return float64(min(lost, had))*100 > float64(had)*float64(r.Percent) }
	perDay := func(files uint64) uint64 { return (files + days - 1) / days }

	// Small files count by their size, so that one database with its logs is one file.
	large := c.capped / dagwalk.LargeFile
	switch {
	case c.lost.Files > allowed && isMuch(c.lost.Files, c.had.Files):
		return suspicion{fmt.Sprintf("%d of %d %s were removed or changed", c.lost.Files, c.had.Files, c.noun), perDay(c.lost.Files)}
	case large > allowed && isMuch(c.lost.Bytes, c.had.Bytes):
		return suspicion{fmt.Sprintf("%s of %s were removed or changed", pinset.FormatSize(c.lost.Bytes), pinset.FormatSize(c.had.Bytes)), perDay(large)}
	}
	return suspicion{}
}

// dayOf numbers the days after a first time. They begin half a day before it, so that a nightly job
// can come a little earlier or later.
func dayOf(t, first time.Time) int { return int(t.Sub(first).Round(day) / day) }

// alarm is what a watcher remembers of the anomaly check's locks.
type alarm struct {
	Rate   uint64    `json:"rate,omitempty"`  // the highest one since the last alarm began
	Began  time.Time `json:"began,omitzero"`  // when that was
	Before time.Time `json:"before,omitzero"` // when the one before it began
}

// raise notes a retention lock. isStanding says whether the anomaly check locks other pins of the source.
func (a *alarm) raise(rate uint64, now time.Time, isStanding bool) {
	if !isStanding {
		*a = alarm{Began: now, Before: a.Began}
	}
	a.Rate = max(a.Rate, rate)
}

// offer returns the value of --renews that the standing alarm suggests, or 0. A high one would blind
// the anomaly check, so it takes a second alarm within a month. A source that shrinks does not renew itself.
func (m *HighWaterMarks) offer() uint64 {
	a := m.Alarm
	isRepeated := !a.Before.IsZero() && a.Began.Sub(a.Before).Abs() <= 30*day
	if m.IsShort() || 2*a.Rate > maxOffer && !isRepeated {
		return 0
	}
	return min(2*a.Rate, MaxRenews)
}

// awaitsComparison reports whether a version may still turn out to be the last good one. That holds
// until it has expired, because its holders can have been offline or cut off so far.
func awaitsComparison(v pinset.Pin) bool { return !v.Noted().Compared }

// compareVersions compares each version once with the next one that a member has. It locks those before
// a large loss, until all their files are back.
func (st *settlement) compareVersions(ctx context.Context) error {
	versions := st.versions
	for i := range len(versions) - 1 {
		if !awaitsComparison(versions[i]) || !st.copiesOf(ctx, i).exist {
			continue
		}
		next := i + 1
		for next < len(versions) && !st.copiesOf(ctx, next).exist {
			next++
		}

		if next == len(versions) {
			break
		}
		older := slices.DeleteFunc(baselines(versions, i, st.rules.Hold), func(b int) bool { return !st.copiesOf(ctx, b).exist })
		if err := st.lockBeforeLoss(ctx, append([]int{i}, older...), next); err != nil {
			return err
		}
		switch hasLost, err := st.hasLostHidden(ctx, versions[i].CID, versions[next].CID); {
		case err != nil:
			return fmt.Errorf("compare version %s with a later one: %w", versions[i].CID, err)
		case hasLost:
			st.lockForHidden(i)
		}

		versions[i] = versions[i].WithNotes(func(n *pinset.Notes) { n.Compared = true })
		for locked, v := range versions[:i+1] {
			if IsLockedByAnomaly(v) && st.copiesOf(ctx, locked).exist && st.hasReturned(ctx, locked, versions[next].CID) {
				versions[locked] = withRetentionLock(v, HasShrunk) // until the returned files have reached their holders
			}
		}
		markDamaged(versions[:next+1])
	}
	return nil
}

// isLastGood reports whether a version is locked because a loss has begun after it. Other locked
// versions come from the time of such a loss.
func isLastGood(v pinset.Pin) bool { return IsLockedByAnomaly(v) && !v.Noted().Damaged }

// markDamaged marks the versions after the last good one. The mark outlasts the retention lock of that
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
// newest first. They were in use within a week, and after the last loss that was reported. Their
// distances double, so that they are few.
func baselines(versions []pinset.Pin, last int, hold time.Duration) (older []int) {
	since := versions[last+1].Created.Add(-week)
	first := last
	for first > 0 && !versions[first].Noted().Loss && versions[first].Created.After(since) {
		// If the versions between two have expired, the older one may have been replaced long ago.
		before := versions[first-1]
		if hold < week && before.Number+1 < versions[first].Number && !before.Created.After(since) {
			break
		}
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

// lockBeforeLoss compares some versions with a later one; the newest comes first. If one has lost
// much, it locks the last version from before that loss. Of those that have lost much, it also locks
// the newest, and each that has lost clearly more, unless the last good version can stand in for them.
func (st *settlement) lockBeforeLoss(ctx context.Context, older []int, later int) error {
	versions := st.versions
	large := map[int]loss{}
	var most loss
	for _, i := range older {
		l, err := st.largeLoss(ctx, i, later)
		if err != nil {
			return fmt.Errorf("compare version %s with a later one: %w", versions[i].CID, err)
		}
		if l.text != "" && l.Files > withTenth(most.Files) {
			most = l
			large[i] = l
		}
	}
	if len(large) == 0 {
		return nil
	}

	good, lost := findLastGood(older, later, func(i int) loss {
		l, known := large[i]
		if !known && st.copiesOf(ctx, i).exist {
			l, _ = st.exactLoss(ctx, i, later) // a version that cannot be read is not chosen
		}
		return l
	})
	if ctx.Err() != nil {
		return ctx.Err()
	}

	rate := slices.MaxFunc(slices.Collect(maps.Values(large)), func(a, b loss) int { return cmp.Compare(a.rate, b.rate) }).rate
	st.memory.HighWaterMarks.Alarm.raise(rate, st.rules.Now, slices.ContainsFunc(versions, IsLockedByAnomaly))
	versions[good] = withRetentionLock(versions[good], cmp.Or(lost.text, most.text))
	for i, l := range large {
		if i > good || !lost.covers(l) {
			versions[i] = withRetentionLock(versions[i], l.text)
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
