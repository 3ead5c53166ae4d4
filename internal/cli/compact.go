package cli

import (
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

func stateCompact(c *cli.Context, running *restclient.Client) error {
	if err := running.Compact(c.Context); err != nil {
		return err
	}
	steward, err := running.Get(c.Context, rights.GetSteward)
	if err != nil {
		return err
	}
	return printDone(c, compactionNews(steward)+inCluster(c.App, " `pinfold state info` shows the progress."))
}

func compactionNews(steward rights.Steward) string {
	if !steward.Online {
		return "The compaction is waiting for " + steward.Name + ", the steward."
	}
	if len(steward.Behind) > 0 {
		return "The compaction is waiting for " + strings.Join(steward.Behind, ", ") + " to accept " + steward.Name + " as the steward."
	}
	return "The members now compact the history."
}

func nextCompaction(c pinset.AutoCompaction) string {
	switch {
	case c.NeedsUpdate:
		return "not until all members have updated pinfold; see `pinfold health`"
	case !c.Auto:
		return "only when you run `pinfold state compact`, because state.compact is false"
	case !c.Long:
		return "automatic, once the history is much longer than the pinset"
	}
	return "due; pinfold is starting it"
}
