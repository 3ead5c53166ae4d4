package daemon

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/wait"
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
	return &[]health.Finding{{
		Code: codeKuboUnchecked, Severity: health.Unknown, Since: time.Now(),
		Title: "the settings of Kubo are not checked yet, because it has not answered",
		Todo:  pinset.Advise("start Kubo; pinfold then checks them by itself"),
	}}
}

func (k *kuboChecks) check(ctx context.Context) (found []health.Finding, err error) {
	if _, err := k.client.Identity(ctx); err != nil {
		return nil, err
	}
	add := func(code string, severity health.Severity, title string, advice pinset.Todo) {
		found = append(found, health.Finding{Code: code, Severity: severity, Title: title, Todo: advice})
	}

	if k.client.IsIPFSCluster(ctx) {
		add("ipfs-cluster", health.Warning, "the IPFS node is an ipfs-cluster, where pinfold cannot remove data or limit its size",
			pinset.Advise("use one of the cluster's Kubo nodes as the IPFS node. To do this, type: %s", pinset.DoConfigSet.With("ipfs.api", "/ip4/…/tcp/5001")))
	}

	risks, err := k.client.Risks(ctx)
	switch {
	case pinset.KindOf(err) == pinset.KindUnavailable, ctx.Err() != nil:
		return nil, cmp.Or(err, ctx.Err())
	case err != nil: // its owner has restricted the API, so another attempt would fail too
		add(codeKuboUnchecked, health.Note, "Kubo does not show its settings, so pinfold cannot check whether they endanger your data",
			pinset.Advise("let pinfold call config/show in Kubo's API.Authorizations"))
	}

	if risks.LosesDataInPowerCut {
		add("ipfs-sync", health.Warning, "a power cut on the IPFS node's computer can destroy new files",
			pinset.Advise(`run ipfs config edit on that computer, set "sync" to true in Datastore.Spec, and restart Kubo`))
	}
	if risks.ReturnsDamagedData {
		add("ipfs-hash-on-read", health.Info, "Kubo does not notice if data on its disk is damaged",
			pinset.Advise("run ipfs config --bool Datastore.HashOnRead true, and restart Kubo"))
	}
	return found, nil
}

func (k *kuboChecks) health() []health.Finding {
	if found := k.found.Load(); found != nil {
		return *found
	}
	return *kuboUnchecked()
}
