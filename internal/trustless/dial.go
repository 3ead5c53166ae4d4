package trustless

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"syscall"
	"time"

	manet "github.com/multiformats/go-multiaddr/net"

	"github.com/pinfold/pinfold/pinset"
)

// ErrPrivate is the reason why Dial refuses an address.
var ErrPrivate = errors.New("its address is not public")

// These IPv6 addresses lead to the IPv4 address that they contain.
var (
	nat64      = netip.MustParsePrefix("64:ff9b::/96")
	localNAT64 = netip.MustParsePrefix("64:ff9b:1::/48")
	sixToFour  = netip.MustParsePrefix("2002::/16")
)

// Dial connects only to public IP addresses. It checks the address that it is about to use, so
// neither a DNS name nor a redirect leads into a private network.
func Dial(ctx context.Context, network, address string) (net.Conn, error) {
	d := net.Dialer{Timeout: 10 * time.Second, Control: func(_, resolved string, _ syscall.RawConn) error {
		if to, err := netip.ParseAddrPort(resolved); err != nil || !isPublic(to.Addr()) {
			return ErrPrivate
		}
		return nil
	}}
	return d.DialContext(ctx, network, address)
}

func isPublic(ip netip.Addr) bool {
	ip = ip.Unmap().WithZone("")
	if nat64.Contains(ip) {
		ip = netip.AddrFrom4([4]byte(ip.AsSlice()[12:]))
	}
	if !ip.IsGlobalUnicast() || localNAT64.Contains(ip) || sixToFour.Contains(ip) {
		return false
	}
	a, err := manet.FromIP(ip.AsSlice())
	return err == nil && manet.IsPublicAddr(a)
}

// PublicTransport returns a transport that uses Dial. It uses no proxy, because Dial could then
// check only the address of the proxy.
func PublicTransport() *http.Transport {
	return &http.Transport{DialContext: Dial, ForceAttemptHTTP2: true, MaxIdleConnsPerHost: Requests, IdleConnTimeout: time.Minute, MaxResponseHeaderBytes: 64 << 10}
}

// ParseURL checks the address of a gateway, and returns it without a final /ipfs/. It contacts
// nobody. The error is KindInvalid.
func ParseURL(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "https" || u.Hostname() == "" {
		return nil, pinset.Invalid("gateway %q: want an address such as https://gateway.example.org", text)
	}
	if u.User != nil || u.RawQuery != "" || u.Fragment != "" {
		return nil, pinset.Invalid("gateway %s: its address cannot have a login or parameters, because all members can read it", u.Host)
	}

	ip, err := netip.ParseAddr(u.Hostname())
	if err == nil && !isPublic(ip) || strings.EqualFold(u.Hostname(), "localhost") {
		return nil, pinset.Invalid("gateway %s: %w", u.Host, ErrPrivate)
	}

	path := strings.TrimSuffix(strings.TrimRight(u.Path, "/"), "/ipfs")
	if strings.Contains(path, "/ipfs/") {
		return nil, pinset.Invalid("gateway %q: leave out /ipfs/ and what follows it", text)
	}
	return &url.URL{Scheme: u.Scheme, Host: strings.ToLower(u.Host), Path: path}, nil
}
