package gossip

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/libp2p/go-libp2p"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/gossip/internal/wire"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/wait"
)

const (
	askInterval       = time.Second // between two rounds of requests to the hosts
	maxSearchInterval = time.Minute // between two searches in the public network
)

// AwaitInvite is for a peer that has a secret, but no cluster. It listens, and asks the hosts and
// the members that it finds in the public network, until one sends the invite.
//
// It returns "" if this peer must found the cluster: it is the first host, and all others have
// answered that they have none. Silence never founds a cluster, so there is no timeout. Instead,
// AwaitInvite calls waiting after each round, and says for whom it waits and why.
func AwaitInvite(ctx context.Context, cfg Config, waiting func(reasons []string)) (invite string, err error) {
	ap := &applicant{cfg: cfg.withDefaults()}
	ap.host, err = ap.cfg.NewHost(append(transportOptions(),
		libp2p.Identity(cfg.Key.Private()), libp2p.ListenAddrs(cfg.Listen...), libp2p.EnableRelay(), libp2p.DisableMetrics())...)
	if err != nil {
		return "", fmt.Errorf("create host: %w", err)
	}
	defer ap.host.Close()
	ap.host.SetStreamHandler(secretProtocol, ap.serve)

	ctx, cancel := context.WithCancel(ctx)
	var search sync.WaitGroup
	defer search.Wait()
	defer cancel()
	if cfg.Public != nil {
		search.Go(func() { ap.searchPublicNetwork(ctx) })
	}

	for {
		answers := ap.askHosts(ctx)
		if err := ctx.Err(); err != nil {
			return "", err
		}
		if found := ap.published.Load(); found != nil {
			answers = append(answers, *found)
		}
		if i := slices.IndexFunc(answers, func(a hostAnswer) bool { return a.invite != "" }); i >= 0 {
			return answers[i].invite, nil
		}

		founds, reasons := judgeAnswers(cfg.Key.ID(), answers)
		if founds {
			return "", nil
		}

		waiting(reasons)
		if err := wait.Sleep(ctx, jitter(askInterval)); err != nil {
			return "", err
		}
	}
}

// applicant is the state of AwaitInvite.
type applicant struct {
	cfg  Config
	host host.Host

	first     atomic.Pointer[peer.ID]    // the peer at the first host, when it was last dialed
	published atomic.Pointer[hostAnswer] // the last answer of a member that was found in the public network
}

// hostAnswer is what one host has said.
type hostAnswer struct {
	host   string
	id     peer.ID // "" if the host was not reached
	state  identity.SecretState
	invite string
	err    error
}

// judgeAnswers reports whether a peer founds the cluster, given answers without an invite in the
// order of the hosts. Otherwise it returns what is in the way.
func judgeAnswers(self peer.ID, answers []hostAnswer) (founds bool, reasons []string) {
	isFirst := len(answers) > 0 && answers[0].id == self
	for i, a := range answers {
		reason := ""
		switch same := slices.IndexFunc(answers, func(b hostAnswer) bool { return b.id == a.id }); {
		case a.err != nil:
			reason = a.err.Error()
		case a.state == identity.SecretClosed:
			reason = "the secret is closed there; ask an admin for a new one"
		case same < i:
			reason = "it is the same peer as " + answers[same].host + "; each host needs its own name, port and directory"
		case a.id == self:
		case a.state == identity.SecretUnopened:
			reason = "it has a cluster in which no admin has opened this secret yet"
		case a.state != noCluster && a.state != otherFirst:
			reason = "its answer is from a newer version of pinfold"
		case i == 0:
			reason = "it is the first host, and founds the cluster once all others have answered it"
		case isFirst && a.state == otherFirst:
			reason = "it has not found this peer at its first host yet; if that lasts, check that all peers have the same list"
		}

		if reason != "" {
			reasons = append(reasons, a.host+": "+reason)
		}
	}
	return isFirst && len(reasons) == 0, reasons
}

// serve says that this peer has no cluster. Only its own first host may found one on that word,
// so peers with different lists do not found two.
func (ap *applicant) serve(s network.Stream) {
	defer s.Close()
	_ = answerSecret(wire.TimedStream{Stream: s}, ap.cfg.Secret, func() (identity.SecretState, string, error) { // the other peer asks again
		if first := ap.first.Load(); len(ap.cfg.Hosts) > 0 && (first == nil || *first != s.Conn().RemotePeer()) {
			return otherFirst, "", nil
		}
		return noCluster, "", nil
	})
}

func (ap *applicant) askHosts(ctx context.Context) []hostAnswer {
	answers := make([]hostAnswer, len(ap.cfg.Hosts))
	var requests sync.WaitGroup
	for i, hostPort := range ap.cfg.Hosts {
		requests.Go(func() {
			p, err := identifyHost(ctx, hostPort)
			if i == 0 {
				ap.first.Store(&p.ID)
			}

			answers[i] = hostAnswer{host: hostPort, id: p.ID, err: err}
			if err == nil && p.ID != ap.host.ID() {
				answers[i] = ap.ask(ctx, hostPort, p)
			}
		})
	}

	requests.Wait()
	return answers
}

// ask asks one peer. name is what the user calls it.
func (ap *applicant) ask(ctx context.Context, name string, p peer.AddrInfo) hostAnswer {
	ctx, cancel := context.WithTimeout(ctx, inviteTimeout)
	defer cancel()
	a := hostAnswer{host: name, id: p.ID}

	if err := connectNow(ctx, ap.host, p); err != nil {
		a.err = errors.New(describeDialError(err))
		return a
	}

	state, text, err := askSecret(ctx, ap.host, p.ID, ap.cfg.Secret)
	a.state = state
	switch {
	case errors.Is(err, errOtherSecret):
		a.err = err
	case err != nil:
		ap.cfg.Log.Debug("cannot ask a host for the invite", "host", name, "err", err)
		a.err = errNoPinfold
	case state == identity.SecretOpen:
		a.invite, a.err = inviteAt(text, p)
	}
	return a
}

// inviteAt adds to an invite the addresses at which its sender has answered. Behind a router, the
// sender does not know them.
func inviteAt(text string, sender peer.AddrInfo) (string, error) {
	invite, err := identity.ParseInvite(text)
	if err != nil {
		return "", err
	}

	for i, p := range invite.Peers {
		if p.ID == sender.ID {
			invite.Peers[i].Addrs = ma.Unique(slices.Concat(sender.Addrs, p.Addrs))
		}
	}
	return cmp.Or(invite.String(), text), nil // String returns "" if the addresses are too long
}

// searchPublicNetwork asks the members that have published their addresses for the secret, until one
// sends the invite.
func (ap *applicant) searchPublicNetwork(ctx context.Context) {
	public := newPublicNetwork(ap.cfg.Public)
	for pause := time.Duration(0); wait.Sleep(ctx, pause) == nil; pause = min(pause+askInterval, maxSearchInterval) {
		members, err := publishedPeers(ctx, public, ap.cfg.Secret.RendezvousKey())
		if err != nil {
			ap.cfg.Log.Debug("found no member in the public IPFS network", "err", err)
		}

		for _, p := range members {
			began := time.Now()
			a := ap.ask(ctx, "a member in the public IPFS network", p)
			ap.cfg.Log.Debug("asked a member in the public IPFS network", "peer", p.ID, "took", time.Since(began), "err", a.err)

			if a.invite != "" || a.state == identity.SecretClosed {
				ap.published.Store(&a)
			}
			if a.invite != "" {
				return
			}
		}
	}
}
