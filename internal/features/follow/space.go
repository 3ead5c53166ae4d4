package follow

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// No version goes because space is short. The watcher only says what the old ones take.

// oldVersions describes all versions of a source but the newest.
type oldVersions struct {
	count       int
	oldest      int // its number
	first, last time.Time
	bytes       uint64 // size of the files that the respective next version lacks
}

// noteSpace measures the old versions if space is short. passErr is the result of the last pass.
func (s source) noteSpace(ctx context.Context, passErr error) {
	var old oldVersions
	versions, err := s.pins(ctx)
	if err == nil && len(versions) > 1 && s.lacksSpace(versions[len(versions)-1], passErr) {
		old = s.measureOld(ctx, versions)
	}
	s.observe(s.watcher, func(o *observation) { o.old = old })
}

// lacksSpace reports whether the pass has found no room, or a holder of a version is nearly full.
func (s source) lacksSpace(newest pinset.Pin, passErr error) bool {
	if isForWantOfSpace(passErr) {
		return true
	}
	holders := s.cfg.Pins.Allocate(newest)
	return slices.ContainsFunc(s.cfg.Pins.Disks(), func(p pinset.Peer) bool {
		return slices.Contains(holders, p.ID) && p.Used > p.Lent-p.Lent/10
	})
}

func isForWantOfSpace(err error) bool {
	return errors.Is(err, pinset.ErrNoSpace) || errors.Is(err, pinset.ErrDiskFull)
}

func (s source) measureOld(ctx context.Context, versions []pinset.Pin) oldVersions {
	ctx, cancel := context.WithTimeout(ctx, time.Minute) // the next pass goes on from there
	defer cancel()
	n := len(versions) - 1
	old := oldVersions{count: n, oldest: versions[0].VersionNumber(), first: versions[0].Created, last: versions[n-1].Created}
	for i := range n {
		old.bytes += s.ownData(ctx, versions, i).Bytes
	}
	return old
}

// ownData returns the files that a version has, and the next one lacks. If it cannot compare the two,
// it returns the size of the whole version.
func (s source) ownData(ctx context.Context, versions []pinset.Pin, i int) Extent {
	l, err := s.lossBetween(ctx, versionPair{old: versions[i].CID, next: versions[i+1].CID})
	if err != nil {
		return Extent{Bytes: versions[i].Size}
	}
	return Extent{l.Files, l.Bytes}
}

func (old oldVersions) finding(name string) health.Finding {
	const day = "2 Jan 2006"
	return kindOldVersions.Found(health.Args{
		"source":   name,
		"size":     pinset.FormatSize(old.bytes),
		"versions": counted(old.count, "old version"),
		"number":   strconv.Itoa(old.oldest),
		"first":    old.first.Local().Format(day),
		"last":     old.last.Local().Format(day),
	}).About(name)
}
