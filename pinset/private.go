package pinset

import (
	"bytes"
	"slices"
	"strings"

	"github.com/pinfold/pinfold/internal/text/cbor"
)

const privateField = "private" // newer than version 1 of the format, like omittedField

// privateRecord names its CID, as omittedRecord does. Any writer can change it, so it serves only to count, to show and to refuse.
type privateRecord struct {
	CID  []byte   `cbor:"cid"`
	Keys []string `cbor:"keys"`
}

// IsPrivate reports whether a pin says that its item is encrypted. An older member passes that on to the versions that it makes.
func (p Pin) IsPrivate() bool { return p.extra[privateField] != nil }

// ReadingKeys returns the IDs of the keys that open this version. It is nil unless the pin says so about its own CID.
func (p Pin) ReadingKeys() []string {
	var r privateRecord
	if !p.IsPrivate() || cbor.Unmarshal(p.extra[privateField], &r) != nil || !bytes.Equal(r.CID, V1(p.CID).Bytes()) {
		return nil
	}
	return r.Keys
}

// AsPrivate returns a copy of p that some keys open, and that names no files. Set the CID first.
func (p Pin) AsPrivate(keys []string) Pin {
	raw, _ := cbor.Marshal(privateRecord{V1(p.CID).Bytes(), keys}) // cannot fail for bytes and strings
	p.extra = withField(p.extra, privateField, raw)
	return p.WithChanged(p.ChangedFiles())
}

// KeyCopies returns in how many places a key of this version exists; see identity.Authority.KeyPlaces.
func (p Pin) KeyCopies(byKey map[string][]string) int {
	var places []string
	for _, id := range p.ReadingKeys() {
		places = append(places, byKey[id]...)
	}
	slices.Sort(places)
	return len(slices.Compact(places))
}

// PrivateWithdrawal begins the ID of a withdrawal from a private item.
const PrivateWithdrawal = "private-"

// IsPrivate reports whether the records of a withdrawal are encrypted.
func (w Withdrawal) IsPrivate() bool { return strings.HasPrefix(w.ID, PrivateWithdrawal) }
