// Package privacy decides who can open a private item. Package private has the format.
//
// The package guarantees:
//
//   - An item is private or plain for life; see plan.go. Package guard knows its files, and keeps them out of plain ones; see earlier.go and rules.go.
//   - The readers come from a person at this computer, or from a record that she has signed; see store.go and choices.go.
//   - A first version is made only if its key exists twice. A later one is never refused for that.
//   - Work without a person reads only the versions that this user's computers have signed.
//   - A rewritten version opens with every key that opened it, unless a person has removed its reader; see rewrite.go.
package privacy

import (
	"context"
	"log/slog"
	"slices"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/dag/private"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// Config contains the components that a Service uses.
type Config struct {
	Clock       wait.Clock
	Log         *slog.Logger
	ClusterName string

	Keys    *Keys
	Paths   Paths
	State   cluster.State
	Feed    members.Feed
	PinFeed members.Feed // also has the changes of pins
	Cluster *cluster.Cluster
	Items   *item.Store

	// Block reads a block from this peer or a member; see fetch.Blocks.Get.
	Block func(ctx context.Context, root, k cid.Cid) ([]byte, error)

	// ChangeRecord changes this peer's member record; see package members.
	ChangeRecord func(context.Context, func(*identity.Record) error) error
	// Predecessors returns the earlier computers of this peer's user; see rights.NewComputers.Predecessors.
	Predecessors func() ([]peer.ID, error)
	// IsSafe reports whether people see a version in the state "safe".
	IsSafe func(context.Context, cid.Cid) bool
	// Follows reports whether this computer follows the folder of some choices.
	Follows func(Choices) bool
	// Overruled gives the patterns of a newer record to package follow, which has their working copy.
	Overruled func(Choices) error
}

// Service is safe for concurrent use.
type Service struct {
	cfg     Config
	members *members.Members
	keys    *Keys
	store   *store
	choices *choiceStore
	copies  *copyList
	earlier earlierItems
}

// New returns a Service. Call RunChoices, RunCopies and RunMarks.
func New(ms *members.Members, cfg Config) (*Service, error) {
	s := &Service{cfg: cfg, members: ms, keys: cfg.Keys, store: &store{dir: cfg.Keys.dir}, copies: openCopies(cfg.Keys.path(copyFile))}
	s.earlier.turn = make(chan struct{}, 1)

	var err error
	s.choices, err = openChoices(cfg.Keys.dir)
	return s, err
}

// Decrypting returns a context in which reads open the private items for which this computer has a key. Use it only
// for a person who may act as this member.
func (s *Service) Decrypting(ctx context.Context) context.Context {
	return s.keys.Ring().Decrypting(ctx, func(ctx context.Context, root cid.Cid, signed private.Signed) error {
		foreign := s.cfg.Items.CheckSigner(ctx, root, signed)
		if foreign == nil {
			return nil
		}
		pins, err := s.cfg.State.PinsOf(ctx, root)
		if slices.ContainsFunc(pins, func(p pinset.Pin) bool { return s.store.has(p.ID()) }) {
			return foreign
		}
		return err
	})
}

// NewestOwn returns the newest of some versions that this user has signed, or zero if none can be opened now.
func (s *Service) NewestOwn(ctx context.Context, versions []pinset.Pin) (pinset.Pin, private.Signed) {
	for _, v := range slices.Backward(versions) {
		if signed, err := s.open(ctx, v, item.Owner); err == nil {
			return v, signed
		}
	}
	return pinset.Pin{}, private.Signed{}
}

// Publish brings this peer's member record up to date with its keys.
func (s *Service) Publish(ctx context.Context) error {
	return s.cfg.ChangeRecord(ctx, func(r *identity.Record) error {
		*r = s.keys.Describe(*r)
		return nil
	})
}
