package httpapi

import (
	"context"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/frontend/gateway"
)

func (f *fake) ListShares(context.Context) (gateway.Shares, error) {
	return gateway.Shares{Shares: []gateway.Share{}}, f.err
}

func (f *fake) ListShowing(ctx context.Context, _ gateway.RemovedData) (gateway.Shares, error) {
	return f.ListShares(ctx)
}

func (f *fake) AddShare(ctx context.Context, _ gateway.ShareRequest) (gateway.Shares, error) {
	f.changed()
	return f.ListShares(ctx)
}

func (f *fake) RemoveShare(context.Context, cid.Cid) error {
	f.changed()
	return f.err
}

func (f *fake) OpenSharePort(context.Context) (gateway.Reach, error) {
	f.changed()
	return gateway.Reach{}, f.err
}

func (f *fake) CloseSharePort(ctx context.Context) (gateway.Reach, error) {
	return f.OpenSharePort(ctx)
}
