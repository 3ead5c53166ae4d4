package item

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/dag/private"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// Config contains what a Store uses.
type Config struct {
	Key        identity.Key
	FormerKeys []identity.Key          // those that this computer has had before an eviction
	Keyring    func() *private.Keyring // has the reading key of Key first

	SentDir      string // see sent.go
	CarriedDir   string // see Store.carriedBy
	FollowerFile string // see follower.go

	Clock wait.Clock
	State State

	// Reader reads a DAG from the members; see package fetch.
	Reader func(ctx context.Context, root cid.Cid) ipld.DAGService
	// HighestRemoved returns the highest Number among an item's versions that can be restored; see package history.
	HighestRemoved func(context.Context, pinset.ItemKey) (n uint64, exists bool)
	// Source returns the fields Name, Follower and IsRunning for the name of a source; see package follow.
	Source func(ctx context.Context, name string) (pinset.Keeper, error)
}

// State is the replicated state. Its errors have a pinset.Kind.
type State interface {
	pinset.PinFinder
	pinset.RecordReader
	Origin(ctx context.Context, key string) (author peer.ID, seq uint64, err error)
	Commit(ctx context.Context, ops ...pinset.Op) (pinset.ChangeID, error)
	Authority() *identity.Authority
}

// Store opens the items of a cluster for this peer's user. It is safe for concurrent use.
type Store struct {
	cfg  Config
	self atomic.Pointer[cachedSelf]

	remembering sync.Mutex // locked while a file in Config.SentDir changes

	copying sync.Mutex
	copies  records // see follower.go; nil until they are needed
}

type cachedSelf struct {
	Self
	of *identity.Authority
}

// New returns a Store.
func New(cfg Config) *Store { return &Store{cfg: cfg} }

// Self returns this peer's user.
func (s *Store) Self() Self {
	known := s.self.Load()
	if a := s.cfg.State.Authority(); known == nil || known.of != a {
		known = &cachedSelf{NewSelf(a, s.cfg.Key, s.cfg.FormerKeys...), a}
		s.self.Store(known)
	}
	return known.Self
}

// Item is an item as one reader sees it at one time.
type Item struct {
	pinset.Item

	self     Self
	isMember func(peer.ID) bool

	// unused is the lowest Number that a new version may get. Begin also counts the removed versions.
	unused uint64

	store  *Store
	access Access
}

// Open returns an item. It has no versions if none is pinned.
func (s *Store) Open(ctx context.Context, key pinset.ItemKey, access Access) (Item, error) {
	found, err := pinset.FindItem(ctx, s.cfg.State, key)
	return s.Of(found, access), err
}

// Of is Open for an item whose versions the caller has found already. Zero stands for a new item.
func (s *Store) Of(found pinset.Item, access Access) Item {
	it := Item{Item: found, self: s.Self(), isMember: s.cfg.State.Authority().IsMember, store: s, access: access}
	if len(found.Versions) > 0 {
		it.unused = above(found.Newest().Number)
	}
	return it
}

// above does not overflow, because any writer can have stored the highest number.
func above(n uint64) uint64 { return max(n, n+1) }

// Withdrawals returns those that the item obeys, as far as its reader can open them.
func (it Item) Withdrawals(ctx context.Context) (pinset.Withdrawals, error) {
	all, err := it.store.Withdrawals(ctx, it.access.Who)
	return ObeyedBy(it.Item, all), err
}

// Files reads the files of one of the item's versions; see Store.Files.
func (it Item) Files(ctx context.Context, root cid.Cid) ipld.DAGService {
	return it.store.Files(ctx, root, it.access)
}
