package gossip

import (
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"
	"testing"

	"github.com/libp2p/go-libp2p/p2p/net/swarm"
	ma "github.com/multiformats/go-multiaddr"
)

func TestDialErrorHasOneLine(t *testing.T) {
	refused := &net.OpError{Op: "dial", Net: "tcp4", Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
	dial := &swarm.DialError{Cause: swarm.ErrAllDialsFailed}
	for i := range 5 {
		a := ma.StringCast(fmt.Sprintf("/ip4/127.0.0.1/tcp/%d", 4000+i))
		dial.DialErrors = append(dial.DialErrors, swarm.TransportError{Address: a, Cause: refused})
	}

	self := swarm.TransportError{Address: ma.StringCast("/ip4/127.0.0.1/tcp/9096"), Cause: swarm.ErrDialToSelf}
	one := &swarm.DialError{Cause: swarm.ErrAllDialsFailed, DialErrors: dial.DialErrors[:1]}
	relayed := swarm.TransportError{Address: ma.StringCast("/ip4/192.0.2.1/tcp/4001/p2p-circuit"), Cause: errors.New("error opening relay circuit: NO_RESERVATION (204)")}
	quic := swarm.TransportError{Address: ma.StringCast("/ip6/2001:db8::1/udp/9096/quic-v1"), Cause: errors.New("INTERNAL_ERROR (local): sendmsg: network is unreachable")}
	const first = "not reached at 127.0.0.1:4000 (nothing listens there)"
	for _, tc := range []struct {
		err  error
		want string
	}{
		{fmt.Errorf("failed to dial: %w", one), first},
		{dial, first + ", 127.0.0.1:4001 (nothing listens there), 127.0.0.1:4002 (nothing listens there), and 2 more"},
		{&swarm.DialError{Cause: swarm.ErrAllDialsFailed, DialErrors: []swarm.TransportError{self, dial.DialErrors[0]}}, first},
		{&swarm.DialError{Cause: swarm.ErrAllDialsFailed, DialErrors: []swarm.TransportError{self}}, "this member has no address that other computers can reach: check its network connection"},
		{&swarm.DialError{DialErrors: []swarm.TransportError{relayed, quic}}, "not reached at a relay (no answer), [2001:db8::1]:9096 (no route leads there)"},
		{errors.New("no\n  addresses"), "no addresses"},
	} {
		if got := describeDialError(tc.err); got != tc.want {
			t.Errorf("got  %q\nwant %q", got, tc.want)
		}
	}
}
