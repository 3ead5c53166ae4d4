package rights

import (
	"context"
	"log/slog"
	"time"

	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// Config configures the jobs of this package.
type Config struct {
	Key            identity.Key
	RendezvousKeys *identity.RendezvousKeys

	Secret          *identity.Secret // from the settings; nil if there is none
	FoundedBySecret bool             // whether this peer has founded the cluster as the first host
	KeySeed         *identity.Secret // from the settings; nil if there is none

	State   State
	Network Network
	Record  *members.Record
	Store   ds.Datastore // stores when changes of rights have arrived, and what the user has agreed to

	Keep time.Duration // the setting tracker.keep, which is also how long a member is new; none by default

	Clock wait.Clock
	Log   *slog.Logger

	// OnlyOn returns the items that can be lost without some members.
	OnlyOn func(context.Context, []peer.ID) (pinset.OnlyCopies, error)

	// KeyLoss warns of the private items that nobody can open without some members, or returns "". It may be nil.
	KeyLoss func(context.Context, []peer.ID) string

	// ListedPeers returns who listens at the listed hosts, with "" for each silent address. It can be nil
	// unless members.Config.ListsHosts is set.
	ListedPeers func(context.Context) []peer.ID

	// PublicNodes returns nodes of the public IPFS network for an invite that names the given
	// members. It may be nil.
	PublicNodes func(members []peer.AddrInfo) []ma.Multiaddr
}

// Rights contains the jobs of this package, each of which uses only those before it. All are safe for
// concurrent use. NewReplacer makes one more, because that needs the components that count copies.
type Rights struct {
	KeySeed      *KeySeed
	Newcomers    *Newcomers
	Drainer      *Drainer
	Inviter      *Inviter
	Secret       *SharedSecret
	Stewardship  *Stewardship
	Roles        *Roles
	Departure    *Departure
	NewComputers *NewComputers
	Duties       *Duties
	Checker      *Checker

	changer *changer
	store   ds.Datastore
}

// New reads what the jobs have stored, and registers their handlers for requests. Call Duties.Run next.
// The error has KindUnavailable.
func New(ctx context.Context, ms *members.Members, cfg Config) (*Rights, error) {
	this := thisPeer{self: cfg.Key.ID(), clock: cfg.Clock, log: cfg.Log, state: cfg.State, network: cfg.Network, members: ms}
	arrivals, err := openArrivals(ctx, cfg.Store)
	if err != nil {
		return nil, storeError(err)
	}

	r := &Rights{store: cfg.Store}
	r.KeySeed = &KeySeed{thisPeer: this, secret: cfg.KeySeed}
	r.Newcomers = &Newcomers{thisPeer: this, arrivals: arrivals, seed: r.KeySeed, keep: cfg.Keep}
	if err := r.Newcomers.load(ctx, cfg.Store); err != nil {
		return nil, storeError(err)
	}

	rendezvous := &rendezvous{thisPeer: this, keys: cfg.RendezvousKeys}
	r.changer = &changer{thisPeer: this, key: cfg.Key, arrivals: arrivals, rendezvous: rendezvous, seed: r.KeySeed, keyLoss: cfg.KeyLoss}
	r.Drainer = &Drainer{thisPeer: this, record: cfg.Record}
	r.Inviter = &Inviter{thisPeer: this, keys: cfg.RendezvousKeys, publicNodes: cfg.PublicNodes}
	r.Secret = &SharedSecret{
		thisPeer: this, secret: cfg.Secret, hasFounded: cfg.FoundedBySecret,
		changer: r.changer, rendezvous: rendezvous, inviter: r.Inviter,
	}
	r.Stewardship = &Stewardship{thisPeer: this, key: cfg.Key, changer: r.changer, inviter: r.Inviter}
	r.Roles = &Roles{thisPeer: this, changer: r.changer, stewardship: r.Stewardship, onlyOn: cfg.OnlyOn, turn: make(chan struct{}, 1)}
	r.Departure = newDeparture(this, r.Roles)
	r.NewComputers = &NewComputers{thisPeer: this, stewardship: r.Stewardship}

	r.Duties = &Duties{
		thisPeer: this, arrivals: arrivals, changer: r.changer, rendezvous: rendezvous, secret: r.Secret, stewardship: r.Stewardship,
		voter:  &absenceVoter{thisPeer: this, record: cfg.Record, listedPeers: cfg.ListedPeers},
		looked: make(chan struct{}, 1),
	}
	r.Checker = &Checker{
		thisPeer: this, arrivals: arrivals, rendezvous: rendezvous, inviter: r.Inviter, secret: r.Secret,
		stewardship: r.Stewardship, computers: r.NewComputers,
	}

	ms.Mux().Handle(changeRequest, r.Drainer.answerChange)
	ms.Mux().Handle(keysRequest, rendezvous.answerKeys)
	return r, nil
}

func storeError(err error) error {
	return pinset.Wrap(pinset.KindUnavailable, err, "read the stored data about the members")
}

// State is the replicated state. Its errors have a pinset.Kind.
type State interface {
	// Commit returns once the changes are on this peer's disk. After an error, they may still
	// take effect, and it is safe to commit them again.
	Commit(ctx context.Context, ops ...pinset.Op) (pinset.ChangeID, error)
	Authority() *identity.Authority // members, roles and policy
	Summary() pinset.StateSummary
	Known(ctx context.Context, delta cid.Cid) (bool, error) // reports whether the log contains a delta
	Epoch() uint64                                          // number of compactions so far
	SigningPaused() error                                   // returns an error while this peer may lack some of its own changes
	SnapshotHash() ([]byte, error)                          // returns nil if the history was never compacted
	StewardState
}

// StewardState is the part of the replicated state that knows whom this peer obeys.
type StewardState interface {
	Stewards() identity.Succession
	AcceptStewards(identity.Succession) error
	// IfAccepted returns what would result from AcceptStewards. It returns false if the changes
	// of that succession have not arrived.
	IfAccepted(identity.Succession) (*identity.Authority, bool)
}

// Network connects this peer to the other members. members.Network describes the methods without a comment.
type Network interface {
	InviteAddrs(context.Context) []ma.Multiaddr // returns this peer's addresses for an invite
	Peers() []pinset.PeerState
	Absentees() []pinset.PeerState
	Refresh(peer.ID)
	StewardName(peer.ID) string
	// Refusals returns all members that refuse this peer, also those whose word does not count.
	Refusals() map[peer.ID]identity.Exclusion
}
