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

	"github.com/pinfold/pinfold/internal/network/publicaddr"
	"github.com/pinfold/pinfold/pinset"
)

// ErrPrivate is the reason why Dial refuses an address.
var ErrPrivate = errors.New("its address is not public")

// Dial connects only to public IP addresses. It checks the address that it is about to use, so
// neither a DNS name nor a redirect leads into a private network.
func Dial(ctx context.Context, network, address string) (net.Conn, error) {
	d := net.Dialer{Timeout: 10 * time.Second, Control: func(_, resolved string, _ syscall.RawConn) error {
		if to, err := netip.ParseAddrPort(resolved); err != nil || !publicaddr.IsIP(to.Addr()) {
			return ErrPrivate
		}
		return nil
	}}
	conn, err := d.DialContext(ctx, network, address)
	return conn, withoutAddresses(err)
}

// withoutAddresses returns the cause of a network error. Whoever has named a gateway reads it, and must
// not learn the address of a private name, of this computer, or of its DNS server.
func withoutAddresses(err error) error {
	if _, ok := errors.AsType[*net.DNSError](err); ok {
		return errors.New("its name cannot be resolved")
	}
	if op, ok := errors.AsType[*net.OpError](err); ok {
		return withoutAddresses(op.Err)
	}
	return err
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
		return nil, pinset.Invalid("gateway %q: want an HTTPS address, such as https://gateway.example.org", text)
	}
	if u.User != nil || u.RawQuery != "" || u.Fragment != "" {
		return nil, pinset.Invalid("gateway %s: its address cannot have a login or parameters, because all members can read it", u.Host)
	}

	ip, err := netip.ParseAddr(u.Hostname())
	if err == nil && !publicaddr.IsIP(ip) || strings.EqualFold(u.Hostname(), "localhost") {
		return nil, pinset.Invalid("gateway %s: %w", u.Host, ErrPrivate)
	}

	path := strings.TrimSuffix(strings.TrimRight(u.Path, "/"), "/ipfs")
	if strings.Contains(path, "/ipfs/") {
		return nil, pinset.Invalid("gateway %q: leave out /ipfs/ and what follows it", text)
	}
	return &url.URL{Scheme: u.Scheme, Host: strings.ToLower(u.Host), Path: path}, nil
}
