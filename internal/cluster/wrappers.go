package cluster

import (
	"context"
	"fmt"
	"strings"

	"github.com/dustin/go-humanize/english"

	"github.com/pinfold/pinfold/internal/dag/wrapper"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// A wrapper as an item would keep the data below it after that item's removal. Only requests are refused, because all
// versions must accept the same deltas.

func errWrapper(w wrapper.Wrapper) error {
	return pinset.Invalid("this CID is a wrapper with which pinfold pins %s on an IPFS node, and cannot be an item", w.Item).
		WithHint("leave out the pins whose names begin with \"pinfold:\". To keep that data, pin its own CID")
}

// WrapperHealth names the wrappers that are items.
func (c *Cluster) WrapperHealth() []health.Finding {
	const inlineCBOR, named = "/p/bafyqa", 3 // the keys of such CIDs begin like this
	var found []string
	for p, err := range c.state.Pins(context.Background(), inlineCBOR) {
		if err != nil || !strings.HasPrefix(p.Key(), inlineCBOR) {
			break
		}
		if w, ok := wrapper.Parse(p.CID); ok {
			found = append(found, fmt.Sprintf("%s holds %s", p.CID, w.Item))
		}
	}

	if len(found) == 0 {
		return nil
	}
	return []health.Finding{kindWrapperItems.Found(health.Args{"items": english.Plural(len(found), "item", "")}).
		Counting(len(found)).Because(strings.Join(found[:min(len(found), named)], "; "))}
}
