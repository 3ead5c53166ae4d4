package identity

import (
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"
)

// The feature levels; see section 10 of docs/protocol.md.
const (
	RegionLevel   = 2 // policies that ask for a copy in each region
	ConvergeLevel = 3 // snapshots that forget no delta, and the rights that an open secret gives

	OwnLevel = ConvergeLevel // the highest one that this version supports
)

// LevelChange returns the change with which an admin raises the feature level.
func LevelChange(level uint64) Element {
	value, _ := EncodeFormat(level) // cannot fail for a number
	return Element{Key: FormatKey, Value: value}
}

// Lacking returns the members, and those that may return, whose version does not support a feature level.
func (a *Authority) Lacking(level uint64) (ids []peer.ID) {
	for _, m := range slices.Concat(a.Members(), a.Absentees()) {
		if m.Level < level {
			ids = append(ids, m.Peer)
		}
	}
	return ids
}

// DueLevel returns the feature level that an admin's peer writes by itself, or 0 if there is none. That is
// ConvergeLevel once nobody lacks it, or a level that has fallen because a charter's author had not heard of it.
func (a *Authority) DueLevel() (due uint64) {
	if a.level < ConvergeLevel && len(a.Lacking(ConvergeLevel)) == 0 {
		due = ConvergeLevel
	}

	for _, g := range a.grants {
		level, isRaise := g.what.(featureLevel)
		if isRaise && level <= OwnLevel && a.checkLevel(LevelChange(uint64(level))) == nil {
			due = max(due, uint64(level))
		}
	}
	return due
}

// raises returns the entries that count, and have raised the feature level.
func (r *rights) raises() []*grant {
	return slices.DeleteFunc(slices.Clone(r.counting), func(g *grant) bool { return g.Key != FormatKey })
}
