// Package recovery computes the blocks of a pin with an erasure code from other shards. Readers ask for spans
// (parity.go), and repairs for whole blocks (rebuild.go). If nobody sends a block although all parts are
// within reach, the members search their copies for it (missing.go).
package recovery

import (
	"context"
	"log/slog"
	"sync"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/ask"
	"github.com/pinfold/pinfold/internal/cluster/fetch/downlink"
	"github.com/pinfold/pinfold/internal/cluster/fetch/nodes"
	"github.com/pinfold/pinfold/internal/cluster/fetch/uplink"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// SplitPins finds the parts of split pins; see package status.
type SplitPins interface {
	SplitPins(ctx context.Context) ([]pinset.Pin, error)
	PartsOf(ctx context.Context, parent pinset.Pin) ([]cid.Cid, error)
}

// Config contains what a Recovery uses.
type Config struct {
	Self      peer.ID
	Log       *slog.Logger
	Tasks     *wait.Tasks
	Members   *members.Members
	State     nodes.State
	Downlink  *downlink.Downlink
	SplitPins SplitPins      // if it is nil, nothing is rebuilt
	Repairs   uplink.Repairs // can be nil
}

// Recovery is safe for concurrent use.
type Recovery struct {
	Config
	stripes  stripes
	reported sync.Map // maps the root of each split pin that has lacked a block to the time of the latest report
}

// New returns a Recovery that answers the members at once.
func New(cfg Config) *Recovery {
	rc := &Recovery{Config: cfg, stripes: stripes{limits: newParityLimits(), repairing: make(chan struct{}, 1), reading: make(chan struct{}, 1)}}
	cfg.Members.Mux().Handle(missingRequest, func(_ context.Context, _ peer.ID, r ask.Item) (ask.None, error) {
		rc.searchFor(r.CID)
		return ask.None{}, nil
	})
	return rc
}
