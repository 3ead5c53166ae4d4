package fetch

import (
	"context"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/pinset"
)

// This file gives the tests in package fetch_test access to unexported names.

const SizeInterval = sizeInterval

func (ft *Fetcher) StopBackground() { ft.tasks.Stop() }

func (ft *Fetcher) InBackground(ctx context.Context, f func(context.Context)) {
	ft.tasks.Detach(ctx, members.TaskTimeout, f)
}

func (ft *Fetcher) GatewayBlock(ctx context.Context, p pinset.Pin, c cid.Cid, patient bool) ([]byte, error) {
	return ft.outside.GatewayBlock(ctx, p, c, patient)
}
