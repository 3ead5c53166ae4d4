package daemon

import (
	"context"
	"slices"

	"github.com/pinfold/pinfold/internal/health"
)

// findings returns the results of the health checks of all components, including those that are built
// after the caller.
func (b *base) findings() (out []health.Finding) {
	for _, p := range b.components {
		if p.health != nil {
			out = append(out, p.health()...)
		}
	}
	return out
}

// faults returns the problems because of which this peer cannot work.
func (b *base) faults() (out []health.Finding) {
	for _, p := range b.components {
		if p.isVital {
			out = append(out, p.health()...)
		}
	}
	return slices.DeleteFunc(out, func(f health.Finding) bool { return f.Severity != health.Error || f.Peer != "" })
}

// probeNode reports an IPFS node that does not answer, unless the tracker already does.
func (l *coreLayer) probeNode(ctx context.Context) []health.Finding {
	found := l.fetcher.CheckNode(ctx)
	if len(found) > 0 && len(l.faults()) > 0 {
		return nil
	}
	return found
}
