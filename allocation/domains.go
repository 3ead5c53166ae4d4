package allocation

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/pinfold/pinfold/pinset"
)

// group contains the members of one failure domain, or a single member.
type group struct {
	id        string
	members   []int32 // the members' positions in the view, in ascending order
	cap       uint64  // total capacity of the members, in MiB
	effective uint64
}

// groupsAt groups members by failure domain. Level 0 has the largest domains. At level
// -1, each member is its own group.
func (v *View) groupsAt(members []int32, level int) []group {
	return v.groupsBy(members, func(i int32) string { return v.groupID(i, level) })
}

func (v *View) groupsBy(members []int32, idOf func(int32) string) []group {
	var out []group
	at := make(map[string]int, len(members))
	for _, i := range members {
		id := idOf(i)
		g, ok := at[id]
		if !ok {
			g = len(out)
			at[id] = g
			out = append(out, group{id: id})
		}
		out[g].members = append(out[g].members, i)
		out[g].cap += min(v.members[i].Cap, maxCap)
		out[g].effective += v.effective[i]
	}
	return out
}

// domain returns the path of a member's failure domain at a level, or nil if it has none. A finer
// domain stands in for a missing one, so a household without a region stays together.
func (v *View) domain(i int32, level int) []string {
	d := v.members[i].Domains
	for ; level >= 0 && level < len(d); level++ {
		if d[level] != "" {
			return d[:level+1]
		}
	}
	return nil
}

func (v *View) groupID(i int32, level int) string {
	site := v.domain(i, level)
	if site == nil {
		return "m" + string(v.members[i].ID)
	}
	var b strings.Builder
	b.WriteByte('d')
	for _, d := range site {
		b.Write(binary.AppendUvarint(nil, uint64(len(d))))
		b.WriteString(d)
	}
	return b.String()
}

// strictGroups divides the members into groups that get at most one copy of each pin. It
// uses the largest failure domains that leave half of the disk space usable, and also returns
// their level.
func (v *View) strictGroups(members []int32, copies int) ([]group, int) {
	single := v.groupsAt(members, -1)
	depth := 0
	for _, i := range members {
		depth = max(depth, len(v.members[i].Domains))
	}

	if depth == 0 {
		return single, -1
	}
	most := usable(single, copies)
	for level := range depth {
		g := v.groupsAt(members, level)
		if len(g) < copies {
			continue
		}
		if 2*usable(g, copies) >= most || v.perRegion() {
			return g, level
		}
	}
	return single, -1
}

// usable returns how much data the members can hold, in MiB, if each pin has r copies in
// different groups.
func usable(groups []group, r int) uint64 {
	if r < 1 || len(groups) < r {
		return 0
	}
	caps := make([]uint64, len(groups))
	tail := uint64(0)
	for i, g := range groups {
		caps[i] = g.cap
		tail += g.cap
	}

	slices.SortFunc(caps, func(a, b uint64) int { return cmp.Compare(b, a) })
	most := tail / uint64(r)
	for k := 1; k < r; k++ {
		tail -= caps[k-1]
		most = min(most, tail/uint64(r-k))
	}
	return most
}

// certainWeight is so high that a group with at least this weight gets a copy of every
// pin.
const certainWeight = 1 << 60

// weights returns each group's weight in the random choice of the holders. It also sorts
// the groups by disk space, the largest first.
func weights(groups []group, r int) []float64 {
	slices.SortFunc(groups, func(a, b group) int {
		return cmp.Or(cmp.Compare(b.effective, a.effective), strings.Compare(a.id, b.id))
	})
	sum := uint64(0)
	for _, g := range groups {
		sum += g.effective
	}

	var out, lambda []float64
	for _, g := range groups {
		l := float64(r) * float64(g.effective) / float64(sum) // probability that the group gets a copy of a pin
		if l >= 1 {
			out = append(out, certainWeight*float64(g.effective))
			sum -= g.effective
			r--
			continue
		}
		lambda = append(lambda, l)
	}
	return append(out, calibrate(lambda, r)...)
}

type exclusion uint8

const (
	notExcluded exclusion = iota
	hasLeft
	draining
	nothingLent
	sharedNode
	tagsMissing
	tooSmall
	numExclusions
)

// exclusion returns the reason why a member cannot hold a pin, or notExcluded.
func (v *View) exclusion(i int32, q *query) exclusion {
	switch m := &v.members[i]; {
	case m.State == Left:
		return hasLeft
	case m.State == Draining:
		return draining
	case v.effective[i] == 0 && m.SharesNode:
		return sharedNode
	case v.effective[i] == 0:
		return nothingLent
	case !m.hasTags(q.tags):
		return tagsMissing
	case m.Cap < minCapacity(q.class):
		return tooSmall
	}
	return notExcluded
}

// text describes a reason in words that can follow "3 members are", such as "draining".
func (q *query) text(r exclusion) string {
	switch r {
	case hasLeft:
		return "gone"
	case draining:
		return "draining"
	case nothingLent:
		return "lending no space"
	case sharedNode:
		return "storing in the same IPFS node or cluster as another member"
	case tagsMissing:
		return "without the tags " + strings.Join(q.tags, ", ")
	case tooSmall:
		return fmt.Sprintf("lending less than %d GiB, the minimum for an item of this size", minCapacity(q.class)>>10)
	}
	return "fit"
}

var exclusionReasons = [numExclusions]pinset.Reason{
	draining:    pinset.ReasonDraining,
	nothingLent: pinset.ReasonNothingLent,
	sharedNode:  pinset.ReasonSharedNode,
	tagsMissing: pinset.ReasonTags,
	tooSmall:    pinset.ReasonTooLarge,
}

// shortage returns why too few members can hold a pin, and a text with the details. Of several reasons,
// it returns the one that excludes the most members.
func (v *View) shortage(q *query) (pinset.Reason, string) {
	var count [numExclusions]int
	for i := range v.members {
		count[v.exclusion(int32(i), q)]++
	}

	all := len(v.members) - count[hasLeft]
	why := pinset.ReasonTooFewMembers
	switch {
	case count[notExcluded] == all && all == 1:
		return why, "the cluster has only 1 member"
	case count[notExcluded] == all:
		return why, fmt.Sprintf("the cluster has only %d members", all)
	}

	most := 0
	details := fmt.Sprintf("%d of %d members can hold it", count[notExcluded], all)
	for r := draining; r < numExclusions; r++ {
		if count[r] > 0 {
			details += fmt.Sprintf("; %d %s", count[r], q.text(r))
		}
		if count[r] > most {
			why = exclusionReasons[r]
			most = count[r]
		}
	}
	return why, why.Words() + ": " + details
}
