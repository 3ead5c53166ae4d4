package privacy

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/internal/dag/private"
	"github.com/pinfold/pinfold/internal/text/shell"
	"github.com/pinfold/pinfold/pinset"
)

// Any writer can replay a record, and a backup brings back an old file. Her signature on a version cannot be forged. So
// her newest version can take a reader away from either, and never adds one.

// withoutRemoved returns the stored readers of an item, except those whom a later version of hers leaves out.
func (s *Service) withoutRemoved(ctx context.Context, it pinset.Item, stored record) []private.Recipient {
	isInPin := func(r private.Recipient) bool {
		return slices.Contains(it.Newest().ReadingKeys(), private.KeyID(r.Key))
	}
	if !slices.ContainsFunc(stored.Readers, func(r private.Recipient) bool { return !isInPin(r) }) {
		return stored.Readers
	}

	_, signed := s.NewestOwn(ctx, it.Versions)
	if !signed.Time.After(stored.Named) {
		return stored.Readers
	}
	return slices.DeleteFunc(slices.Clone(stored.Readers), func(r private.Recipient) bool { return signed.Readers[private.KeyID(r.Key)] == "" })
}

// stillReading returns those of a record's readers who are members, and open her newest version.
func (s *Service) stillReading(ctx context.Context, it pinset.Item, recorded []peer.ID) []peer.ID {
	if len(recorded) == 0 {
		return nil
	}
	_, signed := s.NewestOwn(ctx, it.Versions)
	opening := slices.Collect(maps.Values(signed.Readers))
	return slices.DeleteFunc(recorded, func(id peer.ID) bool { return !s.members.IsMember(id) || !slices.Contains(opening, id) })
}

// describeChoices returns some choices as the options of a command.
func describeChoices(name string, patterns, readers []string) string {
	options := []string{"--name", shell.Word(name)}
	for _, pattern := range patterns {
		options = append(options, "--ignore", shell.Word(pattern))
	}
	if len(readers) > 0 {
		options = append(options, "--readers", shell.Word(strings.Join(readers, ",")))
	}
	return strings.Join(options, " ")
}

// latestSigned returns the latest time that she has signed for an item, as far as its versions can be read.
func (s *Service) latestSigned(ctx context.Context, it pinset.Item) (at time.Time) {
	versions := it.Versions
	if stored, _ := s.store.load(it.Key.ID); !stored.Signed.IsZero() { // the times have risen since then
		at = stored.Signed
		versions = versions[max(0, len(versions)-1):]
	}

	for _, v := range versions {
		if signed, err := s.open(ctx, v, item.Owner); err == nil {
			at = latest(at, signed.Time)
		}
	}
	return at
}

// nextTime returns the present, unless the clock is behind an earlier time. Readers take the latest signature for her newest version.
func (s *Service) nextTime(earlier time.Time) time.Time {
	return latest(s.cfg.Clock.Now().Round(0), earlier.Add(time.Nanosecond))
}

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }

// ReadersOf returns the members besides its maker that can open a version. If this computer makes the item's versions,
// these are the readers of the next one, which no other member can change.
func (s *Service) ReadersOf(v pinset.Pin, maker peer.ID) (ids []peer.ID) {
	if s.store.has(v.ID()) {
		stored, _ := s.store.load(v.ID()) // the next scan reports the error
		return Plan{Others: stored.Readers}.OtherIDs()
	}

	for _, m := range s.members.Authority().Members() {
		if m.Peer != maker && slices.Contains(v.ReadingKeys(), m.Reading().Key) {
			ids = append(ids, m.Peer)
		}
	}
	return ids
}
