// Package pinner does what clients ask of a pin: Pin, Replace, Remove and Wait. The REST API, the IPFS
// proxy and the Pinning Service API only parse a request, call one of these, and word the answer.
//
//   - target.go decides which pin of a CID a request means.
//   - pin.go decides which options a pin keeps or inherits, and what a token may change.
//   - wait.go knows the quorums, and each reason why a wait ends.
//
// The package guarantees:
//
//   - A request that names only a CID never changes or removes an item that another person has added.
//   - An expired pin counts as removed, except that its name still decides which tokens may replace it.
//   - A replaced pin stays until the new one has its minimum of copies.
//   - Data that the owner of this peer's IPFS node has pinned gets a pin of pinfold's with the request.
package pinner

import (
	"context"
	"iter"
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
	Hold(ctx context.Context, k cid.Cid)
}

// Pinner is safe for concurrent use.
type Pinner struct {
	cfg     Config
	cluster *cluster.Cluster
}

// New returns a Pinner.
func New(cfg Config) *Pinner { return &Pinner{cfg: cfg, cluster: cfg.Cluster} }
