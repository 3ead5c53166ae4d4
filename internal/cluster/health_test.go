package cluster_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

func healthCodes(p *clustertest.Peer) (codes []string) {
	for _, e := range p.Health(p.Rig().T.Context()) {
		codes = append(codes, e.Code)
	}
	return codes
}

func TestHealthReportsOnlyLastingProblems(t *testing.T) {
	clockOf := func(ahead time.Duration) func(*clustertest.Peer) {
		return func(p *clustertest.Peer) {
			for i := 1; i < 3; i++ {
				p.Net.Hears(i, &pinset.PeerState{Connected: true, LastSeen: time.Now(), Digest: p.State.Summary().Digest, ClockAhead: ahead})
			}
		}
	}

	split := func(p *clustertest.Peer) { p.Rig().Split(0) }
	diverge := func(p *clustertest.Peer) {
		p.Net.Hears(1, &pinset.PeerState{Connected: true, LastSeen: time.Now().Add(time.Hour)})
	}
	for _, tc := range []struct {
		name  string
		cause func(p *clustertest.Peer)
		after time.Duration
		want  []string
	}{
		{"all is well", func(*clustertest.Peer) {}, 0, nil},
		{"alone, just after the start", split, 29 * time.Second, []string{"cut-off"}},
		{"alone", split, 30 * time.Second, []string{"cut-off", "alone"}},
		{"a member is offline", func(p *clustertest.Peer) { p.Rig().Split(1) }, 30 * time.Second, []string{"members-offline"}},
		{"changes are on their way", diverge, 9 * time.Minute, nil},
		{"changes do not arrive", diverge, 10 * time.Minute, []string{"disagreement"}},
		{"clocks differ a little", clockOf(2*time.Minute - 1), 0, nil},
		{"a slow clock", clockOf(2 * time.Minute), 0, []string{"clock"}},
		{"writes fail", func(p *clustertest.Peer) {
			p.State.Unsynced = errors.New("x")
			p.Holds(memberstest.CID(9))
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			defer cancel()
			_ = p.Reporter.Run(ctx)
		}, 0, []string{"report"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := clustertest.New(t, 3).Peers[0]
				tc.cause(p)
				memberstest.Must(t, 0, p.Monitor(t.Context(), 0))
				time.Sleep(tc.after)
				if got := healthCodes(p); !slices.Equal(got, tc.want) {
					t.Errorf("%q, want %q", got, tc.want)
				}
			})
		})
	}
}

func TestHealthCombinesAndSortsFindings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.NewWith(t, 4, identity.DefaultPolicy(), func(i int, rec *identity.Record) {
			if i == 3 {
				rec.Lent = 0
			}
		})

		p := r.Peers[0]
		r.Peers[1].Findings = []health.Finding{(&health.Kind{Code: "info-one", Title: "info-one", Severity: health.Info}).Found(nil), (&health.Kind{Code: "bad-one", Title: "bad-one", Severity: health.Error}).Found(nil)}
		stop := r.Run(t, 0, 1)
		defer stop()

		check := func(name string, p *clustertest.Peer, want ...string) {
			t.Helper()
			if got := clustertest.Problems(p); !slices.Equal(got, want) {
				t.Errorf("%s: %q, want %q", name, got, want)
			}
		}

		time.Sleep(time.Minute)
		check("nothing", p)
		check("neighbours' first the worst", r.Peers[1], "bad-one", "info-one")
		check("nothing lent", r.Peers[3], "nothing-lent")
		p.Net.Hears(1, &pinset.PeerState{Connected: true, LastSeen: time.Now().Add(time.Hour), Heads: p.State.Summary().Heads, Digest: [32]byte{1}})
		time.Sleep(time.Minute)
		check("a short disagreement", p)
		for _, o := range r.Peers {
			o.Says()
		}
		time.Sleep(10 * time.Minute)
		check("a long disagreement", p, "disagreement")
		p.Net.Hears(1, nil)
		time.Sleep(time.Minute)
		check("it is over", p)
		r.Split(2)
		check("one is silent", p, "members-offline")
		if h := p.Health(t.Context())[0]; h.Title != "peer2 is offline" || h.Since.IsZero() {
			t.Errorf("title = %q, since %v; want that peer2 is offline, and a time", h.Title, h.Since)
		}

		r.Split(0)
		time.Sleep(time.Minute)
		check("alone", p, "cut-off", "alone")
		p.Net.Hears(1, &pinset.PeerState{Connected: true, LastSeen: time.Now()})
		check("heard since", p, "members-offline")
		memberstest.Must(t, 0, r.Peers[1].Rights.Departure.Leave(t.Context()))
		if !clustertest.HasProblem(r.Peers[1], "not-a-member") {
			t.Errorf("after leaving: %q", clustertest.Problems(r.Peers[1]))
		}
	})
}

func TestHealthShowsNamesOfMembers(t *testing.T) {
	p := clustertest.New(t, 2).Peers[0]
	p.Findings = []health.Finding{(&health.Kind{Code: p.ID().String() + " sends too many changes", Title: p.ID().String() + " sends too many changes", Severity: health.Error}).Found(nil)}
	if h := p.Health(t.Context())[0]; h.Title != "peer0 sends too many changes" {
		t.Errorf("title = %q, want %q", h.Title, "peer0 sends too many changes")
	}
}

func TestHealthOfAPeerThatFindsNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 3)
		time.Sleep(time.Minute)
		r.Split(0)
		time.Sleep(5 * time.Minute)
		for online, want := range map[bool]string{true: "pinfold join NEW-INVITE", false: "Wi-Fi"} {
			r.Peers[0].Net.Connection = pinset.Connectivity{Online: online, NoRoute: !online}
			found := r.Peers[0].Health(t.Context())
			if len(found) != 2 || !strings.Contains(found[1].Advice, want) {
				t.Errorf("online %v: %+v", online, found)
			}
		}
	})
}

func TestMembersOnThisComputerAreNoFaultOfItsConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 3)
		time.Sleep(time.Minute)
		r.Split(0)
		time.Sleep(5 * time.Minute)
		synctest.Wait()
		for _, p := range r.Peers {
			p.Net.OwnAddrs = []ma.Multiaddr{ma.StringCast("/ip4/127.0.0.1/tcp/9096")}
		}

		r.Peers[0].Net.Connection = pinset.Connectivity{NoRoute: true}
		if found := r.Peers[0].Health(t.Context()); len(found) != 2 || !strings.Contains(found[1].Advice, "start their pinfold again") {
			t.Errorf("findings = %+v, want two, the second with the advice to start them again", found)
		}
	})
}

func TestFounderLearnsThatNoPublicNodeAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := clustertest.New(t, 1).Peers[0]
		p.Net.Connection = pinset.Connectivity{PublicNetwork: true, Port: 9096}
		found := p.Health(t.Context())
		if len(found) == 0 || found[0].Code != "no-public-network" {
			t.Fatalf("findings = %+v, want no-public-network first", found)
		}

		advice := found[0].Advice
		if strings.Contains(advice, "cable") || !strings.Contains(advice, "port 9096") || !strings.Contains(advice, "pinfold relay") {
			t.Errorf("advice: %s", advice)
		}
	})
}
