package trustless

import (
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"sync/atomic"
	"testing"

	"github.com/ipfs/go-cid"
)

// The tests in cluster/fetch copy whole DAGs from hostile gateways.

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

func TestIsPublic(t *testing.T) {
	for want, addresses := range map[bool][]string{
		true: {"8.8.8.8", "2606:4700::1111", "64:ff9b::8.8.8.8"},
		false: {"127.0.0.1", "0.0.0.0", "10.0.0.1", "172.16.0.1", "192.168.0.1", "100.64.0.1", "169.254.169.254", "224.0.0.1",
			"::", "::1", "::ffff:10.0.0.1", "fd00::1", "fe80::1%eth0", "64:ff9b::10.0.0.1", "2002:a00:1::"},
	} {
		for _, a := range addresses {
			if isPublic(netip.MustParseAddr(a)) != want {
				t.Errorf("%s: want %t", a, want)
			}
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
			if err := client.Fetch(t.Context(), &url.URL{Scheme: "https", Host: first}, k, true, nil); !errors.Is(err, ErrPrivate) {
				t.Errorf("%s through %s: %v", host, first, err)
			}
		}
	}
	if n := connections.Load(); n > 0 {
		t.Errorf("the server has seen %d connections", n)
	}
}
