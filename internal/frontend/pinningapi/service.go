package pinningapi

import (
	"context"
	"iter"
	"log/slog"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/pinset"
)

// Path is the path of the API on the listener of the REST API.
const Path = "/psa"

// Config contains the components that a Service uses.
type Config struct {
	Self      peer.ID
	State     State
	Feed      Feed
	Pins      Pins
	Status    Status
	Members   Members
	Authorise httpserver.Authorise
	// NodeAddresses returns the multiaddresses of a member's IPFS node, each with /p2p/ at its end.
	NodeAddresses func(ctx context.Context, member peer.ID) []string
	Log           *slog.Logger
}

// State is the replicated state; see package crdtstate.
type State interface {
	Records(ctx context.Context, prefix string) (map[string][]byte, error)
	Size(ctx context.Context, c cid.Cid) (uint64, error)
	Commit(ctx context.Context, ops ...pinset.Op) (pinset.ChangeID, error)
}

// Feed reports changes of the state.
type Feed interface {
	Next(ctx context.Context) (pinset.Changes, error)
}

// Pins reads and changes pins; see package cluster.
type Pins interface {
	PinOf(ctx context.Context, c cid.Cid, owner string) (pinset.Pin, error)
	QueryPins(ctx context.Context, q pinset.PinQuery) iter.Seq2[pinset.Pin, error]
	ChangePinWith(ctx context.Context, c cid.Cid, owner string, records []pinset.Op, edit func(current pinset.Pin, exists bool) (pinset.Pin, error)) (pinset.Pin, pinset.ChangeID, error)
	// NextVersion returns a pin of another CID with the options of an old pin, as the newest version of its item.
	NextVersion(ctx context.Context, old pinset.Pin, to cid.Cid) (pinset.Pin, error)
	Unpin(ctx context.Context, r pinset.Removal) (pinset.Pin, pinset.ChangeID, error)
	WillSplit(ctx context.Context, p pinset.Pin) bool
}

// Status counts copies; see package internal/cluster/status.
type Status interface {
	Status(ctx context.Context, c cid.Cid, local bool) (pinset.Summary, error)
	ReportedCopies(ctx context.Context, c cid.Cid) (pinset.Summary, error)
	Recover(ctx context.Context, c cid.Cid) (pinset.Summary, error)
}

// Members knows the members and their roles; see package internal/cluster/members.
type Members interface {
	IsMember(id peer.ID) bool
	Offline() []peer.ID
	CheckWriter() error
	MayReplace(successor pinset.Summary) bool
}

// Service answers the requests below Path. It is safe for concurrent use.
type Service struct {
	cfg    Config
	owners sync.Map // an *account for each owner
}

// New returns a Service. Call Run to check quotas and to finish replacements.
func New(cfg Config) *Service { return &Service{cfg: cfg} }

// account makes the changes of one owner on this peer wait for each other.
type account struct {
	sync.Mutex
	latest time.Time          // creation time of the latest request
	sizes  map[cid.Cid]uint64 // sizes in bytes that the quota has admitted, until a holder publishes them
}

// lock returns the account of an owner. The caller must unlock it.
func (s *Service) lock(owner string) *account {
	found, _ := s.owners.LoadOrStore(owner, &account{sizes: map[cid.Cid]uint64{}})
	a := found.(*account)
	a.Lock()
	return a
}

// nextCreated returns a time that no earlier request has, because clients page by this time. It has
// whole milliseconds, because JavaScript would round anything finer.
func (a *account) nextCreated() time.Time {
	now := time.Now().Truncate(time.Millisecond)
	if !now.After(a.latest) {
		now = a.latest.Add(time.Millisecond)
	}
	a.latest = now
	return now
}
