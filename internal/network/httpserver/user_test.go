package httpserver

import (
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
)

// connectionOn returns both ends of a new TCP connection.
func connectionOn(t testing.TB, host string) (client *net.TCPConn, server net.Conn) {
	l, err := net.Listen("tcp", host+":0")
	if err != nil {
		t.Skipf("cannot listen on %s: %v", host, err)
	}
	defer func() { _ = l.Close() }()

	client, err = net.DialTCP("tcp", nil, l.Addr().(*net.TCPAddr))
	if err == nil {
		server, err = l.Accept()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = client.Close(), server.Close() })
	return client, server
}

func requestOn(t testing.TB, conn net.Conn) *http.Request {
	return httptest.NewRequestWithContext(ConnContext(t.Context(), conn), "GET", "/", nil)
}

func TestOnlyAnEstablishedSocketNamesItsUser(t *testing.T) {
	for _, host := range []string{"127.0.0.1", "[::1]"} {
		t.Run(host, func(t *testing.T) {
			client, server := connectionOn(t, host)
			early := requestOn(t, server)
			if err := (Rules{}).CheckUser(early); err != nil {
				t.Errorf("our own connection: %v", err)
			}

			if err := client.Close(); err != nil {
				t.Fatal(err)
			}
			if err := (Rules{}).CheckUser(requestOn(t, server)); err == nil {
				t.Error("a closed socket counts as ours")
			}
			if err := (Rules{}).CheckUser(early); err != nil {
				t.Errorf("the system was asked again for the same connection: %v", err)
			}
		})
	}
}

func TestUserIsUnknownWithoutASocket(t *testing.T) {
	pipe, _ := net.Pipe()
	for _, r := range []*http.Request{requestOn(t, pipe), httptest.NewRequest("GET", "/", nil)} {
		if err := (Rules{}).CheckUser(r); !errors.Is(err, ErrUnknownUser) {
			t.Errorf("error = %v, want ErrUnknownUser", err)
		}
	}
}

func BenchmarkCheckUser(b *testing.B) {
	_, server := connectionOn(b, "127.0.0.1")
	for b.Loop() {
		if err := checkUser(b.Context(), server); err != nil {
			b.Fatal(err)
		}
	}
}
