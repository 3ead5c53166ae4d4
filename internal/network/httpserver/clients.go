package httpserver

import (
	"crypto/tls"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
)

// customerBits is the length of the IPv6 prefix that counts as one address. A household
// usually has 256 networks of the size /64, and anybody can get a /48.
const customerBits = 48

// Client returns the address under which limits count the client of a request. Behind a reverse
// proxy on this machine or in its network, that is the last address in X-Forwarded-For, which the
// proxy has added. A client can forge it if the proxy does not, so it must never grant a right.
func (g Rules) Client(r *http.Request) netip.Addr {
	from := parseAddr(r.RemoteAddr)
	mayBeProxy := from.IsLoopback() || from.IsPrivate() && g.hasProxy()
	list := strings.Join(r.Header.Values("X-Forwarded-For"), ",")
	last := parseAddr(list[strings.LastIndexByte(list, ',')+1:])
	if mayBeProxy && last.IsValid() {
		return customerOf(last)
	}
	return customerOf(from)
}

// parseAddr parses an IP address with or without a port. It returns the zero value for other texts.
func parseAddr(text string) netip.Addr {
	host, _ := splitHost(strings.TrimSpace(text))
	addr, _ := netip.ParseAddr(host)
	return addr.Unmap().WithZone("")
}

// customerOf returns the same value for all public IPv6 addresses that one customer can have.
func customerOf(addr netip.Addr) netip.Addr {
	if addr.Is4() || addr.IsPrivate() || !addr.IsGlobalUnicast() {
		return addr
	}
	return netip.PrefixFrom(addr, customerBits).Masked().Addr()
}

// connections limits the open connections of a server. If there are too many, the address with
// the most loses one. So no address can keep another one out, and a reverse proxy can still use
// all connections while nobody else needs them.
type connections struct {
	most int

	mu      sync.Mutex
	open    map[net.Conn]connection
	from    map[netip.Addr]int // number of open connections of each address
	changes uint64
}

type connection struct {
	from   netip.Addr
	active bool   // whether it has a request that is being answered
	since  uint64 // value of connections.changes at its latest change
}

func newConnections(most int) *connections {
	return &connections{most: most, open: map[net.Conn]connection{}, from: map[netip.Addr]int{}}
}

// note is the function for http.Server.ConnState.
func (cs *connections) note(conn net.Conn, state http.ConnState) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	cs.changes++
	switch state {
	case http.StateNew:
		from := customerOf(parseAddr(conn.RemoteAddr().String()))
		cs.open[conn] = connection{from: from, since: cs.changes}
		cs.from[from]++
		if len(cs.open) > cs.most {
			cs.closeOne()
		}
	case http.StateActive, http.StateIdle:
		if c, ok := cs.open[conn]; ok {
			cs.open[conn] = connection{c.from, state == http.StateActive, cs.changes}
		}
	default:
		cs.forget(conn)
	}
}

func (cs *connections) closeOne() {
	var first net.Conn
	for conn, c := range cs.open {
		if first == nil || cs.closesBefore(c, cs.open[first]) {
			first = conn
		}
	}
	cs.forget(first)
	if secure, ok := first.(*tls.Conn); ok {
		first = secure.NetConn() // closing TLS would wait for the client
	}
	_ = first.Close() // the connection is closed even after an error
}

// closesBefore reports whether a is to be closed rather than b. Of the same address, the
// connection that has been idle longest goes first, and the oldest request last.
func (cs *connections) closesBefore(a, b connection) bool {
	switch {
	case cs.from[a.from] != cs.from[b.from]:
		return cs.from[a.from] > cs.from[b.from]
	case a.active != b.active:
		return b.active
	case a.active:
		return a.since > b.since
	}
	return a.since < b.since
}

func (cs *connections) forget(conn net.Conn) {
	c, ok := cs.open[conn]
	if !ok {
		return
	}
	delete(cs.open, conn)
	cs.from[c.from]--
	if cs.from[c.from] == 0 {
		delete(cs.from, c.from)
	}
}
