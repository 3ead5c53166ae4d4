package pinset

import (
	"encoding/json"
	"errors"

	"github.com/pinfold/pinfold/internal/cbor"
)

// Lenient is the type of a field that is newer than version 1 of the format, in a pin, the policy or
// a member record. Version 1 accepts any value in a field that it does not know. A plain T would make
// this version refuse some of those deltas, and the members would never agree again. So a Lenient
// keeps the bytes of any value, and only Get decodes them.
//
// T is a bool, an integer, a string, or a slice or struct of these. If not every T is allowed, give T
// the method Validate() error. The zero Lenient is a missing field, so its tags need "omitzero".
//
// In JSON, a Lenient is a T. A value that would not survive as a T is {"cbor": BASE64}, because the
// signature of an export covers its bytes.
type Lenient[T any] struct{ raw string }

// LenientOf returns a field with the value v. The zero T gives a missing field.
func LenientOf[T any](v T) Lenient[T] {
	var zero T
	raw, _ := cbor.Marshal(v) // cannot fail for the types that T may have
	none, _ := cbor.Marshal(zero)
	if string(raw) == string(none) {
		return Lenient[T]{}
	}
	return Lenient[T]{string(raw)}
}

// Get returns the value. It returns the zero T if the field is missing, or is not a valid T.
func (l Lenient[T]) Get() T {
	var v, zero T
	if l.raw == "" || cbor.Unmarshal([]byte(l.raw), &v) != nil || validate(&v) != nil {
		return zero
	}
	return v
}

func validate(v any) error {
	if v, ok := v.(interface{ Validate() error }); ok {
		return v.Validate()
	}
	return nil
}

// Equal reports whether two fields have the same bytes.
func (l Lenient[T]) Equal(other Lenient[T]) bool { return l == other }

// AnyLenient is a pointer to a Lenient of any T, for code that finds fields by reflection.
type AnyLenient interface {
	Any() any
	Parse(read func(v any) error) error
}

// Any is like Get, for callers that do not know T.
func (l Lenient[T]) Any() any { return l.Get() }

// Parse sets the field to a value from a user, which read stores in the *T that it gets. Unlike a
// value from another peer, this one must be valid. Parse returns the error of read or of T's Validate.
func (l *Lenient[T]) Parse(read func(v any) error) error {
	var v T
	if err := read(&v); err != nil {
		return err
	}
	parsed := LenientOf(v)
	if parsed.raw == "" {
		*l = parsed
		return nil
	}
	if err := validate(&v); err != nil {
		return err
	}
	return l.setChecked([]byte(parsed.raw))
}

// setChecked refuses bytes that would make other peers refuse the whole delta.
func (l *Lenient[T]) setChecked(raw []byte) error {
	const arrayOfOne = 0x81 // stands for the map around the field, which counts towards the limit of depth
	if err := cbor.Check(append([]byte{arrayOfOne}, raw...)); err != nil {
		return Invalid("%v", err)
	}
	l.raw = string(raw)
	return nil
}

// MarshalCBOR returns the bytes of the value, or an error if the field is missing.
func (l Lenient[T]) MarshalCBOR() ([]byte, error) {
	if l.raw == "" {
		return nil, errors.New("the cbor tag of a Lenient field lacks omitzero")
	}
	return []byte(l.raw), nil
}

// UnmarshalCBOR keeps any value, and never fails.
func (l *Lenient[T]) UnmarshalCBOR(raw []byte) error {
	l.raw = string(raw)
	return nil
}

// lenientBytes is the JSON of a value that would not survive as a T.
type lenientBytes struct {
	CBOR []byte `json:"cbor"`
}

// MarshalJSON returns a text from which UnmarshalJSON restores the same bytes.
func (l Lenient[T]) MarshalJSON() ([]byte, error) {
	var again Lenient[T]
	if text, err := json.Marshal(l.Get()); err == nil && again.UnmarshalJSON(text) == nil && again == l {
		return text, nil
	}
	return json.Marshal(lenientBytes{[]byte(l.raw)})
}

// UnmarshalJSON accepts a valid T, or the bytes of any value that a peer would accept.
func (l *Lenient[T]) UnmarshalJSON(text []byte) error {
	var b lenientBytes
	if json.Unmarshal(text, &b) == nil && len(b.CBOR) > 0 {
		return l.setChecked(b.CBOR)
	}
	return l.Parse(func(v any) error { return json.Unmarshal(text, v) })
}
