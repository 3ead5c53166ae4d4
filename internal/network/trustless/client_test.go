package trustless

import (
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ipfs/go-cid"
)

// The tests in internal/cluster/fetch copy whole DAGs from hostile gateways.

func TestParseURL(t *testing.T) {
	for text, want := range map[string]string{
		"https://Gateway.example":            "https://gateway.example",
		"https://gateway.example:8443/ipfs/": "https://gateway.example:8443",
		"https://gateway.example/public/":    "https://gateway.example/public",
		"gateway.example":                    "",
		"http://gateway.example":             "",
		"https://me:secret@gateway.example":  "",
		"https://gateway.example?key=secret": "",
		"https://gateway.example/ipfs/bafy":  "",
		"https://192.168.1.1":                "",
		"https://[::1]":                      "",
		"https://localhost":                  "",
	} {
		got := ""
		if u, err := ParseURL(text); err == nil {
			got = u.String()
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

// redirecting answers for gateway.example with a redirect, and leaves the rest to PublicTransport.
type redirecting struct{ to string }

func (r redirecting) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.URL.Host != "gateway.example" {
		return PublicTransport().RoundTrip(req)
	}
	return &http.Response{StatusCode: http.StatusFound, Header: http.Header{"Location": {r.to}}, Body: http.NoBody}, nil
}

func TestNothingReachesThisComputer(t *testing.T) {
	var connections atomic.Int32
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.Config.ConnState = func(net.Conn, http.ConnState) { connections.Add(1) }
	server.StartTLS()
	defer server.Close()

	_, port, _ := net.SplitHostPort(server.Listener.Addr().String()) // a listener's address is valid
	k := cid.MustParse("bafkreihdwdcefgh4dqkjv67uzcmw7ojee6xedzdetojuzjevtenxquvyku")
	for _, name := range []string{"127.0.0.1", "localhost", "0.0.0.0", "::ffff:127.0.0.1"} {
		host := net.JoinHostPort(name, port)
		client := New(redirecting{"https://" + host})
		for _, first := range []string{host, "gateway.example"} {
			err := client.Fetch(t.Context(), &url.URL{Scheme: "https", Host: first}, k, Brief, nil)
			if !errors.Is(err, ErrPrivate) || err.Error() != "the gateway "+first+" cannot be reached: its address is not public" {
				t.Errorf("%s through %s: %v", host, first, err)
			}
		}
	}
	if n := connections.Load(); n > 0 {
		t.Errorf("the server has seen %d connections", n)
	}
}

func TestErrorsNameNoAddress(t *testing.T) {
	for _, err := range []error{
		&net.OpError{Op: "dial", Err: &net.DNSError{Name: "nas", Server: "10.0.0.1:53"}},
		&net.OpError{Op: "read", Source: &net.TCPAddr{IP: net.IPv4(10, 0, 0, 5)}, Err: net.ErrClosed},
	} {
		if text := withoutAddresses(err).Error(); strings.Contains(text, "10.0.0.") {
			t.Errorf("the error still names an address: %s", text)
		}
	}
}
