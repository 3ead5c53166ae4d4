package pinningapi

import (
	"context"
	"iter"
	"log/slog"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/pinner"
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
	Pinner    Pinner
	Status    Status
	Members   Members
	Authorise httpserver.Authorise
	// NodeAddresses returns the multiaddresses of a member's IPFS node, each with /p2p/ at its end.
	NodeAddresses func(ctx context.Context, member peer.ID) []string
	Log           *slog.Logger
}

// State is the replicated state; see package crdtstate.
type State interface {
	CheckPinset() error
	Records(ctx context.Context, prefix string) (map[string][]byte, error)
	Size(ctx context.Context, c cid.Cid) (uint64, error)
	Commit(ctx context.Context, ops ...pinset.Op) (pinset.ChangeID, error)
}

// Feed reports changes of the state.
type Feed interface {
	Next(ctx context.Context) (pinset.Changes, error)
}

// Pins reads pins; see package cluster.
type Pins interface {
	QueryPins(ctx context.Context, q pinset.PinQuery) iter.Seq2[pinset.Pin, error]
}

// Pinner writes pins and knows how far they are; see package pinner.
type Pinner interface {
	Pin(ctx context.Context, r pinner.Request) (pinner.Result, error)
	Find(ctx context.Context, means pinner.Means, k cid.Cid, owner string) (pinset.Pin, error)
	Remove(ctx context.Context, by api.Caller, means pinner.Means, r pinset.Removal) (pinset.Pin, pinset.ChangeID, error)
	Describe(ctx context.Context, p pinset.Pin, s pinset.Summary) pinner.Progress
}

// Status counts copies; see package internal/cluster/status.
type Status interface {
	Status(ctx context.Context, c cid.Cid, local bool) (pinset.Summary, error)
	ReportedCopies(ctx context.Context, c cid.Cid) (pinset.Summary, error)
	Recover(ctx context.Context, c cid.Cid) (pinset.Summary, error)
}

// Members knows the members and their roles; see package internal/cluster/members.
type Members interface {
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
