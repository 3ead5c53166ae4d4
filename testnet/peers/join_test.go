//go:build secondtier

package peers_test

import (
	"fmt"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
)

// farAway forwards TCP connections to an address, and delays them by half a round trip in
// each direction. It returns the address to connect to.
func farAway(b testing.TB, to string, roundTrip time.Duration) ma.Multiaddr {
	b.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}

	var open sync.WaitGroup
	b.Cleanup(func() { l.Close(); open.Wait() })
	open.Go(func() {
		for {
			near, err := l.Accept()
			if err != nil {
				return
			}
			far, err := net.Dial("tcp", to)
			if err != nil {
				near.Close()
				continue
			}
			open.Go(func() { late(far, near, roundTrip/2) })
			open.Go(func() { late(near, far, roundTrip/2) })
		}
	})

	at, err := manet.FromNetAddr(l.Addr())
	if err != nil {
		b.Fatal(err)
	}
	return at
}

type chunk struct {
	bytes []byte
	due   time.Time
}

// late copies data from one connection to another with a delay.
func late(to, from net.Conn, delay time.Duration) {
	line := make(chan chunk, 4096)
	var sending sync.WaitGroup
	sending.Go(func() {
		defer to.Close()
		for c := range line {
			<-time.After(time.Until(c.due))
			if _, err := to.Write(c.bytes); err != nil {
				break
			}
		}
		for range line { // ends the reader
		}
	})

	for {
		buf := make([]byte, 64<<10)
		n, err := from.Read(buf)
		if n > 0 {
			line <- chunk{buf[:n], time.Now().Add(delay)}
		}
		if err != nil {
			break
		}
	}

	close(line)
	sending.Wait()
	_, _ = io.Copy(io.Discard, from)
	from.Close()
}

// BenchmarkJoin measures how long a new peer takes from the invite until it lists the
// whole pinset, over a connection with a round trip of 100 ms.
func BenchmarkJoin(b *testing.B) {
	const roundTrip = 100 * time.Millisecond
	for _, tc := range []struct{ pins, perDelta int }{{100_000, 500}, {100_000, 1}} {
		b.Run(fmt.Sprintf("pins=%d/delta=%d", tc.pins, tc.perDelta), func(b *testing.B) {
			r := daemontest.New(b, 1, nil)
			r.End(r.Peers[0])
			fill(b, r.Peers[0].Dir, tc.pins, tc.perDelta)
			joinAnew(r, r.Peers[0])
			awaitIdle() // wait until the first peer has pinned everything, so that it does not slow down the new peer
			b.ResetTimer()
			for b.Loop() {
				joinFrom(b, r, roundTrip, tc.pins)
			}
			b.ReportMetric(b.Elapsed().Seconds()/float64(b.N), "s")
			b.ReportMetric(float64(tc.pins)*float64(b.N)/b.Elapsed().Seconds(), "pins/s")
		})
	}
}

// joinFrom lets a peer join that reaches the first one only through farAway.
func joinFrom(b *testing.B, r *daemontest.Rig, roundTrip time.Duration, pins int) {
	b.Helper()
	p := r.Prepare(nil)
	inv := farInvite(b, r, roundTrip)
	if _, err := daemon.Join(b.Context(), p.Options(), inv); err != nil {
		b.Fatal(err)
	}

	r.Start(p)
	defer r.End(p)
	for tick := time.NewTicker(10 * time.Millisecond); ; <-tick.C {
		if a, err := p.Get(b.Context(), members.GetAgreement); err == nil && int(a.Count) == pins {
			tick.Stop()
			return
		}
	}
}

// farInvite returns an invite with the address of farAway.
func farInvite(t testing.TB, r *daemontest.Rig, roundTrip time.Duration) string {
	t.Helper()
	text, err := r.Peers[0].Call(t.Context(), rights.Invite, rights.DefaultInvite())
	if err != nil {
		t.Fatal(err)
	}

	inv, err := identity.ParseInvite(text.Text)
	if err != nil {
		t.Fatal(err)
	}

	_, at, err := manet.DialArgs(inv.Peers[0].Addrs[0])
	if err != nil {
		t.Fatal(err)
	}

	inv.Peers = inv.Peers[:1]
	inv.Peers[0].Addrs = []ma.Multiaddr{farAway(t, at, roundTrip)}
	return inv.String()
}
