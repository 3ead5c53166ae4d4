package pinset

import "context"

type placeKey struct{}

// WithPlace returns a context for importing data that will be pinned with the given place.
func WithPlace(ctx context.Context, p Place) context.Context {
	return context.WithValue(ctx, placeKey{}, p)
}

// PlaceIn returns the place that was given to WithPlace, or 0.
func PlaceIn(ctx context.Context) Place {
	p, _ := ctx.Value(placeKey{}).(Place)
	return p
}
