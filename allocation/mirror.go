package allocation

import "slices"

// A mirror holds extra copies of everything, or of what certain members hold. Mirrors are
// never chosen as holders. A mirror can mirror other mirrors.

func (m *Member) isMirror() bool { return m.Mirror || len(m.Mirrors) > 0 }

func (v *View) findMemberMirrors() {
	for i := range v.members {
		m := &v.members[i]
		if m.Mirror || m.State != Active {
			continue
		}

		var of []int32
		for _, id := range m.Mirrors {
			if at, ok := v.index[id]; ok {
				of = append(of, at)
			}
		}

		if len(of) > 0 {
			v.memberMirrors = append(v.memberMirrors, memberMirror{int32(i), of})
		}
	}
}

type memberMirror struct {
	member int32
	of     []int32
}

// mirrorsOf returns the members that hold an extra copy of a pin, because they mirror
// either all pins or one of the members that hold this pin.
func (v *View) mirrorsOf(q *query, holders []int32) []int32 {
	if len(v.memberMirrors) == 0 {
		return q.mirrors
	}
	held := slices.Concat(q.include, holders, q.mirrors)
	out := slices.Clone(q.mirrors)
	for again := true; again; { // a mirror can be mirrored too, so repeat until there are no new mirrors
		again = false
		for _, f := range v.memberMirrors {
			holds := func(i int32) bool { return slices.Contains(held, i) }
			if !holds(f.member) && slices.ContainsFunc(f.of, holds) && v.mismatch(f.member, q) == notExcluded {
				held, out, again = append(held, f.member), append(out, f.member), true
			}
		}
	}

	slices.Sort(out)
	return out
}

func (v *View) mirrorsMembers(i int32) bool {
	return slices.ContainsFunc(v.memberMirrors, func(f memberMirror) bool { return f.member == i })
}
