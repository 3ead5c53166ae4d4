//go:build secondtier

package peers_test

import (
	"context"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/restclient/clienttest"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
)

// TestClientWaitsForHolderThatReturns pins a CID whose only holder fails while the client
// waits.
func TestClientWaitsForHolderThatReturns(t *testing.T) {
	t.Parallel()
	for name, fail := range map[string]func(t *testing.T, r *daemontest.Rig, alice, holder *daemontest.Peer) (back func()){
		"killed": func(_ *testing.T, r *daemontest.Rig, _, holder *daemontest.Peer) func() {
			r.End(holder)
			return func() {
				r.Peers = r.Peers[:1]
				r.Start(holder)
				r.Peers = append(r.Peers, holder)
			}
		},
		"split": func(t *testing.T, _ *daemontest.Rig, alice, holder *daemontest.Peer) func() {
			alice.Daemon.Network().Cut(holder.ID(t))
			return alice.Daemon.Network().Heal
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			daemontest.Simulated(t, func(t *testing.T) {
				r := daemontest.New(t, 2, map[string]string{"network.heartbeat": "1s"})
				alice, holder := r.Peers[0], r.Peers[1]
				id := holder.ID(t)
				if _, err := clienttest.Pin(t.Context(), alice, daemontest.PinnedAt(1, id), "pinned:1"); err != nil {
					t.Fatal(err)
				}

				found := make(chan struct{}) // closed when the holder can fetch the data
				fetch := func(ctx context.Context, _ ipfsclienttest.Call) error {
					select {
					case <-found:
						return nil
					case <-ctx.Done():
						return ctx.Err()
					}
				}

				holder.Node.(*ipfsclienttest.Fake).Break(ipfsclienttest.Faults{Before: ipfsclienttest.On(fetch, ipfsclienttest.OpPin)})
				never := func(ctx context.Context, _ ipfsclienttest.Call) error { // alice would make a temporary copy
					<-ctx.Done()
					return ctx.Err()
				}
				alice.Node.(*ipfsclienttest.Fake).Break(ipfsclienttest.Faults{Before: ipfsclienttest.On(never, ipfsclienttest.OpPin)})

				answered := make(chan error, 1)
				go func() {
					_, err := clienttest.Pin(t.Context(), alice, daemontest.PinnedAt(2, id), "pinned:1")
					answered <- err
				}()
				time.Sleep(time.Second)
				back := fail(t, r, alice, holder)
				close(found)
				time.Sleep(5 * time.Second)
				select {
				case err := <-answered:
					t.Fatalf("answered before the holder was back: %v", err)
				default:
				}

				back()
				began := time.Now()
				if err := <-answered; err != nil {
					t.Fatal(err)
				}
				if took := time.Since(began); took > 20*time.Second {
					t.Errorf("answered %s after the holder was back", took)
				}
			})
		})
	}
}

// TestWaitHasNoFixedDelay measures in virtual time, in which only network latency and
// timers take time.
func TestWaitHasNoFixedDelay(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 5, nil)
		pin := func(i int) {
			if _, err := clienttest.Pin(t.Context(), r.Peers[0], daemontest.PinNumber(i), "pinned"); err != nil {
				t.Fatal(err)
			}
		}

		pin(0)
		time.Sleep(2 * time.Second)
		const pins = 50
		began := time.Now()
		for i := range pins {
			pin(1 + i)
		}

		if each := time.Since(began) / pins; each > time.Second/150 {
			t.Errorf("a pin takes %s", each)
		} else {
			t.Logf("a pin takes %s", each)
		}
	})
}
