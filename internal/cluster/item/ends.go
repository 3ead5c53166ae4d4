package item

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/pinset"
)

// An export or a backup can bring back the records of a withdrawal that has ended. So its end is a record, too. That has
// a signature of its own, because an import makes the importer the author of all records.

// The ID of a record is that of its withdrawal, a space and its signer. The value is an envelope with the first of these.
const endRecords pinset.RecordKind[[]byte] = "withdrawalend"

const endKind = "withdrawalend" // for the signature

// ends has the envelopes by the IDs of their withdrawals.
type ends map[string][][]byte

func decodeEnds(entries map[string][]byte) ends {
	all := ends{}
	for name, envelope := range endRecords.Decode(entries) {
		id, _, _ := strings.Cut(name, " ")
		all[id] = append(all[id], envelope)
	}
	return all
}

func (s *Store) readEnds(ctx context.Context) (ends, error) {
	entries, err := s.cfg.State.Records(ctx, endRecords.Prefix())
	return decodeEnds(entries), err
}

// signers returns who has signed the end of a withdrawal.
func (e ends) signers(id string) (signers []peer.ID) {
	for _, envelope := range e[id] {
		if signer, signed, err := identity.Unseal(endKind, "", envelope); err == nil && string(signed) == id {
			signers = append(signers, signer)
		}
	}
	return signers
}

// ender says who has signed the end of a withdrawal.
type ender struct {
	isSelf, isMaker, isAdmin bool
	isFollower               bool // whether a source of that member has made a version of the item

	isPrivate      bool // whether the withdrawal is
	followerStands bool // whether a follower of the item is the author of the withdrawal's records
}

func (e ender) counts() bool {
	switch {
	case e.isSelf:
		return true
	case e.isPrivate: // nobody else can know what it is about
		return false
	case e.isFollower:
		return true
	case e.followerStands: // nobody else decides what her backup leaves out, and she would write the records again
		return false
	}
	return e.isMaker || e.isAdmin
}

// hasEnded judges a withdrawal in the state.
func (s *Store) hasEnded(ctx context.Context, w pinset.Withdrawal, all ends) (bool, error) {
	if len(all[w.ID]) == 0 {
		return false, nil
	}
	author, _, _ := s.cfg.State.Origin(ctx, storedKey(w.FirstKey())) // after an error, no follower stands by it
	return s.judgeEnds(ctx, w, all, author)
}

func (s *Store) judgeEnds(ctx context.Context, w pinset.Withdrawal, all ends, author peer.ID) (bool, error) {
	it, err := pinset.FindItem(ctx, s.cfg.State, w.Item)
	a := s.cfg.State.Authority()
	computersOf := func(id peer.ID) []peer.ID { return append(membership.Computers(a, id), id) }
	var followers []peer.ID
	for _, v := range it.Versions {
		for _, id := range BackupMakers(a, v) {
			if !slices.Contains(followers, id) {
				followers = append(followers, computersOf(id)...)
			}
		}
	}

	return slices.ContainsFunc(all.signers(w.ID), func(signer peer.ID) bool {
		return ender{
			isSelf: s.Self().Is(signer), isMaker: slices.Contains(computersOf(w.By), signer), isAdmin: a.IsAdmin(signer),
			isFollower: slices.Contains(followers, signer), isPrivate: w.IsPrivate(), followerStands: slices.Contains(followers, author),
		}.counts()
	}), err
}

// End ends a withdrawal, and deletes its records. The caller must check that Self may do so.
func (s *Store) End(ctx context.Context, w pinset.Withdrawal) error {
	all, _, _, err := s.read(ctx)
	if err != nil {
		return err
	}

	// The other members cannot tell that a new key has succeeded an evicted one, so the maker's key signs if it is here.
	key := s.Self().keyOf(w.By)
	envelope, err := identity.Seal(key, endKind, "", []byte(w.ID))
	if err != nil {
		return err
	}
	end, err := endRecords.Set(fmt.Sprint(w.ID, " ", key.ID()), envelope)
	if err != nil {
		return err
	}
	return s.commit(ctx, all.deletions(w), end)
}

func (r records) deletions(w pinset.Withdrawal) (ops []pinset.Op) {
	for _, key := range r.keysOf(w.ID) {
		ops = append(ops, pinset.Op{Key: key})
	}
	return ops
}

// DeleteEnded deletes the records that have returned after their end, because older members would obey them.
func (s *Store) DeleteEnded(ctx context.Context) error {
	all, _, ended, err := s.read(s.As(ctx, Owner))
	if err != nil {
		return err
	}
	for _, w := range ended {
		if err := s.commit(ctx, all.deletions(w)); err != nil {
			return err
		}
	}
	return nil
}

// WithoutEnded returns the records of an export without those of the withdrawals that have ended since.
func (s *Store) WithoutEnded(ctx context.Context, exported map[string][]byte) (map[string][]byte, error) {
	all, err := s.readEnds(ctx)
	if err != nil {
		return nil, err
	}

	hasEnded := map[string]bool{}
	for id := range all { // this covers sealed records, too
		hasEnded[id] = slices.ContainsFunc(all.signers(id), s.Self().Is)
	}
	for _, w := range pinset.DecodeWithdrawals(exported) {
		if len(all[w.ID]) == 0 {
			continue
		}
		if hasEnded[w.ID], err = s.judgeEnds(ctx, w, all, ""); err != nil {
			return nil, err
		}
	}

	exported = maps.Clone(exported)
	maps.DeleteFunc(exported, func(key string, _ []byte) bool {
		isOfWithdrawal := strings.HasPrefix(key, pinset.WithdrawalPrefix) || strings.HasPrefix(key, sealedRecords.Prefix())
		return isOfWithdrawal && hasEnded[pinset.WithdrawalOfKey(key)]
	})
	return exported, nil
}
