package kuborpc

import (
	"context"
	"slices"
)

// PathHeader lists the IDs of the clusters through which a request has come. A cluster
// that finds its own ID there refuses the request, because clusters then use each other
// as IPFS nodes in a loop.
const PathHeader = "Pinfold-Path"

type pathKey struct{}

// WithPath stores in the context the IDs of the clusters through which a request has
// come.
func WithPath(ctx context.Context, clusters []string) context.Context {
	return context.WithValue(ctx, pathKey{}, clusters)
}

// Path returns the value of PathHeader for a request that the given cluster forwards.
func Path(ctx context.Context, cluster string) []string {
	if cluster == "" {
		return nil
	}
	return append(slices.Clone(Passed(ctx)), cluster)
}

// Passed returns the IDs of the clusters that have already forwarded the request with
// this context.
func Passed(ctx context.Context) []string {
	passed, _ := ctx.Value(pathKey{}).([]string)
	return passed
}
