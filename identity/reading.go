package identity

import (
	"maps"
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/text/cbor"
)

// ReadingSeed returns the secret of the member's key for private items. It follows from the seed, and not from the
// scalar of Ed25519, which a quantum computer gets from the peer ID.
func (k Key) ReadingSeed() []byte { return RendezvousKey(k.Seed()).derive("pinfold/reading/1") }

// These fields are newer than version 1 of the format, like shareKeysField.
const (
	readerField  = "reader"
	readingField = "reading"
)

// Reading is what a member says about its keys for private items.
type Reading struct {
	Key        string   `cbor:"key,omitempty"`      // ID of its own key
	MoreKeys   []string `cbor:"morekeys,omitempty"` // IDs of the keys that it has taken from sheets
	IsSaved    bool     `cbor:"keysaved,omitempty"` // whether its own key also exists on a sheet or another disk
	HasPrivate bool     `cbor:"private,omitempty"`  // whether it has ever added a private item

	SavedKeys []string `cbor:"savedkeys,omitempty"` // IDs of all its keys that exist on a sheet or another disk
}

// Keys returns the IDs of all keys of the member.
func (r Reading) Keys() []string { return append([]string{r.Key}, r.MoreKeys...) }

// Saved returns the IDs of those keys that outlive the member's computer. A record without SavedKeys names them all or none.
func (r Reading) Saved() []string {
	if r.IsSaved && len(r.SavedKeys) == 0 {
		return r.Keys()
	}
	return r.SavedKeys
}

// Reading returns zero for a member with an older program.
func (r Record) Reading() (out Reading) {
	if raw, exists := r.extra[readingField]; !exists || cbor.Unmarshal(raw, &out) != nil {
		return Reading{}
	}
	return out
}

// ReadingKey returns the public key with which others make the member a reader, or "".
func (r Record) ReadingKey() (public string) {
	_ = cbor.Unmarshal(r.extra[readerField], &public) // any other value counts as none
	return public
}

// WithReading returns the record with other results of ReadingKey and Reading.
func (r Record) WithReading(public string, reading Reading) Record {
	extra := cbor.Extra{} // copies of a record share the old map
	maps.Copy(extra, r.extra)
	extra[readerField], _ = cbor.Marshal(public) // cannot fail for these types
	extra[readingField], _ = cbor.Marshal(reading)
	r.extra = extra
	return r
}

// HasPrivate reports whether a present or former member has ever added a private item.
func (a *Authority) HasPrivate() bool {
	return slices.ContainsFunc(a.EverMembers(), func(id peer.ID) bool {
		r, _ := a.LastRecord(id)
		return r.Reading().HasPrivate
	})
}
