package pinset

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"
)

// VersionNumber returns the number under which people know a version. It stays when other versions go.
func (p Pin) VersionNumber() int { return int(min(p.Number, math.MaxInt-1)) + 1 }

// maxEarlier is the number of earlier times that a version remembers.
const maxEarlier = 32

// WithEarlier returns a version that also counts as made at some times, in Unix seconds; see Notes.Earlier.
func (p Pin) WithEarlier(times ...int64) Pin {
	times = slices.Concat(p.Noted().Earlier, times)
	slices.Sort(times)
	if len(times) > maxEarlier {
		times = slices.Delete(times, maxEarlier/2, len(times)-maxEarlier/2)
	}
	return p.WithNotes(func(n *Notes) { n.Earlier = times })
}

// CompareVersions orders the versions of an item from the oldest to the newest: by Number, then by
// CID and owner, except that a version comes before its replacement. No clock takes part, and all peers get the same order.
func CompareVersions(a, b Pin) int {
	if a.Number != b.Number {
		return cmp.Compare(a.Number, b.Number)
	}
	if goes := a.Withdrawal() != ""; goes != (b.Withdrawal() != "") {
		return map[bool]int{true: -1, false: 1}[goes]
	}
	return cmp.Or(cmp.Compare(V1(a.CID).KeyString(), V1(b.CID).KeyString()), cmp.Compare(a.Owner, b.Owner))
}

// After returns p as the version that a member makes after the given ones, which must be all
// versions of an item, the oldest first. Without versions, p keeps its field Item.
//
// The result counts as including all these versions. So a caller that changes single files must
// first merge the item's conflicts, or refuse. If by is "", the result never conflicts.
func (p Pin) After(versions []Pin, by peer.ID, now time.Time) Pin {
	p.Created = now.UTC().Truncate(time.Second)
	if len(versions) == 0 {
		return p.AsNewItem(p.Item)
	}

	for _, v := range versions {
		p = p.AddedBy(v.By)
	}

	newest := versions[len(versions)-1]
	p = p.AsNewItem(newest.ID())
	p.Number = max(newest.Number, newest.Number+1) // any writer can have stored the highest number
	if by == "" {
		return p
	}

	p.Seen = map[string]uint64{seenKey(by): p.Number}
	for _, v := range versions {
		p.Seen = MergeSeen(p.Seen, v.Seen)
	}
	return p
}

// MergeSeen returns the value of Pin.Seen that includes two others.
func MergeSeen(a, b map[string]uint64) map[string]uint64 {
	if len(a) == 0 {
		return b
	}
	both := maps.Clone(a)
	for member, n := range b {
		both[member] = max(both[member], n)
	}
	return both
}

// MayFollowAnother reports whether a pin may have an earlier version. In every item with several
// pins, this is true for at least one. It is also true for the first version of a followed source,
// because two members can each make one.
func (p Pin) MayFollowAnother() bool {
	isFirstAdd := p.Number == 0 && p.Owner == "" && !p.IsPlaceholder()
	return p.Item != 0 && !isFirstAdd
}

// IsMadeBy reports whether a version is known to come from a member, and from no other. asAdder
// is what the member puts into Pin.By.
func (p Pin) IsMadeBy(member peer.ID, asAdder Adders) bool {
	if len(p.Seen) == 0 {
		return len(p.By) > 0 && asAdder.Includes(p.By)
	}
	return p.Seen[seenKey(member)] == p.Number
}

// LastNumberOf returns the highest Number among a member's versions that p includes, or 0. A first version does not count.
func (p Pin) LastNumberOf(member peer.ID) uint64 { return p.Seen[seenKey(member)] }

// seenKey returns what stands for a member in Pin.Seen.
func seenKey(member peer.ID) string {
	sum := sha256.Sum256([]byte(member))
	return hex.EncodeToString(sum[:4])
}

// Includes reports whether p was made with knowledge of an older version of its item.
func (p Pin) Includes(older Pin) bool {
	for member, n := range older.Seen {
		if p.Seen[member] < n {
			return false
		}
	}
	return len(older.Seen) == 0 || p.Number > older.Number
}

// conflictsOf returns the indexes of the older versions that no later one includes or replaces.
func conflictsOf(versions []Pin) (conflicts []int) {
	for i := range len(versions) - 1 {
		includesIt := func(later Pin) bool { return later.Includes(versions[i]) }
		if !slices.ContainsFunc(versions[i+1:], includesIt) && versions[i].Withdrawal() == "" {
			conflicts = append(conflicts, i)
		}
	}
	return conflicts
}

// CommonBase returns the latest version that both version i and the newest one include, or
// cid.Undef.
func (it Item) CommonBase(i int) cid.Cid {
	for _, v := range slices.Backward(it.Versions[:i]) {
		if it.Versions[i].Includes(v) && it.Newest().Includes(v) {
			return v.CID
		}
	}
	return cid.Undef
}

// Sides returns the versions that no later one includes: the conflicts, and then the newest one.
func (it Item) Sides() (sides []Pin) {
	for _, i := range it.Conflicts {
		sides = append(sides, it.Versions[i])
	}
	return append(sides, it.Newest())
}

// Bases returns the latest versions that two others both include. There are several if both have
// merged the same conflict. It returns none if such a version was removed or rewritten, because
// the one in its place would not show what was deleted since.
func (it Item) Bases(a, b Pin) (bases []Pin) {
	for _, v := range slices.Backward(it.Versions) {
		isOlder := v.Number < min(a.Number, b.Number)
		includesIt := func(base Pin) bool { return base.Includes(v) }
		if isOlder && a.Includes(v) && b.Includes(v) && !slices.ContainsFunc(bases, includesIt) {
			bases = append(bases, v)
		}
	}

	if slices.ContainsFunc(bases, Pin.IsRewritten) {
		return nil
	}
	for member, n := range a.Seen {
		common := min(n, b.Seen[member])
		hasIt := func(base Pin) bool {
			return base.Seen[member] >= common || len(base.Seen) == 0 && base.Number >= common
		}
		if !slices.ContainsFunc(bases, hasIt) {
			return nil
		}
	}
	return bases
}

// FileChanges counts the files in which a version differs from the one before.
type FileChanges struct {
	Added   uint64 `json:"added"`
	Changed uint64 `json:"changed"`
	Removed uint64 `json:"removed"`
	Moved   uint64 `json:"moved,omitempty"` // files whose content has another path now; they do not count as added or removed
}

// String returns a text such as "2 files added, 1 removed".
func (c FileChanges) String() string {
	var parts []string
	for i, n := range []uint64{c.Added, c.Changed, c.Removed, c.Moved} {
		noun := ""
		switch {
		case n == 0:
			continue
		case len(parts) == 0 && n == 1:
			noun = " file"
		case len(parts) == 0:
			noun = " files"
		}
		parts = append(parts, fmt.Sprintf("%d%s %s", n, noun, [...]string{"added", "changed", "removed", "moved"}[i]))
	}
	return cmp.Or(strings.Join(parts, ", "), "the same files")
}

// SameCID reports whether two CIDs are defined, and differ at most in their CID version.
func SameCID(a, b cid.Cid) bool { return a.Defined() && b.Defined() && V1(a) == V1(b) }

// Find returns the position of the version with a CID, or -1.
func (it Item) Find(k cid.Cid) int {
	return slices.IndexFunc(it.Versions, func(v Pin) bool { return SameCID(v.CID, k) })
}

// NumberOf returns the number of the version with a CID, or 0.
func (it Item) NumberOf(k cid.Cid) int {
	if i := it.Find(k); i >= 0 {
		return it.Versions[i].VersionNumber()
	}
	return 0
}

// Base returns the version from which version i was made. That is not always the one before it: compared with a
// version that was made at the same time, version i would seem to have removed the files that the other one has
// added. i must be at least 1.
func (it Item) Base(i int) Pin {
	for _, v := range slices.Backward(it.Versions[:i]) {
		if it.Versions[i].Includes(v) {
			return v
		}
	}
	return it.Versions[i-1]
}

// ExpiresBefore reports whether a change from old to p shortens the life of a pin.
func (p Pin) ExpiresBefore(old Pin) bool {
	return !p.ExpireAt.IsZero() && (old.ExpireAt.IsZero() || p.ExpireAt.Before(old.ExpireAt))
}

// acts contains the records of MarkAct. Only their keys have a meaning.
const acts RecordKind[bool] = "act"

// MarkAct returns the change with which a member says that a delta has all of a removal: it removes no
// further versions of these items along with it. isWhole says that the items have none left.
func MarkAct(by peer.ID, isWhole bool) Op {
	op, _ := acts.Set(fmt.Sprint(by, " ", isWhole), true) // cannot fail for a bool
	return op
}

// HasMark reports whether a delta has the change of MarkAct.
func (e LogEntry) HasMark(isWhole bool) bool {
	return slices.Contains(e.Written, MarkAct(e.Author, isWhole).Key)
}
