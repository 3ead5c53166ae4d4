package fetch_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/fetch/nodes"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
)

// If all holders are offline, this peer connects its IPFS node to them when they return, even
// 10 minutes later.
func TestConnectHoldersRetries(t *testing.T) {
	for name, begin := range map[string]func(ctx context.Context, p *member, holder peer.ID){
		"pin": func(ctx context.Context, p *member, holder peer.ID) {
			p.ConnectHolders(ctx, memberstest.CID(1), []peer.ID{holder})
		},
		"read": func(ctx context.Context, p *member, _ peer.ID) {
			_, _ = p.Reader(ctx, memberstest.CID(1)).Get(ctx, memberstest.CID(1))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t, 2)
				p := r.Peers[0]
				p.Net.Set(1, memberstest.Hang)
				ctx, cancel := context.WithCancel(t.Context())
				var beside sync.WaitGroup
				beside.Go(func() { begin(ctx, p, r.IDs.ID(1)) })
				time.Sleep(10 * time.Minute)
				if n := p.Node.Calls(ipfsclienttest.OpConnect); n != 0 {
					t.Errorf("%d connections to a member that does not answer", n)
				}

				p.Net.Set(1, nil)
				time.Sleep(members.RequestTimeout + 2*nodes.RetryInterval)

				// A successful connection is repeated after some seconds.
				if n := p.Node.Calls(ipfsclienttest.OpConnect); n != 1 && n != 2 {
					t.Errorf("%d connections, want 1 or 2", n)
				}

				cancel()
				beside.Wait()
				p.StopBackground()
			})
		})
	}
}

func TestRunStopsBackgroundWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 1)
		p := r.Peers[0]
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- p.Run(ctx) }()
		ended := false
		p.InBackground(t.Context(), func(ctx context.Context) { <-ctx.Done(); ended = true })
		synctest.Wait()
		cancel()
		if err := <-done; err != nil && !errors.Is(err, context.Canceled) || !ended {
			t.Errorf("%v, ended %v", err, ended)
		}
		p.InBackground(t.Context(), func(context.Context) { t.Error("work started after the end") })
	})
}
