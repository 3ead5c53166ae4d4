package item

import (
	"context"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/dag/private"
	"github.com/pinfold/pinfold/pinset"
)

// ChoiceRecords has what each user has chosen for her items; see package privacy. Only her own keys open a record.
const ChoiceRecords pinset.RecordKind[[]byte] = "choices"

const choicesKind = "choices" // for the signature

// SealChoices returns the change that stores a record of ChoiceRecords.
func (s *Store) SealChoices(id string, value []byte) (pinset.Op, error) {
	signed, err := identity.Seal(s.cfg.Key, choicesKind+id, "", value)
	if err != nil {
		return pinset.Op{}, err
	}

	var readers []private.Recipient
	for _, key := range s.cfg.Keyring().Keys() {
		readers = append(readers, private.Recipient{Key: key.Public})
	}
	encrypted, err := private.EncryptFor(readers, signed)
	if err != nil {
		return pinset.Op{}, err
	}
	return ChoiceRecords.Set(id, encrypted)
}

// OpenChoices is the inverse of SealChoices. It returns nil unless the record is this user's.
func (s *Store) OpenChoices(ctx context.Context, id string, encrypted []byte) []byte {
	keys := s.cfg.Keyring().Keys()
	signed, opener, err := private.Decrypt(keys, encrypted)
	if err != nil {
		return nil
	}

	signer, value, err := identity.Unseal(choicesKind+id, "", signed)
	if err != nil || !s.isOwnSeal(ctx, ChoiceRecords.Key(id), signer, opener.ID != keys[0].ID) {
		return nil
	}
	return value
}
