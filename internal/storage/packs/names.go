package packs

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// openSuffix ends the name of a pack that can still grow.
const openSuffix = "-open" + suffix

// packName matches the names that a store gives: a run, a number, and "open" or the length. Format 5 has neither.
var packName = regexp.MustCompile(`^([a-z2-7]{16}-(\d+))(-open|-\d+)?\.car$`)

// newRun returns the beginning of names that no other store uses. FAT does not tell upper from lower case.
func newRun() string { return strings.ToLower(rand.Text()[:16]) + "-" }

func isOpenName(name string) bool { return strings.HasSuffix(name, openSuffix) }

// isOfLastRun reports whether the last run has begun a pack after its last save.
func (r saveRecord) isOfLastRun(name string) bool {
	parts := packName.FindStringSubmatch(name)
	if parts == nil || r.Run == "" || !strings.HasPrefix(name, r.Run) {
		return false
	}
	number, _ := strconv.ParseUint(parts[2], 10, 64) // too many digits give the greatest number
	return number > r.LastPack
}

// folder has the sizes of the packs on the disk, by name.
type folder map[string]int64

// follow returns the names that some packs with the given lengths have now, and leaves out those that are gone. A
// crash can have come between a rename and its record.
func (f folder) follow(lengths map[string]int64) map[string]string {
	now := map[string]string{}
	longest := map[string]string{} // by run and number
	for name, size := range f {
		if _, isKnown := lengths[name]; isKnown {
			now[name] = name
		} else if parts := packName.FindStringSubmatch(name); parts != nil && size >= f[longest[parts[1]]] {
			longest[parts[1]] = name
		}
	}

	for name, length := range lengths {
		if parts := packName.FindStringSubmatch(name); parts != nil && now[name] == "" {
			if renamed := longest[parts[1]]; renamed != "" && f[renamed] >= length {
				now[name] = renamed
				delete(longest, parts[1])
			}
		}
	}
	return now
}

// nameFinished gives the packs that no longer grow their lengths. After an error, as from a reader on Windows, the
// next save tries again. s.writeMu must be held.
func (s *Store) nameFinished() {
	growing := slices.Concat(s.open, slices.Collect(maps.Values(s.lanes)))
	isRenamed := false
	for _, p := range s.packs {
		if isOpenName(p.Name) && !slices.Contains(growing, p) {
			isRenamed = s.rename(p) == nil || isRenamed
		}
	}
	if isRenamed {
		_ = syncDir(s.fs, s.path("")) // follow finds either name
	}
}

func (s *Store) rename(p *pack) error {
	info, err := s.fs.Stat(s.path(p.Name))
	if err = cmp.Or(err, s.cfg.Check()); err != nil {
		return err
	}
	name := fmt.Sprint(strings.TrimSuffix(p.Name, openSuffix), "-", info.Size(), suffix)
	if _, err := s.fs.Stat(s.path(name)); !errors.Is(err, fs.ErrNotExist) { // a backup of the same pack was merged in
		name = fmt.Sprintf("%s%06d-%d%s", newRun(), p.number, info.Size(), suffix)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.fs.Rename(s.path(p.Name), s.path(name)); err != nil {
		return err
	}
	s.unrecorded[p.Name] = 0
	s.edit(p, func() { p.Name = name })
	s.list(p)
	return nil
}

// withPath calls f with the path of a pack, and again if the pack was renamed meanwhile.
func (s *Store) withPath(number uint64, f func(path string) error) error {
	for tried, err := "", error(nil); ; {
		s.mu.RLock()
		name := ""
		if p := s.packs[number]; p != nil {
			name = p.Name
		}
		s.mu.RUnlock()

		switch name {
		case "":
			return ErrNotFound
		case tried:
			return err
		}
		if tried, err = name, f(s.path(name)); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
}
