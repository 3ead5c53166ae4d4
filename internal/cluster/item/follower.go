package item

import (
	"bytes"
	"context"
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

// Any writer can change a record, and could so empty a backup, or make it reveal a file. So a follower obeys only the
// withdrawals of which it has a copy in Config.FollowerFile. It also makes itself the author of their records,
// which is how its next computer knows them.

// Following describes the source of an item that only this peer scans.
type Following struct {
	Item        pinset.ItemKey
	IsPrivate   bool
	IsBeginning bool // whether this user begins to follow it with this scan, and so takes its withdrawals as they are
}

// ObeyedByFollower returns the withdrawals of Self, and those that the item had when she began to follow it.
func (s *Store) ObeyedByFollower(ctx context.Context, f Following) (pinset.Withdrawals, error) {
	if f.IsPrivate {
		ctx = s.As(ctx, Owner)
	}

	// With the lock, a scan that has read the records before their end cannot copy them after another has dropped them.
	s.copying.Lock()
	defer s.copying.Unlock()
	all, inForce, _, err := s.read(ctx)
	if err != nil {
		return nil, err
	}

	copies, err := s.currentCopies(ctx, f)
	if err != nil {
		return nil, err
	}
	for _, w := range inForce.Of(f.Item) {
		if w.IsPrivate() != f.IsPrivate {
			continue
		}
		for _, key := range all.keysOf(w.ID) {
			if f.IsBeginning || s.isWrittenBySelf(ctx, storedKey(key)) {
				copies[key] = all[key]
			}
		}
	}
	if err := s.saveCopies(copies); err != nil {
		return nil, err
	}

	obeyed := pinset.DecodeWithdrawals(copies).Of(f.Item)
	for _, w := range obeyed {
		s.standBy(ctx, w, all)
	}
	return obeyed, nil
}

// currentCopies returns the copies without those of the withdrawals that have ended for a follower.
func (s *Store) currentCopies(ctx context.Context, f Following) (records, error) {
	if s.copies == nil {
		s.copies = records{}
		raw, _ := os.ReadFile(s.cfg.FollowerFile) // after an error, the records of Self are copied again
		_ = json.Unmarshal(raw, &s.copies)
	}
	copies := records{}
	maps.Copy(copies, s.copies)
	if len(copies) == 0 {
		return copies, nil
	}

	ends, err := s.readEnds(ctx)
	for _, w := range pinset.DecodeWithdrawals(copies).Of(f.Item) {
		signers := ends.signers(w.ID)
		hasEndedMeanwhile := f.IsBeginning && len(signers) > 0 // if that end does not count, it is copied again
		if hasEndedMeanwhile || slices.ContainsFunc(signers, s.Self().Is) {
			for _, key := range copies.keysOf(w.ID) {
				delete(copies, key)
			}
		}
	}
	return copies, err
}

func (s *Store) saveCopies(copies records) error {
	if maps.EqualFunc(copies, s.copies, bytes.Equal) {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(s.cfg.FollowerFile), 0o700); err != nil {
		return err
	}

	raw, _ := json.Marshal(copies) // cannot fail for bytes
	if err := disk.WriteFile(s.cfg.FollowerFile, raw); err != nil {
		return err
	}
	s.copies = copies
	return nil
}

// standBy writes the records of an obeyed withdrawal again, unless the state has them from Self.
func (s *Store) standBy(ctx context.Context, w pinset.Withdrawal, stored records) {
	var ops []pinset.Op
	for _, key := range s.copies.keysOf(w.ID) {
		if !bytes.Equal(stored[key], s.copies[key]) || !s.isWrittenBySelf(ctx, storedKey(key)) {
			ops = append(ops, pinset.Op{Key: key, Value: s.copies[key]})
		}
	}
	if len(ops) > 0 {
		_ = s.commit(ctx, ops) // the copy counts, and the next scan tries again
	}
}
