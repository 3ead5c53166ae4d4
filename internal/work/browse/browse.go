// Package browse marks the reads that only serve to list names and sizes. A download may wait for
// data of which no copy is online. A listing does not, and reports it as missing.
//
// Front ends put the mark into the context, and package internal/cluster/fetch obeys it.
package browse

import "context"

// Of says what is listed.
type Of uint8

const (
	Nothing Of = iota
	Files      // what is inside one item; this waits until the first search for the item has ended
	Items      // many items; none of them may hold up the others
)

type key struct{}

// Mark returns a context for the reads of a listing.
func Mark(ctx context.Context, of Of) context.Context { return context.WithValue(ctx, key{}, of) }

// In returns the mark of a context.
func In(ctx context.Context) Of {
	of, _ := ctx.Value(key{}).(Of)
	return of
}
