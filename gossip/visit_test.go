package gossip

import (
	"context"
	"fmt"
	"io"
	"net"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	madns "github.com/multiformats/go-multiaddr-dns"
)

func TestStrangerVisitsOnlyWhileItIsServed(t *testing.T) {
	simulated(t, func(t *testing.T) {
		cluster, ps := startThree(t)
		alice := ps[0]
		stranger := cluster.start(cluster.key(), bootstrap())
		visit := func(size int) (string, error) {
			answer, err := stranger.Visit(t.Context(), alice.ID(), alice.Contact(), "/echo", make([]byte, size), 100)
			return string(answer), err
		}
		if _, err := visit(1); err == nil {
			t.Error("got an answer before ServeVisits")
		}

		stop := alice.ServeVisits("/echo", func(_ context.Context, _ peer.ID, request io.Reader) ([]byte, error) {
			return io.ReadAll(io.LimitReader(request, 10))
		})
		for _, size := range []int{5, 100_000, 5} {
			if answer, err := visit(size); err != nil || len(answer) != min(size, 10) {
				t.Errorf("a request of %d bytes got %q, %v", size, answer, err)
			}
		}

		stop()
		time.Sleep(time.Second)
		if _, err := visit(1); err == nil {
			t.Error("got an answer after stop")
		}
	})
}

func TestVisitorDialsOnlyPublicAddresses(t *testing.T) {
	dns, err := madns.NewResolver(madns.WithDefaultResolver(&madns.MockResolver{IP: map[string][]net.IPAddr{
		"archive.example.org": {{IP: net.ParseIP("192.168.1.1")}, {IP: net.ParseIP("1.2.3.5")}},
	}}))
	if err != nil {
		t.Fatal(err)
	}

	got := publicOnly(t.Context(), dns, []string{
		"nonsense", "/ip4/127.0.0.1/tcp/1", "/ip4/10.0.0.1/tcp/1/p2p-circuit", "/ip6/fe80::1/tcp/1", "/unix/run/socket", "/p2p-circuit",
		"/ip4/1.2.3.4/tcp/1", "/dns4/archive.example.org/tcp/1",
	})
	if want := "[/ip4/1.2.3.4/tcp/1 /ip4/1.2.3.5/tcp/1]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
}
