package cbor

import (
	"errors"
	"reflect"
	"strings"

	"github.com/fxamacker/cbor/v2"
)

// ErrNotCanonical means that some bytes are not the canonical encoding of a value.
var ErrNotCanonical = errors.New("not canonical dag-cbor")

// RawMessage is a value in its encoded form.
type RawMessage = cbor.RawMessage

// Extra contains the fields of a record that this version of pinfold does not know. The
// keys of the map are the names of the fields.
type Extra map[string]RawMessage

var (
	enc = must(cbor.EncOptions{
		Sort:          cbor.SortLengthFirst,
		IndefLength:   cbor.IndefLengthForbidden,
		NilContainers: cbor.NilContainerAsEmpty,
	}.EncMode())
	dec       = decoder(cbor.ExtraDecErrorNone)
	strictDec = decoder(cbor.ExtraDecErrorUnknownField)
)

func decoder(extraErrors cbor.ExtraDecErrorCond) cbor.DecMode {
	return must(cbor.DecOptions{
		DupMapKey:         cbor.DupMapKeyEnforcedAPF,
		IndefLength:       cbor.IndefLengthForbidden,
		MaxNestedLevels:   maxNested,
		MaxArrayElements:  maxArray,
		MaxMapPairs:       maxPairs,
		DefaultMapType:    reflect.TypeFor[map[string]any](),
		UTF8:              cbor.UTF8RejectInvalid,
		FieldNameMatching: cbor.FieldNameMatchingCaseSensitive,
		ExtraReturnErrors: extraErrors,
	}.DecMode())
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err) // cannot happen, because the options are constant
	}
	return v
}

// Marshal returns the canonical encoding of v.
func Marshal(v any) ([]byte, error) { return enc.Marshal(v) }

// Unmarshal decodes b into v. Unlike Check, it accepts encodings that are not canonical.
func Unmarshal(b []byte, v any) error { return dec.Unmarshal(b, v) }

// MarshalWithExtra encodes a struct, and adds the unknown fields that UnmarshalWithExtra
// has returned.
func MarshalWithExtra(v any, extra Extra) ([]byte, error) {
	if len(extra) == 0 {
		return enc.Marshal(v)
	}
	known, err := enc.Marshal(v)
	if err != nil {
		return nil, err
	}

	all := make(map[string]RawMessage, len(extra)+8)
	if err := dec.Unmarshal(known, &all); err != nil {
		return nil, err
	}

	for k, raw := range extra {
		if _, exists := all[k]; !exists {
			all[k] = raw
		}
	}
	return enc.Marshal(all)
}

// UnmarshalWithExtra checks that b is canonical, and decodes it into the struct that v
// points to. It returns the fields in b that the struct does not have.
func UnmarshalWithExtra(b []byte, v any) (Extra, error) {
	if err := Check(b); err != nil {
		return nil, err
	}
	return UnmarshalTrusted(b, v)
}

// UnmarshalTrusted is like UnmarshalWithExtra, but does not check that b is canonical.
func UnmarshalTrusted(b []byte, v any) (Extra, error) {
	err := strictDec.Unmarshal(b, v)
	if _, hasUnknown := errors.AsType[*cbor.UnknownFieldError](err); !hasUnknown {
		return nil, err
	}
	if err := dec.Unmarshal(b, v); err != nil {
		return nil, err
	}

	var all map[string]RawMessage
	if err := dec.Unmarshal(b, &all); err != nil {
		return nil, err
	}

	for _, f := range reflect.VisibleFields(reflect.TypeOf(v).Elem()) {
		if name, _, _ := strings.Cut(f.Tag.Get("cbor"), ","); name != "" {
			delete(all, name)
		}
	}
	return all, nil
}
