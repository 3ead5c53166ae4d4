package httpserver

import (
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
)

func TestClientAddress(t *testing.T) {
	proxied := Rules{Public: PublicURL{Origin: "https://example.org"}}
	for _, tc := range []struct {
		name                  string
		rules                 Rules
		from, forwarded, want string
	}{
		{"IPv4", Rules{}, "[::ffff:203.0.113.7]:5000", "", "203.0.113.7"},
		{"one customer's IPv6 networks", Rules{}, "[2001:db8:1:2:3::4]:5000", "", "2001:db8:1::"},
		{"IPv6 in the local network", Rules{}, "[fd00::7]:5000", "", "fd00::7"},
		{"a proxy on this machine", Rules{}, "127.0.0.1:5000", "2001:db8:1:2::4", "2001:db8:1::"},
		{"a proxy that appends to a forged header", proxied, "172.17.0.2:5000", "192.0.2.1, 203.0.113.7:80", "203.0.113.7"},
		{"a proxy that hides the client", proxied, "127.0.0.1:5000", "unknown", "127.0.0.1"},
		{"a stranger who forges the header", proxied, "203.0.113.7:5000", "192.0.2.1", "203.0.113.7"},
		{"a neighbour who forges the header", Rules{}, "192.168.1.7:5000", "192.0.2.1", "192.168.1.7"},
	} {
		r := httptest.NewRequest("GET", "/", nil)
		r.RemoteAddr = tc.from
		r.Header.Set("X-Forwarded-For", tc.forwarded)
		if got := tc.rules.Client(r); got.String() != tc.want {
			t.Errorf("%s: %s, want %s", tc.name, got, tc.want)
		}
	}
}

type fakeConn struct {
	net.Conn
	name, from string
	closed     *[]string
}

func (c fakeConn) RemoteAddr() net.Addr {
	return net.TCPAddrFromAddrPort(netip.AddrPortFrom(netip.MustParseAddr(c.from), 5000))
}

func (c fakeConn) Close() error {
	*c.closed = append(*c.closed, c.name)
	return nil
}

func TestAddressWithMostConnectionsLosesOne(t *testing.T) {
	var closed []string
	cs := newConnections(4)
	open := func(name, from string, state http.ConnState) {
		conn := fakeConn{name: name, from: from, closed: &closed}
		cs.note(conn, http.StateNew)
		cs.note(conn, state)
	}

	open("reader", "192.0.2.1", http.StateIdle)
	open("download", "2001:db8:1:1::1", http.StateActive)
	open("idle", "2001:db8:1:2::1", http.StateIdle)
	open("second", "2001:db8:1:3::1", http.StateActive)
	open("third", "2001:db8:1:4::1", http.StateActive)
	open("fourth", "2001:db8:1:5::1", http.StateActive)
	open("other reader", "192.0.2.2", http.StateClosed)
	open("last reader", "192.0.2.3", http.StateActive)
	if got, want := strings.Join(closed, " "), "idle fourth third"; got != want {
		t.Errorf("closed %q, want %q", got, want)
	}
	if len(cs.open) != 4 || len(cs.from) != 3 {
		t.Errorf("counts the connections %v of the addresses %v", cs.open, cs.from)
	}
}

func TestListenersThatStrangersReachHaveALimit(t *testing.T) {
	for _, tc := range []struct {
		addr    string
		public  PublicURL
		limited bool
	}{{"127.0.0.1:0", PublicURL{}, false}, {"127.0.0.1:0", PublicURL{Origin: "https://example.org"}, true}, {"0.0.0.0:0", PublicURL{}, true}} {
		ls, err := Config{AllowRemote: true, Public: tc.public}.Open("", []string{tc.addr})
		if err != nil {
			t.Fatal(err)
		}
		defer ls.Close()
		if most := ls[0].Rules.MaxConnections; (most > 0) != tc.limited {
			t.Errorf("%+v: the limit is %d", tc, most)
		}
	}
}
