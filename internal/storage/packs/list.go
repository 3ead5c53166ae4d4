package packs

import (
	"maps"
	"slices"
)

// The index lies beside the packs, so a backup takes both back in time together. Therefore the user keeps a list of
// the packs elsewhere: their names, with their synced lengths. A foreign pack enters it when all of it has been read.

// list notes the synced length of a pack for the list. s.mu must be held.
func (s *Store) list(p *pack) {
	if !p.IsForeign && p.synced > 0 {
		s.unrecorded[p.Name] = p.synced
	}
}

// Unrecorded returns the changes that the user's list lacks. The length 0 takes a pack out. The user must store them
// with whatever relies on a synced block, and then call Recorded.
func (s *Store) Unrecorded() map[string]int64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return maps.Clone(s.unrecorded)
}

// Recorded says that a result of Unrecorded is stored durably.
func (s *Store) Recorded(changes map[string]int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, length := range changes {
		if s.unrecorded[name] == length {
			delete(s.unrecorded, name)
		}
	}
}

// renewList makes the list that Open has got fit the packs. s.mu must be held.
func (s *Store) renewList() {
	s.unrecorded = map[string]int64{}
	for name := range s.cfg.Listed {
		s.unrecorded[name] = 0
	}
	for _, p := range s.packs {
		s.list(p)
	}
	maps.DeleteFunc(s.unrecorded, func(name string, length int64) bool { return s.cfg.Listed[name] == length })
	s.cfg.Listed = nil
}

// IsWhole reports whether the disk has all bytes that were synced. Ask when it has been away.
func (s *Store) IsWhole() bool {
	return !slices.ContainsFunc(s.snapshot(), func(p pack) bool { return p.Blocks > 0 && s.checkLength(p.number, p.synced) != nil })
}
