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
	open := a.Readers().Through
	if len(open) == 0 {
		return nil
	}

	advice := kindServesStrangers.Cure
	if slices.Contains(open, ms.self) {
		advice = pinset.Advise("%s. To stop this computer from serving strangers, see %s", advice, pinset.Document("guide/who-can-fetch.md"))
	}

	return []health.Finding{kindServesStrangers.Found(health.Args{"members": membership.Names(a, open)}).WithCure(advice)}
}
