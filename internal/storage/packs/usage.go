package packs

// Usage says what a Store takes of its disk, in bytes.
type Usage struct {
	Data        int64 // the blocks; what Rebuild has not read yet counts in full
	Files       int64 // the packs and the index
	Dead        int64 // the part of Files that no block needs
	Reclaimable int64 // the part of Dead that Reclaim would free
	Unread      int64 // what Rebuild still has to read
	Scratch     int64 // the most that the rewrite of one pack writes
}

const (
	// MinUnit is the unit of most disks.
	MinUnit = 4096

	entryCost = 256 // more than an entry takes in the index, twice; see index.size

	// Reclaim writes at most this many bytes for each one that it frees.
	maxAmplification = 256
)

func onDisk(size, unit int64) int64 { return (size + unit - 1) / unit * unit }

// MaxCost returns the most by which Append raises Usage.Files, besides the block's size.
func (s *Store) MaxCost() int64 { return s.cfg.Unit + maxHead + entryCost }

// Usage is quick.
func (s *Store) Usage() Usage {
	s.mu.RLock()
	defer s.mu.RUnlock()
	u := s.usage
	u.Files += s.indexSize + entryCost*int64(len(s.changes))
	if s.isOverdue(s.last.Debt) {
		u.Reclaimable = 0
	}
	return u
}

// isIndexed reports whether the index knows all that the pack contains.
func (p *pack) isIndexed() bool { return p.Indexed >= p.Size }

// dead returns how many bytes of the file belong to no block.
func (p *pack) dead() int64 {
	switch {
	case !p.isIndexed():
		return 0
	case p.Blocks == 0:
		return onDisk(p.Size, p.unit)
	case p.HasDead:
		return max(1, p.Size-p.Live-int64(len(header)))
	}
	return max(0, p.Size-p.Live-int64(len(header)))
}

// canShrink reports whether a rewrite would probably get rid of the pack.
func (p *pack) canShrink() bool { return p.isIndexed() && (p.Blocks == 0 || p.Live != p.stuckAt) }

func (p *pack) isWorthRewriting() bool { return p.canShrink() && p.dead()*maxAmplification >= p.Live }

// add adds a pack, or subtracts it.
func (u *Usage) add(p *pack, sign int64) {
	u.Data += sign * min(p.Size, p.Data+p.Size-p.Indexed)
	u.Files += sign * onDisk(p.Size, p.unit)
	u.Dead += sign * p.dead()
	if p.isWorthRewriting() {
		u.Reclaimable += sign * p.dead()
	}
	if p.scanErr == nil {
		u.Unread += sign * (p.Size - p.Indexed)
	}
	if p.canShrink() && p.Blocks > 1 { // a single block leaves nothing to copy when it dies
		u.Scratch = max(u.Scratch, p.Live)
	}
}

// edit calls a function that changes a pack. s.writeMu and s.mu must be held.
func (s *Store) edit(p *pack, change func()) {
	s.usage.add(p, -1)
	change()
	s.usage.add(p, 1)
	s.unsaved[p.number] = p
}

// addPack adds an empty pack. s.writeMu and s.mu must be held.
func (s *Store) addPack(name string) *pack {
	s.last.LastPack++
	p := &pack{packRecord: packRecord{Name: name}, number: s.last.LastPack, unit: s.cfg.Unit}
	s.packs[p.number], s.unsaved[p.number] = p, p
	return p
}

// dropPack forgets a pack whose file is gone. s.writeMu and s.mu must be held.
func (s *Store) dropPack(p *pack) {
	s.usage.add(p, -1)
	delete(s.packs, p.number)
	s.unsaved[p.number] = nil
	s.unrecorded[p.Name] = 0
}

// recount lets Usage.Scratch fall. s.mu must be held.
func (s *Store) recount() {
	s.usage = Usage{}
	for _, p := range s.packs {
		s.usage.add(p, 1)
	}
}
