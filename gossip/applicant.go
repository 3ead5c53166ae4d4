package gossip

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/libp2p/go-libp2p"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/p2p/protocol/identify"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/gossip/internal/wire"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/network/p2pmetrics"
	"github.com/pinfold/pinfold/internal/work/wait"
)

const (
	askInterval       = time.Second // between two rounds of requests to the hosts
	maxAskInterval    = 10 * time.Second
	maxSearchInterval = time.Minute // between two searches in the public network

	// requestMemory is how long an applicant remembers who has asked it. It must exceed a round of the
	// other applicants, which takes maxAskInterval and a few times hostTimeout.
	requestMemory = time.Minute

	roundsToFound = 5 // rounds before a peer that finds only itself founds a cluster; DNS can give other addresses each time
)

// AwaitInvite is for a peer that has a secret, but no cluster. It listens, and asks the hosts until
// they agree on an invite. Only a peer that names no hosts searches the local and the public network.
//
// It returns "" if this peer must found the cluster: it is the first host, and all others have
// answered that they have none. Silence never founds a cluster, so there is no timeout. Instead,
// AwaitInvite calls waiting after each round, with at least one obstacle.
func AwaitInvite(ctx context.Context, cfg Config, waiting func([]Obstacle)) (invite string, err error) {
	ap, err := newApplicant(cfg.withDefaults())
	if err != nil {
		return "", fmt.Errorf("create host: %w", err)
	}
	defer ap.listener.Close()
	defer ap.dialer.Close()

	ctx, cancel := context.WithCancel(ctx)
	var searches sync.WaitGroup
	defer searches.Wait()
	defer cancel()

	round := ap.askHosts
	if len(cfg.Hosts) == 0 {
		round = ap.askFound
		searches.Go(func() { ap.searchPublicNetwork(ctx) })
		searches.Go(func() { ap.searchLocalNetwork(ctx) })
	}

	for began := time.Now(); ; {
		invite, obstacles := round(ctx)
		switch {
		case ctx.Err() != nil:
			return "", ctx.Err()
		case invite != nil:
			return invite.String(), nil
		case len(obstacles) == 0:
			return "", nil
		}

		waiting(obstacles)
		pause := min(askInterval+time.Since(began)/60, maxAskInterval) // a peer can wait for days
		if err := wait.Sleep(ctx, jitter(pause)); err != nil {
			return "", err
		}
	}
}

// applicant is the state of AwaitInvite.
//
// Its key can be that of a member, even of one that runs elsewhere. So it shows that key only for the
// time of a request, and listens under another one.
type applicant struct {
	cfg      Config
	dialer   host.Host // has the peer's key
	listener host.Host // has its identity.Key.WaitingKey

	first       atomic.Pointer[peer.ID] // the first host, as of the last round
	emptyRounds int                     // rounds in a row in which all who have asked this peer had no cluster

	mu       sync.Mutex
	requests map[request]time.Time // when each has last arrived
	found    map[peer.ID]sighting  // the results of the searches
}

// request is one that an applicant has answered.
type request struct {
	from   peer.ID
	dialed string // IP:PORT, or ""
}

func newApplicant(cfg Config) (_ *applicant, err error) {
	newHost := func(key identity.Key, listen libp2p.Option) (host.Host, error) {
		return cfg.NewHost(append(transportOptions(), libp2p.Identity(key.Private()), listen, libp2p.EnableRelay(), p2pmetrics.Off)...)
	}

	ap := &applicant{cfg: cfg, requests: map[request]time.Time{}, found: map[peer.ID]sighting{}}
	if ap.dialer, err = newHost(cfg.Key, libp2p.NoListenAddrs); err != nil {
		return nil, err
	}
	if ap.listener, err = newHost(cfg.Key.WaitingKey(), libp2p.ListenAddrs(cfg.Listen...)); err != nil {
		return nil, errors.Join(err, ap.dialer.Close())
	}

	ap.dialer.RemoveStreamHandler(identify.ID) // identify would overwrite the addresses of a running member with the same key
	ap.listener.SetStreamHandler(secretProtocol, ap.serve)
	return ap, nil
}

// serve answers a SecretRequest: this peer has no cluster. If it lists hosts, it lets only the first
// of them found a cluster, and answers otherFirst to the rest. So peers with different lists do not
// found two clusters.
func (ap *applicant) serve(s network.Stream) {
	defer s.Close()
	from := s.Conn().RemotePeer()
	_ = answerSecret(wire.TimedStream{Stream: s}, ap.cfg.Secret, func(dialed string) (identity.SecretState, string, error) { // the other peer asks again
		if len(ap.cfg.Hosts) == 0 {
			return noCluster, "", nil
		}

		ap.mu.Lock()
		defer ap.mu.Unlock()
		ap.requests[request{from, dialed}] = time.Now()

		if first := ap.first.Load(); first == nil || *first != from {
			return otherFirst, "", nil
		}
		return noCluster, "", nil
	})
}

func (ap *applicant) recentRequests() []request {
	ap.mu.Lock()
	defer ap.mu.Unlock()
	maps.DeleteFunc(ap.requests, func(_ request, at time.Time) bool { return time.Since(at) > requestMemory })
	return slices.Collect(maps.Keys(ap.requests))
}

// askHosts is one round of a peer that names hosts. If it returns nothing, the peer founds the cluster.
func (ap *applicant) askHosts(ctx context.Context) (*identity.Invite, []Obstacle) {
	emptyRounds := ap.emptyRounds
	ap.emptyRounds = 0

	answers := ap.askAll(ctx, lookAtHosts(ctx, ap.cfg))
	markSelf(answers, ap.dialer.ID(), ap.listener.ID(), ap.recentRequests())
	ap.first.Store(new(firstHost(answers)))

	if invite, vetoes := agreedInvite(answers); invite != nil || len(vetoes) > 0 {
		return invite, vetoes
	}
	if obstacles := obstaclesToFounding(ap.listener.ID(), answers); len(obstacles) > 0 || !findsOnlyItself(answers) {
		return nil, obstacles
	}

	if ap.askersHaveNoCluster(ctx) {
		ap.emptyRounds = emptyRounds + 1
	}
	if ap.emptyRounds < roundsToFound {
		return nil, []Obstacle{noOtherHost}
	}
	return nil, nil
}

// markSelf finds this peer among the hosts, by the addresses at which requests have reached it.
func markSelf(answers []hostAnswer, dialer, listener peer.ID, requests []request) {
	for i, a := range answers {
		switch {
		case a.peer.ID != listener || a.err != nil:
		case slices.Contains(requests, request{dialer, a.addr}):
			answers[i].isSelf = true
		default: // another peer with the same key has answered
			answers[i].state = keyInUse
		}
	}
	if slices.ContainsFunc(answers, func(a hostAnswer) bool { return a.peer.ID == listener }) {
		return
	}

	// Behind a router, a peer may not reach its own address. So a silent address counts as its own if
	// another peer claims to have reached it there. That holds for only one address. Otherwise a liar
	// could make this peer take all offline hosts for itself, and found a second cluster.
	for i, a := range answers {
		wasDialed := slices.ContainsFunc(requests, func(r request) bool { return r.dialed == a.addr })
		if a.peer.ID == "" && a.addr != "" && wasDialed {
			answers[i] = hostAnswer{sighting: sighting{host: a.host, addr: a.addr, peer: peer.AddrInfo{ID: listener}}, isSelf: true}
			return
		}
	}
}

// askersHaveNoCluster sends a request to each peer that has recently sent one here. It reports
// whether at least one answers, and all that answer wait for this peer to found the cluster. It
// ignores their invites, because they are not in Config.Hosts.
func (ap *applicant) askersHaveNoCluster(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, hostTimeout)
	defer cancel()
	states := inParallel(ap.recentRequests(), func(r request) identity.SecretState {
		// Another applicant asks under both of its keys. Only its listener answers here, because its
		// dialer hangs up after each request.
		state, _, _ := askSecret(ctx, ap.listener, r.from, "", ap.cfg.Secret)
		return state
	})

	states = slices.DeleteFunc(states, func(s identity.SecretState) bool { return s == "" })
	return slices.Equal(slices.Compact(states), []identity.SecretState{noCluster})
}

// askAll asks all peers at once. If a peer has several addresses, it asks them one after the other,
// because ask closes all connections to that peer when it has the answer.
func (ap *applicant) askAll(ctx context.Context, seen []sighting) []hostAnswer {
	turns := map[peer.ID]*sync.Mutex{}
	for _, s := range seen {
		turns[s.peer.ID] = new(sync.Mutex)
	}

	return inParallel(seen, func(s sighting) hostAnswer {
		turns[s.peer.ID].Lock()
		defer turns[s.peer.ID].Unlock()
		return ap.ask(ctx, s)
	})
}

func (ap *applicant) ask(ctx context.Context, s sighting) hostAnswer {
	switch {
	case s.err != nil:
		return hostAnswer{sighting: s}
	case s.peer.ID == ap.dialer.ID():
		return hostAnswer{sighting: s, state: keyInUse}
	}

	a := ap.askFrom(ctx, ap.dialer, s)
	_ = ap.dialer.Network().ClosePeer(s.peer.ID)
	ap.dialer.Peerstore().ClearAddrs(s.peer.ID)

	// Another applicant knows this peer by the key under which it listens.
	if a.hasNoCluster() && s.peer.ID != ap.listener.ID() {
		return ap.askFrom(ctx, ap.listener, s)
	}
	return a
}

func (ap *applicant) askFrom(ctx context.Context, h host.Host, s sighting) hostAnswer {
	ctx, cancel := context.WithTimeout(ctx, inviteTimeout)
	defer cancel()
	a := hostAnswer{sighting: s}

	if err := connectNow(ctx, h, s.peer); err != nil {
		a.err = errors.New(describeDialError(err))
		return a
	}

	state, text, err := askSecret(ctx, h, s.peer.ID, s.addr, ap.cfg.Secret)
	a.state = state
	switch {
	case errors.Is(err, errOtherSecret):
		a.err = err
	case err != nil:
		ap.cfg.Log.Debug("cannot ask a host for the invite", "host", s.host, "err", err)
		a.err = errNoPinfold
	case state == identity.SecretOpen:
		a.invite, a.err = inviteAt(text, s.peer)
	}
	return a
}

// inviteAt adds to an invite the addresses at which its sender has answered. Behind a router, the
// sender does not know them.
func inviteAt(text string, sender peer.AddrInfo) (*identity.Invite, error) {
	invite, err := identity.ParseInvite(text)
	if err != nil {
		return nil, err
	}

	longer := invite
	longer.Peers = slices.Clone(invite.Peers)
	for i, p := range longer.Peers {
		if p.ID == sender.ID {
			longer.Peers[i].Addrs = ma.Unique(slices.Concat(sender.Addrs, p.Addrs))
		}
	}

	for _, i := range []*identity.Invite{&longer, &invite} {
		if i.String() != "" { // String returns "" for an invite that is too long
			return i, nil
		}
	}
	return nil, errors.New("its invite is too long")
}

// askFound is one round of a peer that names no hosts. It never founds a cluster.
func (ap *applicant) askFound(ctx context.Context) (*identity.Invite, []Obstacle) {
	var seen []sighting
	ap.mu.Lock()
	for _, id := range slices.Sorted(maps.Keys(ap.found)) {
		seen = append(seen, ap.found[id])
	}
	ap.mu.Unlock()

	invite, vetoes := agreedInvite(ap.askAll(ctx, seen))
	if invite == nil && len(vetoes) == 0 {
		return nil, []Obstacle{noMemberFound}
	}
	return invite, vetoes
}

// noteFound adds a result of a search. It ignores this peer's key, whose old addresses can still be published.
func (ap *applicant) noteFound(name string, p peer.AddrInfo) {
	ap.mu.Lock()
	defer ap.mu.Unlock()
	known, isKnown := ap.found[p.ID]
	if p.ID == ap.dialer.ID() || !isKnown && len(ap.found) >= wire.MaxAddresses {
		return
	}

	p.Addrs = ma.Unique(slices.Concat(p.Addrs, known.peer.Addrs))
	ap.found[p.ID] = sighting{host: name, peer: p}
}

func (ap *applicant) searchLocalNetwork(ctx context.Context) {
	runMDNS(ctx, ap.cfg, ap.listener, secretService(ap.cfg.Secret), func(p peer.AddrInfo) { ap.noteFound("a member on the local network", p) })
}

// searchPublicNetwork looks for the members that have published their addresses for the secret.
func (ap *applicant) searchPublicNetwork(ctx context.Context) {
	if ap.cfg.Public == nil {
		return
	}

	public := newPublicNetwork(ap.cfg.Public)
	for pause := time.Duration(0); wait.Sleep(ctx, pause) == nil; pause = min(pause+askInterval, maxSearchInterval) {
		members, err := publishedPeers(ctx, public, ap.cfg.Secret.RendezvousKey())
		if err != nil {
			ap.cfg.Log.Debug("found no member in the public IPFS network", "err", err)
		}
		for _, p := range members {
			ap.noteFound("a member in the public IPFS network", p)
		}
	}
}
