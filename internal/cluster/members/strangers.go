package members

import (
	"slices"

	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// checkStrangers names the members through which strangers can fetch the files of a cluster that
// is not public.
func (ms *Members) checkStrangers() []health.Finding {
	a := ms.state.Authority()
	open := a.ServingStrangers()
	if len(open) == 0 {
		return nil
	}

	advice := pinset.Advise("no action is needed if the files are not secret. Otherwise keep them in another cluster: %s", pinset.DoClusterNew.With("NAME", "--isolated"))
	if slices.Contains(open, ms.self) {
		advice = pinset.Advise("%s. To stop this peer from serving strangers, see %s", advice, pinset.Document("guide/who-can-fetch.md"))
	}

	return []health.Finding{{
		Code: "serves-strangers", Severity: health.Info,
		Title:  "strangers who know a CID can fetch files from " + membership.Names(a, open),
		Detail: "the cluster is for members only, but only the embedded IPFS node can enforce that. Kubo gives its files to everybody who asks",
		Todo:   advice,
	}}
}
