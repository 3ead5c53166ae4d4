package gateway

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	boxo "github.com/ipfs/boxo/gateway"
	"golang.org/x/time/rate"

	"github.com/pinfold/pinfold/internal/network/httpserver"
)

func from(addr string) reader {
	return func(r *http.Request, rules *httpserver.Rules) {
		r.RemoteAddr = net.JoinHostPort(addr, "5000")
		rules.Remote = true
	}
}

func throughProxy(addr string) reader {
	return func(r *http.Request, _ *httpserver.Rules) {
		r.RemoteAddr = "127.0.0.1:5000"
		r.Header.Set("X-Forwarded-For", addr)
	}
}

func TestRequestsWithoutALinkHaveTheirOwnLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, withoutSharePort)
		began := time.Now()
		s.expect(stranger, "/ipfs/nonsense", 400, "")
		s.expect(stranger, at(boxo.EmptyIdentityCID, ""), 200, "")
		s.expect(func(r *http.Request, rules *httpserver.Rules) { r.Method, rules.Remote = "OPTIONS", true }, "/", 200, "")
		for range 100 {
			s.expect(stranger, at(s.holiday, "/"+strings.Repeat("a", 30_000)), 404, notServed)
		}
		if took := time.Since(began); s.charged > 0 || took < time.Minute {
			t.Errorf("the refusals took %s, and %d bytes of the upload limit", took, s.charged)
		}
	})
}

// stalled is the writer of a reader who reads nothing.
type stalled struct {
	http.ResponseWriter
	ctx context.Context
}

func (s stalled) Write([]byte) (int, error) {
	<-s.ctx.Done()
	return 0, s.ctx.Err()
}

func TestStalledDownloadsOfOneAddressKeepNobodyOut(t *testing.T) {
	for name, at := range map[string]func(string) reader{"directly": from, "behind a reverse proxy": throughProxy} {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t, withoutSharePort)
			link := s.share(s.holiday.String()+"/beach.txt", 0).Path
			ctx, stop := context.WithCancel(t.Context())
			var downloads sync.WaitGroup
			for i := range maxClientOpen {
				r := httptest.NewRequestWithContext(ctx, "GET", link, nil)
				rules := httpserver.Rules{}
				at(netip.AddrFrom16([16]byte{0x20, 0x01, 0x0d, 0xb8, 7: byte(i)}).String())(r, &rules)
				downloads.Go(func() { s.newHandler(rules).ServeHTTP(stalled{httptest.NewRecorder(), ctx}, r) })
			}

			synctest.Wait()
			began := time.Now()
			s.expect(at("2001:db8::1"), link, 429, "Try again")
			s.expect(at("203.0.113.7"), link, 200, "sand and sea")
			if took := time.Since(began); took > 0 {
				t.Errorf("%s: the answers took %s", name, took)
			}

			stop()
			downloads.Wait()
			if left := len(s.strangers.clients) + len(s.strangers.turns); left > 0 {
				t.Errorf("%s: %d clients and turns are left", name, left)
			}
		})
	}
}

func TestEachAddressGetsTheSamePartOfALimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limit := rate.NewLimiter(pieceSize, pieceSize)
		greedy, modest := newLine(limit.WaitN), newLine(limit.WaitN)
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		for range 10 {
			go greedy.wait(ctx, 100*pieceSize)
		}
		began := time.Now()
		if err := modest.wait(ctx, 10*pieceSize); err != nil || time.Since(began) > 21*time.Second {
			t.Errorf("10 pieces took %s, want 20 s: %v", time.Since(began), err)
		}
	})
}

func TestIdleConnectionsKeepNobodyOut(t *testing.T) {
	s := newSite(t, withoutSharePort)
	ctx, stop := context.WithCancel(t.Context())
	var serving sync.WaitGroup
	defer serving.Wait()
	defer stop()

	serving.Go(func() { _ = s.Run(ctx) })
	addr, _ := s.listening()
	var first net.Conn
	for i := range maxConnections {
		conn, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if i == 0 {
			first = conn
		}
	}

	client := http.Client{Timeout: httpserver.HeaderTimeout / 2}
	resp, err := client.Get("http://" + addr + at(s.holiday, "/beach.txt"))
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()

	_ = first.SetReadDeadline(time.Now().Add(httpserver.HeaderTimeout / 2))
	if _, err := first.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("the oldest idle connection is still open: %v", err)
	}
}
