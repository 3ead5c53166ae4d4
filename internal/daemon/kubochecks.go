package daemon

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// kuboChecks looks for settings of Kubo that endanger data. Kubo can start after pinfold, and restart
// with other settings, so the checks are repeated.
type kuboChecks struct {
	client *ipfsclient.Client
	found  atomic.Pointer[[]health.Finding]
}

const (
	kuboCheckInterval = time.Minute
	kuboCheckRetry    = 2 * time.Second // while the checks cannot run
	codeKuboUnchecked = "ipfs-unchecked"
)

func (k *kuboChecks) run(ctx context.Context) error {
	return wait.Loop{Delay: kuboCheckRetry}.Run(ctx, func(ctx context.Context) (time.Duration, error) {
		if !k.update(ctx) {
			return kuboCheckRetry, nil
		}
		return kuboCheckInterval, nil
	})
}

// update runs the checks, and reports whether Kubo has answered. If it has not, what an earlier run has
// found stays true.
func (k *kuboChecks) update(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()

	found, err := k.check(ctx)
	if err != nil {
		k.found.CompareAndSwap(nil, kuboUnchecked())
		return false
	}
	k.found.Store(&found)
	return true
}

func kuboUnchecked() *[]health.Finding {
	return &[]health.Finding{kindKuboUnchecked.Found(nil).From(time.Now())}
}

func (k *kuboChecks) check(ctx context.Context) (found []health.Finding, err error) {
	if _, err := k.client.Identity(ctx); err != nil {
		return nil, err
	}

	if k.client.IsIPFSCluster(ctx) {
		found = append(found, kindIPFSCluster.Found(nil))
	}

	risks, err := k.client.Risks(ctx)
	switch {
	case pinset.KindOf(err) == pinset.KindUnavailable, ctx.Err() != nil:
		return nil, cmp.Or(err, ctx.Err())
	case err != nil: // its owner has restricted the API, so another attempt would fail too
		found = append(found, kindKuboRestricted.Found(nil))
	}

	if risks.LosesDataInPowerCut {
		found = append(found, kindIPFSSync.Found(nil))
	}
	if risks.ReturnsDamagedData {
		found = append(found, kindHashOnRead.Found(nil))
	}
	if risks.WatchedInstead != "" {
		found = append(found, kindIPFSDisk.Found(health.Args{"folder": risks.WatchedInstead}))
	}
	return found, nil
}

func (k *kuboChecks) health() []health.Finding {
	if found := k.found.Load(); found != nil {
		return *found
	}
	return *kuboUnchecked()
}
