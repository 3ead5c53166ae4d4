package split

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// partWaits lists the parts that wait because the only members that can take them are offline or have paused.
// Followed folders, the page and Kubo's clients get no reports of a handover, so the health check says for whom
// the parts wait.
type partWaits struct {
	mu     sync.Mutex
	byPart map[cid.Cid]health.Finding
}

// note records the latest status of a part of the named item.
func (w *partWaits) note(item string, s pinset.Summary) {
	if s.Outlook() != pinset.CopyPostponed {
		w.end(s.CID)
		return
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	if w.byPart == nil {
		w.byPart = map[cid.Cid]health.Finding{}
	}
	w.byPart[s.CID] = kindPartWaits.Found(health.Args{"item": item}).About(item).Because("waiting for " + strings.Join(s.WaitsFor(), ", "))
}

func (w *partWaits) end(part cid.Cid) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.byPart, part)
}

// findings returns one finding for each item.
func (w *partWaits) findings() []health.Finding {
	w.mu.Lock()
	defer w.mu.Unlock()
	all := slices.SortedFunc(maps.Values(w.byPart), func(a, b health.Finding) int {
		return cmp.Or(cmp.Compare(a.Title, b.Title), cmp.Compare(a.Detail, b.Detail))
	})
	return slices.CompactFunc(all, func(a, b health.Finding) bool { return a.Title == b.Title })
}
