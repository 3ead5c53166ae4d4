package httpapi

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"testing"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/httpapi/api"
	"github.com/pinfold/pinfold/httpapi/client"
	"github.com/pinfold/pinfold/pinset"
)

// TestTunnelToAMember checks that a tunnel copies bytes in both directions, and ends when
// either side closes its connection. If the member is offline, the request fails with an
// error.
func TestTunnelToAMember(t *testing.T) {
	s := serve(t, Config{})
	far := make(chan net.Conn, 1)
	s.dial = func(_ context.Context, id peer.ID) (net.Conn, error) {
		if id != testPeer("bob") {
			return nil, errors.New("not connected")
		}
		near, end := net.Pipe()
		far <- end
		return near, nil
	}

	for _, listener := range []*client.Client{client.New(s.socket, ""), client.New(s.tcp, "admin")} {
		line, err := listener.Tunnel(t.Context(), testPeer("bob"))
		if err != nil {
			t.Fatal(err)
		}

		bob := <-far
		go func() { _, _ = io.WriteString(line, "POST / HTTP/1.1\r\n") }()
		got := make([]byte, 17)
		if _, err := io.ReadFull(bob, got); err != nil || string(got) != "POST / HTTP/1.1\r\n" {
			t.Errorf("there: %q, %v", got, err)
		}

		go func() { _, _ = io.WriteString(bob, "HTTP/1.1 200 OK\r\n") }()
		if _, err := io.ReadFull(line, got); err != nil || string(got) != "HTTP/1.1 200 OK\r\n" {
			t.Errorf("here: %q, %v", got, err)
		}

		_ = bob.Close()
		if _, err := line.Read(got); err == nil {
			t.Error("the far end closed, and the line goes on")
		}

		_ = line.Close()
		if line, err = listener.Tunnel(t.Context(), testPeer("bob")); err != nil {
			t.Fatal(err)
		}

		bob = <-far
		_ = line.Close()
		if _, err := bob.Read(got); err == nil {
			t.Error("this end closed, and the line goes on")
		}
		if _, err := listener.Tunnel(t.Context(), testPeer("carol")); pinset.KindOf(err) != pinset.KindUnavailable {
			t.Errorf("a member that is away: %v", err)
		}
	}

	if _, err := client.New(s.tcp, "reader").Tunnel(t.Context(), testPeer("bob")); pinset.KindOf(err) != pinset.KindForbidden {
		t.Errorf("with scope read: %v", err)
	}
	if code, h, _ := ask(t, http.DefaultClient, "POST", s.tcp+"/peers/"+testPeer("bob").String()+"/tunnel", "Authorization: Bearer admin"); code != 426 || h.Get("Upgrade") != api.TunnelProtocol {
		t.Errorf("without upgrade: %d %v", code, h)
	}
}
