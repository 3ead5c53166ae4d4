// Package stored keeps single values in a datastore. It is for values without which a peer can
// go on, such as counters: one that is damaged begins anew, and never stops the start.
package stored

import (
	"context"
	"encoding/json"
	"errors"

	ds "github.com/ipfs/go-datastore"

	"github.com/pinfold/pinfold/internal/text/cbor"
)

// Value is the place of one value in a datastore.
type Value[T any] struct {
	store     ds.Datastore
	key       ds.Key
	marshal   func(any) ([]byte, error)
	unmarshal func([]byte, any) error
}

// CBOR returns the place of a value that is encoded as CBOR.
func CBOR[T any](store ds.Datastore, key ds.Key) Value[T] {
	return Value[T]{store, key, cbor.Marshal, cbor.Unmarshal}
}

// JSON returns the place of a value that is encoded as JSON.
func JSON[T any](store ds.Datastore, key ds.Key) Value[T] {
	return Value[T]{store, key, json.Marshal, json.Unmarshal}
}

// Load returns the zero value if none is stored, or if the stored one is damaged. It fails only
// if the datastore does.
func (v Value[T]) Load(ctx context.Context) (T, error) {
	var zero, value T
	raw, err := v.store.Get(ctx, v.key)
	if errors.Is(err, ds.ErrNotFound) {
		return zero, nil
	}
	if err != nil || v.unmarshal(raw, &value) != nil {
		return zero, err
	}
	return value, nil
}

// Save stores the value. A power cut can still bring back the earlier one.
func (v Value[T]) Save(ctx context.Context, value T) error {
	raw, err := v.marshal(value)
	if err != nil {
		return err
	}
	return v.store.Put(ctx, v.key, raw)
}

// SaveAndSync is like Save, but returns only once the value is on the disk.
func (v Value[T]) SaveAndSync(ctx context.Context, value T) error {
	if err := v.Save(ctx, value); err != nil {
		return err
	}
	return v.store.Sync(ctx, v.key)
}
