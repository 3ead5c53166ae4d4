package pinset

import (
	"strings"

	"github.com/pinfold/pinfold/internal/text/cbor"
)

// RecordPrefix is the beginning of every record's key. A key has the form /r/KIND/ID, where KIND
// consists of lower-case letters, and ID is in base32 (lower case, no padding).
const RecordPrefix = "/r/"

// MaxRecordID is the maximum length of a record's ID, in bytes.
const MaxRecordID = 200

// RecordKind names the records of one feature in the replicated state. Writers may set and
// remove records. Only the feature reads their values, which are T in CBOR. Peers do not check
// the values, so the feature must expect anything.
type RecordKind[T any] string

// UnknownFields holds the fields that a newer version of pinfold has added to a record. A type
// whose records are read, changed and written again embeds it, so that these fields stay.
type UnknownFields struct{ extra cbor.Extra }

func (u *UnknownFields) unknown() *cbor.Extra { return &u.extra }

type keepsUnknown interface{ unknown() *cbor.Extra }

// Prefix returns the beginning of the keys of all records of this kind.
func (k RecordKind[T]) Prefix() string { return RecordPrefix + string(k) + "/" }

// Key returns the key of a record.
func (k RecordKind[T]) Key(id string) string {
	return k.Prefix() + ownerCode.EncodeToString([]byte(id))
}

// Set returns the change that adds or replaces a record.
func (k RecordKind[T]) Set(id string, v T) (Op, error) {
	var extra cbor.Extra
	if u, ok := any(&v).(keepsUnknown); ok {
		extra = *u.unknown()
	}
	value, err := cbor.MarshalWithExtra(v, extra)
	return Op{Key: k.Key(id), Value: value}, err
}

// Remove returns the change that removes a record.
func (k RecordKind[T]) Remove(id string) Op { return Op{Key: k.Key(id)} }

// Decode returns the records of this kind among the given entries, by their IDs. It leaves out
// values that are not a T.
func (k RecordKind[T]) Decode(entries map[string][]byte) map[string]T {
	out := make(map[string]T, len(entries))
	for key, value := range entries {
		var v T
		if kind, id, err := ParseRecordKey(key); err == nil && kind == string(k) && decodeRecord(value, &v) == nil {
			out[id] = v
		}
	}
	return out
}

func decodeRecord(value []byte, v any) (err error) {
	if u, ok := v.(keepsUnknown); ok {
		*u.unknown(), err = cbor.UnmarshalTrusted(value, v)
		return err
	}
	return cbor.Unmarshal(value, v)
}

// ParseRecordKey is the inverse of RecordKind.Key. It returns an error for every other text.
func ParseRecordKey(key string) (kind, id string, err error) {
	rest, isRecord := strings.CutPrefix(key, RecordPrefix)
	kind, code, _ := strings.Cut(rest, "/")
	raw, err := ownerCode.DecodeString(code)
	if !isRecord || err != nil || kind == "" || strings.Trim(kind, "abcdefghijklmnopqrstuvwxyz") != "" || RecordKind[any](kind).Key(string(raw)) != key {
		return "", "", Invalid("key %q is not the key of a record", key)
	}
	if len(raw) == 0 {
		return "", "", Invalid("key %q: the record has no name", key)
	}
	return kind, string(raw), text("name", string(raw), MaxRecordID)
}
