package privacy

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/libp2p/go-libp2p/core/peer"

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
