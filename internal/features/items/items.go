// Package items does what a person does with an item: it resolves names, lists, compares and searches
// versions, and removes, restores, renames and withdraws.
//
// An act is a plan, and then one request; see act.go. A client may word a question, but only this package
// decides that one is due.
package items

import (
	"context"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/cluster/fetch"
	"github.com/pinfold/pinfold/internal/cluster/folders"
	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// Config contains the components that a Service uses.
type Config struct {
	Self  peer.ID
	Clock wait.Clock

	State   cluster.State
	Items   *item.Store
	Privacy cluster.Privacy
	Cluster *cluster.Cluster
	Folders *folders.Folders
	Fetcher *fetch.Fetcher
	History *history.History
	Sources Sources

	// Status asks the members for their copies of a CID; see package status.
	Status func(ctx context.Context, k cid.Cid, local bool) (pinset.Summary, error)
	// Answer is like Status, with the state that people see.
	Answer func(ctx context.Context, k cid.Cid, local bool) (pinset.Summary, error)
	// CheckPinset returns an error while this peer lacks a part of the pinset.
	CheckPinset func() error
	// MembersOnly reports whether no stranger can fetch the files.
	MembersOnly func() bool
	// LinksShowing names the fixed links of an item that show something, and returns the changes that end them.
	LinksShowing func(ctx context.Context, item pinset.Item, shows func(ctx context.Context, data cid.Cid, path string) (bool, error)) ([]string, []pinset.Op, error)
	// Overview says why copies are missing; see package overview.
	Overview func(context.Context) (overview.Overview, error)
	// LinksNeeding names the share links that work only with some pins; see package gateway.
	LinksNeeding func(ctx context.Context, pins []pinset.Pin) ([]string, error)
}

// Service is safe for concurrent use.
type Service struct {
	cfg     Config
	cluster *cluster.Cluster
	members *members.Members
}

// New returns a Service.
func New(ms *members.Members, cfg Config) *Service {
	return &Service{cfg: cfg, cluster: cfg.Cluster, members: ms}
}

// itemOf returns the item of an owner's pin, if the caller may see it, and the position of that pin. If owner
// is nil, it uses the first pin of the CID.
func (s *Service) itemOf(ctx context.Context, k cid.Cid, owner *string) (item pinset.Item, i int, err error) {
	if owner, err = api.CallerOf(ctx).OnlyOwner(owner); err != nil {
		return item, 0, err
	}
	item, p, err := s.cluster.FindVersion(ctx, k, owner)
	return item, item.Index(p), err
}
