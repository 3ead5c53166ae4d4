// Package pinner does what clients ask of a pin: Pin, Replace, Remove and Wait. The REST API, the IPFS
// proxy and the Pinning Service API only parse a request, call one of these, and word the answer.
//
//   - target.go decides which pin of a CID a request means.
//   - pin.go decides which options a pin keeps or inherits, and what a token may change.
//   - wait.go knows the quorums, and each reason why a wait ends.
//   - fallback.go keeps data that only the owner of the IPFS node has pinned.
//
// The package guarantees:
//
//   - A request that names only a CID never changes or removes an item that another person has added.
//   - An expired pin counts as removed, except that its name still decides which tokens may replace it.
//   - A replaced pin stays until the new one has its minimum of copies.
//   - No wait for copies succeeds while the owner of this peer's IPFS node could take the data away.
//
// Uploads write their pins in package cluster, which gives the last guarantee for them, too.
package pinner

import (
	"context"
	"iter"
	"log/slog"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/pinset"
)

// Config contains the components that a Pinner uses.
type Config struct {
	Self    peer.ID
	Cluster *cluster.Cluster
	Status  Status
	Tracker Tracker
	Now     func() time.Time
	Log     *slog.Logger
}

// Status counts copies; see package status.
type Status interface {
	Watch(ctx context.Context, k cid.Cid) iter.Seq2[pinset.Summary, error]
	WithAnswer(ctx context.Context, s pinset.Summary) (pinset.Summary, error)
	StandIns(s pinset.Summary) []peer.ID
	CountsAsPinned(ctx context.Context, s pinset.Summary) bool
	Seen(ctx context.Context, change pinset.ChangeID) (members int, err error)
}

// Tracker pins content on this peer's IPFS node; see package tracker.
type Tracker interface {
	Adopt(ctx context.Context, k cid.Cid) error
	RestartFetches(ctx context.Context) error
	AddFallback(ctx context.Context, k cid.Cid) error
	RequireFallback(ctx context.Context, k cid.Cid) error
	OwnersPin(ctx context.Context, k cid.Cid) (isCopy, hasFallback bool, err error)
}

// Pinner is safe for concurrent use.
type Pinner struct {
	cfg       Config
	cluster   *cluster.Cluster
	fallbacks *fallbackQueue
}

// New returns a Pinner. Call Run for the work that follows an answer.
func New(cfg Config) *Pinner {
	return &Pinner{cfg: cfg, cluster: cfg.Cluster, fallbacks: newFallbackQueue(cfg.Tracker, cfg.Log)}
}

// Run makes the fallbacks for which no request waits, until ctx ends.
func (pn *Pinner) Run(ctx context.Context) error { return pn.fallbacks.run(ctx) }
