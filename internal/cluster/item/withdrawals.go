package item

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/dag/private"
	"github.com/pinfold/pinfold/pinset"
)

// A withdrawal names paths, sizes and hashes. For a private item, its records are therefore signed, encrypted for
// their maker, and stored as another kind.

const sealedRecords pinset.RecordKind[[]byte] = "sealed"

const sealedKind = "withdrawal" // for the signature

// RecordPrefixes has the beginnings of the keys of all records that belong to withdrawals.
var RecordPrefixes = []string{pinset.WithdrawalPrefix, sealedRecords.Prefix(), endRecords.Prefix()}

// records has the records of withdrawals. Sealed ones are open, and have the keys of plain ones.
type records map[string][]byte

// keysOf returns the keys that belong to one withdrawal.
func (r records) keysOf(id string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(r)), func(key string) bool { return pinset.WithdrawalOfKey(key) != id })
}

// storedKey returns the key that the state has for one in records.
func storedKey(key string) string {
	if !(pinset.Withdrawal{ID: pinset.WithdrawalOfKey(key)}).IsPrivate() {
		return key
	}
	return sealedRecords.Prefix() + strings.TrimPrefix(key, pinset.WithdrawalPrefix)
}

// Withdrawals returns those that are in force and that a reader can open, the oldest first.
func (s *Store) Withdrawals(ctx context.Context, who Who) (pinset.Withdrawals, error) {
	_, inForce, _, err := s.read(s.As(ctx, who))
	return inForce, err
}

// read returns the records that the caller can open, and their withdrawals.
func (s *Store) read(ctx context.Context) (all records, inForce, ended pinset.Withdrawals, err error) {
	if all, err = s.cfg.State.Records(ctx, pinset.WithdrawalPrefix); err != nil {
		return nil, nil, nil, err
	}
	maps.DeleteFunc(all, func(key string, _ []byte) bool { return storedKey(key) != key }) // any writer can have made these

	if private.IsDecrypting(ctx) {
		opened, _, err := s.openSealed(ctx)
		if err != nil {
			return nil, nil, nil, err
		}
		maps.Copy(opened, all)
		all = opened
	}
	if len(all) == 0 {
		return all, nil, nil, nil
	}

	ends, err := s.readEnds(ctx)
	if err != nil {
		return nil, nil, nil, err
	}
	for _, w := range pinset.DecodeWithdrawals(all) {
		switch hasEnded, err := s.hasEnded(ctx, w, ends); {
		case err != nil:
			return nil, nil, nil, err
		case hasEnded:
			ended = append(ended, w)
		default:
			inForce = append(inForce, w)
		}
	}
	return all, inForce, ended, nil
}

// openSealed returns the sealed records of Self, and the stored keys of those that no key of this computer opens.
func (s *Store) openSealed(ctx context.Context) (opened records, closed []string, err error) {
	sealed, err := s.cfg.State.Records(ctx, sealedRecords.Prefix())
	opened = records{}
	keys := s.cfg.Keyring().Keys()
	for id, encrypted := range sealedRecords.Decode(sealed) {
		stored := sealedRecords.Key(id)
		signed, opener, notOpened := private.Decrypt(keys, encrypted)
		if notOpened != nil {
			closed = append(closed, stored)
			continue
		}

		key := pinset.WithdrawalPrefix + strings.TrimPrefix(stored, sealedRecords.Prefix())
		signer, value, forged := identity.Unseal(sealedKind+key, "", signed)
		if forged == nil && s.isOwnSeal(ctx, stored, signer, opener.ID != keys[0].ID) {
			opened[key] = value
		}
	}
	return opened, closed, err
}

// isOwnSeal reports whether a record that opens with one of her keys is hers. Any writer can encrypt one for these.
func (s *Store) isOwnSeal(ctx context.Context, storedKey string, signer peer.ID, isForEarlierKey bool) bool {
	a := s.cfg.State.Authority()
	switch {
	case s.Self().Is(signer):
		return true
	case a.EverMember(signer), !isForEarlierKey:
		return false
	}

	// It is from an earlier cluster, whose signers nobody knows here. So it is as good as whoever has imported it.
	importer, _, err := s.cfg.State.Origin(ctx, storedKey)
	return err == nil && (s.Self().Is(importer) || a.IsAdmin(importer))
}

func (s *Store) isWrittenBySelf(ctx context.Context, storedKey string) bool {
	author, _, err := s.cfg.State.Origin(ctx, storedKey)
	return err == nil && s.Self().Is(author)
}

// MayBeOwn reports whether Self has made a withdrawal, or may have done so in an earlier cluster, with another key.
func (s *Store) MayBeOwn(w pinset.Withdrawal) bool {
	return s.Self().Is(w.By) || !s.cfg.State.Authority().EverMember(w.By)
}

// OwnWithdrawals returns those that this user has made, from all items. Any writer can put her name into a record, so its author decides.
func (s *Store) OwnWithdrawals(ctx context.Context) (pinset.Withdrawals, error) {
	all, err := s.Withdrawals(ctx, Owner)
	return slices.DeleteFunc(all, func(w pinset.Withdrawal) bool {
		if w.IsPrivate() { // it has her signature
			return false
		}
		author, _, err := s.cfg.State.Origin(ctx, w.FirstKey())
		isTrusted := err == nil && (s.Self().Is(author) || s.cfg.State.Authority().IsAdmin(author)) // an admin can have imported it
		return !isTrusted || !s.MayBeOwn(w)
	}), err
}

// HasClosedWithdrawals reports whether Self has withdrawn from private items with a key that this computer lacks.
// Nothing shows from which items.
func (s *Store) HasClosedWithdrawals(ctx context.Context) (bool, error) {
	_, closed, err := s.openSealed(ctx)
	return slices.ContainsFunc(closed, func(key string) bool { return s.isWrittenBySelf(ctx, key) }), err
}

// Record stores a withdrawal, in one delta with some other changes.
func (s *Store) Record(ctx context.Context, w pinset.Withdrawal, with ...pinset.Op) error {
	ops, err := w.Records()
	if err != nil {
		return err
	}
	return s.commit(ctx, ops, with...)
}

// commit stores changes of records, which it seals where that is needed, and some other changes as they are.
func (s *Store) commit(ctx context.Context, changes []pinset.Op, others ...pinset.Op) error {
	ops := slices.Clone(others)
	for _, op := range changes {
		stored, err := s.seal(op)
		if err != nil {
			return err
		}
		ops = append(ops, stored)
	}
	_, err := s.cfg.State.Commit(ctx, ops...)
	return err
}

func (s *Store) seal(op pinset.Op) (pinset.Op, error) {
	key := storedKey(op.Key)
	if key == op.Key || op.Value == nil {
		return pinset.Op{Key: key, Value: op.Value}, nil
	}

	signed, err := identity.Seal(s.cfg.Key, sealedKind+op.Key, "", op.Value)
	if err != nil {
		return op, err
	}
	encrypted, err := private.EncryptFor([]private.Recipient{{Key: s.cfg.Keyring().Keys()[0].Public}}, signed)
	if err != nil {
		return op, err
	}
	sealed, err := sealedRecords.Set("", encrypted)
	return pinset.Op{Key: key, Value: sealed.Value}, err
}
