package privacy

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/internal/dag/private"
	"github.com/pinfold/pinfold/pinset"
)

// A withdrawal names paths, sizes and hashes. For a private item, its records are therefore signed, encrypted for
// their maker, and stored as another kind. The state that the components use applies the functions in this file,
// so a context that decrypts sees ordinary records, and any other sees none.

const sealedRecords pinset.RecordKind[[]byte] = "sealed"

const sealedKind = "withdrawal" // for the signature

// SealedKey returns the key under which a record is stored.
func SealedKey(key string) string {
	if !strings.HasPrefix(key, pinset.WithdrawalPrefix) || !(pinset.Withdrawal{ID: pinset.WithdrawalOfKey(key)}).IsPrivate() {
		return key
	}
	return sealedRecords.Prefix() + strings.TrimPrefix(key, pinset.WithdrawalPrefix)
}

// Seal returns the changes to commit in place of some.
func (k *Keys) Seal(ops []pinset.Op) ([]pinset.Op, error) {
	if !slices.ContainsFunc(ops, func(op pinset.Op) bool { return SealedKey(op.Key) != op.Key }) {
		return ops, nil
	}

	ops = slices.Clone(ops)
	for i, op := range ops {
		ops[i].Key = SealedKey(op.Key)
		if ops[i].Key == op.Key || op.Value == nil {
			continue
		}
		signed, err := identity.Seal(k.member, sealedKind+op.Key, "", op.Value)
		if err != nil {
			return nil, err
		}
		encrypted, err := private.EncryptFor([]private.Recipient{{Key: k.own.Public}}, signed)
		stored, setErr := sealedRecords.Set("", encrypted)
		if err := errors.Join(err, setErr); err != nil {
			return nil, err
		}
		ops[i].Value = stored.Value
	}
	return ops, nil
}

// StoredRecords is the state below the encryption.
type StoredRecords interface {
	pinset.RecordReader
	Authority() *identity.Authority
}

// Records is like that method of the state, with the records that this user has sealed.
func (k *Keys) Records(ctx context.Context, state StoredRecords, prefix string) (map[string][]byte, error) {
	all, err := state.Records(ctx, prefix)
	if err != nil || prefix != pinset.WithdrawalPrefix {
		return all, err
	}
	maps.DeleteFunc(all, func(key string, _ []byte) bool { return SealedKey(key) != key }) // any writer can have made these
	if !private.IsDecrypting(ctx) {
		return all, nil
	}

	sealed, err := state.Records(ctx, sealedRecords.Prefix())
	own := append([]peer.ID{k.member.ID()}, membership.EarlierComputers(state.Authority(), k.member.ID())...)
	opened := map[string][]byte{}
	for id, encrypted := range sealedRecords.Decode(sealed) {
		key := pinset.WithdrawalPrefix + strings.TrimPrefix(sealedRecords.Key(id), sealedRecords.Prefix())
		signed, _, _ := private.Decrypt(k.All(), encrypted) // those of other members stay closed
		if signer, value, err := identity.Unseal(sealedKind+key, "", signed); err == nil && slices.Contains(own, signer) {
			opened[key] = value
		}
	}
	maps.Copy(opened, all)
	return opened, err
}
