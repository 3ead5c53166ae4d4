package gossip

import (
	"bufio"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/libp2p/go-libp2p"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"

	"github.com/pinfold/pinfold/gossip/internal/wire"
	"github.com/pinfold/pinfold/identity"
)

func TestOnlyTheFirstHostFoundsAndNeverOnSilence(t *testing.T) {
	self, empty := hostAnswer{host: "a", id: "self"}, hostAnswer{host: "b", id: "other", state: noCluster}
	says := func(state identity.SecretState) hostAnswer { return hostAnswer{host: "c", id: "third", state: state} }
	for name, tc := range map[string]struct {
		answers []hostAnswer
		founds  bool
		reason  string
	}{
		"nobody has a cluster":       {[]hostAnswer{self, empty}, true, ""},
		"it is the only host":        {[]hostAnswer{self}, true, ""},
		"there are no hosts":         {nil, false, ""},
		"it is not the first":        {[]hostAnswer{empty, self}, false, "b: it is the first host"},
		"a host is silent":           {[]hostAnswer{self, empty, {host: "c", err: errors.New("no answer")}}, false, "c: no answer"},
		"two names lead to one peer": {[]hostAnswer{self, {host: "b", id: "self"}}, false, "same peer as a"},
		"the secret is closed":       {[]hostAnswer{self, says(identity.SecretClosed)}, false, "closed"},
		"the secret is not open yet": {[]hostAnswer{self, says(identity.SecretUnopened)}, false, "has a cluster"},
		"the lists differ":           {[]hostAnswer{self, says(otherFirst)}, false, "same list"},
		"an answer is unknown":       {[]hostAnswer{self, says("perhaps")}, false, "newer"},
	} {
		founds, reasons := judgeAnswers("self", tc.answers)
		if founds != tc.founds || !strings.Contains(strings.Join(reasons, "; "), tc.reason) {
			t.Errorf("%s: founds is %t, because of %q", name, founds, reasons)
		}
	}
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
		_ = answerSecret(wire.TimedStream{Stream: s}, secret, func() (identity.SecretState, string, error) {
			if s.Conn().RemotePeer() != asker.ID() {
				t.Error("the man in the middle gets the invite")
			}
			return identity.SecretOpen, "invite", nil
		})
	})
	if _, invite, err := askSecret(t.Context(), asker, member.ID(), secret); invite != "invite" {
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
		if _, _, err := askSecret(t.Context(), asker, middle.ID(), secret); !errors.Is(err, errOtherSecret) {
			t.Errorf("he %s the proof: %v", name, err)
		}
	}
}
