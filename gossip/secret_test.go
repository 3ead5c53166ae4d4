package gossip

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/gossip/internal/wire"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/health/healthtest"
)

// said returns the answer of a peer at an address of a host. The peer "self" is the one that asks.
func said(host string, id peer.ID, state identity.SecretState) hostAnswer {
	return hostAnswer{sighting: sighting{host: host, peer: peer.AddrInfo{ID: id}}, state: state, isSelf: id == "self"}
}

func silence(host string) hostAnswer {
	return hostAnswer{sighting: sighting{host: host, addr: host, err: errors.New("no answer")}}
}

func wantObstacle(t *testing.T, name string, got []Obstacle, want string) {
	t.Helper()
	if (len(got) == 0) != (want == "") || !strings.Contains(fmt.Sprint(got), want) {
		t.Errorf("%s: the obstacles are %q, want %q", name, got, want)
	}
}

func TestOnlyTheFirstHostFoundsAndNeverOnSilence(t *testing.T) {
	self, empty := said("a", "self", ""), said("b", "other", noCluster)
	for name, tc := range map[string]struct {
		answers []hostAnswer
		reason  string
	}{
		"nobody has a cluster":             {[]hostAnswer{self, empty}, ""},
		"it is not the first":              {[]hostAnswer{empty, self}, "b it is the first host"},
		"it is not listed":                 {[]hostAnswer{empty}, "first host"},
		"it has the lowest ID of a name":   {[]hostAnswer{said("a", "upper", noCluster), self}, ""},
		"a lower ID has its name":          {[]hostAnswer{self, said("a", "lower", otherFirst)}, "first host"},
		"it has two addresses":             {[]hostAnswer{self, self, empty}, ""},
		"a host is silent":                 {[]hostAnswer{self, empty, silence("c")}, "c no answer"},
		"an address of its name is silent": {[]hostAnswer{silence("a"), self, empty}, "no answer"},
		"two names lead to one peer":       {[]hostAnswer{self, said("b", "self", "")}, "same member as a"},
		"the secret is not open yet":       {[]hostAnswer{self, said("c", "third", identity.SecretUnopened)}, "has a cluster"},
		"the lists differ":                 {[]hostAnswer{self, said("c", "third", otherFirst)}, "same list"},
		"an answer is unknown":             {[]hostAnswer{self, said("c", "third", "perhaps")}, "newer"},
	} {
		wantObstacle(t, name, obstaclesToFounding("self", tc.answers), tc.reason)
	}
}

func TestOnlyLocalhostFoundsAlone(t *testing.T) {
	for host, waits := range map[string]bool{"localhost:9096": false, "127.0.0.1:9096": false, "[::1]:9096": false, "pods:9096": true, "192.0.2.1:9096": true} {
		if got := findsOnlyItself([]hostAnswer{said(host, "self", "")}); got != waits {
			t.Errorf("with the list %s, the peer waits: %t", host, got)
		}
	}
}

func TestPeerJoinsOnlyIfTheHostsAgree(t *testing.T) {
	invites := func(i identity.Invite) hostAnswer { return hostAnswer{state: identity.SecretOpen, invite: &i} }
	for name, tc := range map[string]struct {
		other  hostAnswer
		reason string
	}{
		"the same invite":        {invites(identity.Invite{Name: "may differ"}), ""},
		"silence":                {silence("b"), ""},
		"no proof":               {hostAnswer{sighting: sighting{err: errOtherSecret}}, ""},
		"an empty host":          {said("b", "other", noCluster), ""},
		"a closed secret":        {said("b", "other", identity.SecretClosed), "closed"},
		"a twin":                 {said("b", "other", keyInUse), "has the key"},
		"another cluster":        {invites(identity.Invite{Cluster: "other"}), "another cluster"},
		"another rendezvous key": {invites(identity.Invite{RendezvousKey: identity.RendezvousKey{1}}), "another history"},
		"other stewards":         {invites(identity.Invite{Stewards: identity.Succession{"other"}}), "another history"},
		"another snapshot":       {invites(identity.Invite{Snapshot: []byte{1}}), "another history"},
	} {
		invite, vetoes := agreedInvite([]hostAnswer{invites(identity.Invite{}), tc.other})
		wantObstacle(t, name, vetoes, tc.reason)
		if (invite != nil) != (tc.reason == "") {
			t.Errorf("%s: the invite is %v", name, invite)
		}
	}
}

func TestPeerRecognisesItsOwnAddress(t *testing.T) {
	ownID := func(addr string) hostAnswer {
		return hostAnswer{sighting: sighting{addr: addr, peer: peer.AddrInfo{ID: "listener"}}}
	}

	answers := []hostAnswer{ownID("here"), ownID("twin"), silence("off")}
	markSelf(answers, "dialer", "listener", []request{{"dialer", "here"}, {"liar", "twin"}, {"liar", "off"}})
	if !answers[0].isSelf || answers[1].state != keyInUse || answers[2].isSelf {
		t.Errorf("with a twin and a liar: %#v", answers)
	}

	answers = []hostAnswer{silence("router"), silence("off")}
	markSelf(answers, "dialer", "listener", []request{{"other", "router"}, {"liar", "off"}})
	if !answers[0].isSelf || answers[1].isSelf {
		t.Errorf("behind a router: %#v", answers)
	}
}

func TestListedHostIsReportedOnceItHasHadTimeToJoin(t *testing.T) {
	var o outsiders
	began := time.Now()
	stranger := []sighting{{host: "b", addr: "b"}}
	for _, step := range []struct {
		after time.Duration
		seen  []sighting
		want  int
	}{{0, stranger, 0}, {time.Second, stranger, 0}, {time.Minute, stranger, 1}, {2 * time.Minute, nil, 0}, {3 * time.Minute, stranger, 0}} {
		o.set(began.Add(step.after), step.seen)
		if got := o.findings(new(identity.Authority)); len(got) != step.want {
			t.Errorf("after %v: %+v", step.after, got)
		}
	}

	o.set(began.Add(5*time.Minute), stranger)
	alarm := healthtest.Raised(t, "host-not-a-member", o.findings(new(identity.Authority)))
	o.set(began.Add(6*time.Minute), nil) // it has joined, or is no longer listed
	alarm.Ended(o.findings(new(identity.Authority)))
}

func TestManInTheMiddleLearnsNothingAndConvincesNobody(t *testing.T) {
	secret, _ := identity.ParseSecret(strings.Repeat("0123abcd", 8))
	var hosts []host.Host
	for range 3 {
		h, err := libp2p.New(libp2p.ListenAddrStrings("/ip4/127.0.0.1/tcp/0"), libp2p.DisableMetrics())
		if err != nil {
			t.Fatal(err)
		}
		defer h.Close()

		for _, other := range hosts {
			if err := h.Connect(t.Context(), *host.InfoFromHost(other)); err != nil {
				t.Fatal(err)
			}
		}
		hosts = append(hosts, h)
	}

	member, middle, asker := hosts[0], hosts[1], hosts[2]
	member.SetStreamHandler(secretProtocol, func(s network.Stream) {
		defer s.Close()
		_ = answerSecret(wire.TimedStream{Stream: s}, secret, func(string) (identity.SecretState, string, error) {
			if s.Conn().RemotePeer() != asker.ID() {
				t.Error("the man in the middle gets the invite")
			}
			return identity.SecretOpen, "invite", nil
		})
	})
	if _, invite, err := askSecret(t.Context(), asker, member.ID(), "", secret); invite != "invite" {
		t.Fatalf("without anybody in between: %v", err)
	}

	for name, attack := range map[string]func(s network.Stream, req *wire.SecretRequest){
		"echoes": func(s network.Stream, req *wire.SecretRequest) {
			_ = wire.WriteMessage(s, wire.SecretResponse{State: string(noCluster), Proof: req.Proof})
		},
		"relays": func(s network.Stream, req *wire.SecretRequest) {
			if onward, err := middle.NewStream(t.Context(), member.ID(), secretProtocol); err == nil {
				_ = wire.WriteMessage(onward, req)
				_, _ = io.Copy(s, onward)
			}
		},
	} {
		middle.SetStreamHandler(secretProtocol, func(s network.Stream) {
			defer s.Close()
			if req, err := wire.ReadMessage[wire.SecretRequest](bufio.NewReader(s), maxSecretRequest); err == nil {
				attack(s, req)
			}
		})
		if _, _, err := askSecret(t.Context(), asker, middle.ID(), "", secret); !errors.Is(err, errOtherSecret) {
			t.Errorf("he %s the proof: %v", name, err)
		}
	}
}
