package httpapi

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/pinset"
)

// pipes is a listener for connections in memory, which work with virtual time.
type pipes struct {
	conns chan net.Conn
	once  sync.Once
	done  chan struct{}
}

func (p *pipes) Accept() (net.Conn, error) {
	select {
	case c := <-p.conns:
		return c, nil
	case <-p.done:
		return nil, net.ErrClosed
	}
}

func (p *pipes) Close() error   { p.once.Do(func() { close(p.done) }); return nil }
func (p *pipes) Addr() net.Addr { return &net.UnixAddr{Name: "pipe"} }

func (p *pipes) dial() net.Conn {
	client, server := net.Pipe()
	p.conns <- server
	return client
}

// slow runs a test with a server in virtual time. The connections to the server are
// pipes.
func slow(t *testing.T, f *fake, test func(t *testing.T, p *pipes)) {
	synctest.Test(t, func(t *testing.T) {
		s, err := New(Config{}, Deps{Daemon: f, Routes: f.routes(), Web: f.web})
		if err != nil {
			t.Fatal(err)
		}

		p := &pipes{conns: make(chan net.Conn), done: make(chan struct{})}
		s.Listeners = httpserver.Listeners{{Listener: p, Rules: httpserver.Rules{Socket: true}}}
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- s.Run(ctx) }()
		test(t, p)
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
		synctest.Wait()
	})
}

// TestConcurrentSlowClients checks that the server closes the connection of a client that
// stops sending.
func TestConcurrentSlowClients(t *testing.T) {
	for _, row := range []struct {
		name, sends string
		within      time.Duration
	}{
		{"half a small body", "POST /cluster/join HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nContent-Length: 100\r\n\r\n{", bodyTimeout + httpserver.IdleTimeout},
		{"half a body that means nothing", "POST /cluster/invite HTTP/1.1\r\nHost: x\r\nContent-Length: 100\r\n\r\n{", bodyTimeout + httpserver.IdleTimeout},
		{"half a form", "POST /add HTTP/1.1\r\nHost: x\r\nContent-Type: multipart/form-data; boundary=b\r\nContent-Length: 1000\r\n\r\n--b\r\n", httpserver.StallTime + httpserver.IdleTimeout},
	} {
		t.Run(row.name, func(t *testing.T) {
			f := newFake()
			slow(t, f, func(t *testing.T, p *pipes) {
				c := p.dial()
				start := time.Now()
				go func() { _, _ = io.WriteString(c, row.sends) }()
				_, err := io.Copy(io.Discard, c) // read until the server closes the connection
				if took := time.Since(start); err != nil || took > row.within+time.Second {
					t.Errorf("let go after %v (%v), want %v", took, err, row.within)
				}
			})
			if f.joined != "" || len(f.files) != 0 {
				t.Error("something changed")
			}
		})
	}
}

func TestSlowAddIsWaitedFor(t *testing.T) {
	f := newFake()
	slow(t, f, func(t *testing.T, p *pipes) {
		c := p.dial()
		defer c.Close()
		text := "--b\r\nContent-Disposition: form-data; name=\"f\"; filename=\"one\"\r\n\r\nabc\r\n--b--\r\n"
		go func() {
			fmt.Fprintf(c, "POST /add HTTP/1.1\r\nHost: x\r\nContent-Type: multipart/form-data; boundary=b\r\nContent-Length: %d\r\n\r\n", len(text))
			for _, b := range []byte(text) { // send one byte per minute
				time.Sleep(time.Minute)
				if _, err := c.Write([]byte{b}); err != nil {
					t.Errorf("not waited for: %v", err)
					return
				}
			}
		}()

		answer, err := io.ReadAll(c)
		if err != nil || !strings.Contains(string(answer), `"one"`) {
			t.Errorf("answer = %q, %v; want \"one\" in it", answer, err)
		}
	})
	if f.files["one"] != "abc" {
		t.Errorf("added %q", f.files)
	}
}

// TestReaderOfEmptyInput checks that the server closes the connection if the client does
// not read the response.
func TestReaderOfEmptyInput(t *testing.T) {
	for _, ask := range []string{"GET /version", "GET /allocations", "GET /nothing", "POST /ipfs/gc", "GET /data/" + testCID("x").String(), "GET /web/items"} {
		t.Run(ask, func(t *testing.T) {
			f := newFake()
			f.pins["x"] = pinset.Pin{CID: testCID("x")}
			f.files["/ipfs/"+testCID("x").String()] = "data"
			f.web = webPage(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "<h1>Items</h1>") })
			slow(t, f, func(t *testing.T, p *pipes) {
				c := p.dial()
				defer c.Close()
				if _, err := io.WriteString(c, ask+" HTTP/1.1\r\nHost: x\r\nContent-Length: 0\r\n\r\n"); err != nil {
					t.Fatal(err)
				}
				time.Sleep(httpserver.StallTime + time.Second) // virtual time
				if _, err := c.Read(make([]byte, 1)); err != io.EOF {
					t.Errorf("still answering after %v: %v", httpserver.StallTime, err)
				}
			})
		})
	}
}

// webPage is a web page in which nobody is logged in.
type webPage func(http.ResponseWriter, *http.Request)

func (p webPage) ServeHTTP(w http.ResponseWriter, r *http.Request) { p(w, r) }
func (webPage) Session(*http.Request) string                       { return "" }
func (webPage) StripPrefix(r *http.Request) *http.Request          { return r }
func (webPage) LoginLinks(context.Context) []string                { return nil }

// TestClientStopsReading checks that the server stops a list if the client stops reading it.
func TestClientStopsReading(t *testing.T) {
	f := newFake()
	slow(t, f, func(t *testing.T, p *pipes) {
		release := make(chan struct{})
		stopped := make(chan struct{})
		close(release)
		f.pinsSeq = endless(release, stopped)
		c := p.dial()
		defer c.Close()

		if _, err := io.WriteString(c, "GET /allocations HTTP/1.1\r\nHost: x\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadFull(c, make([]byte, 1000)); err != nil {
			t.Fatal(err)
		}

		start := time.Now()
		<-stopped
		if took := time.Since(start); took > httpserver.StallTime+time.Second {
			t.Errorf("ended after %v", took)
		}
		if _, err := io.Copy(io.Discard, c); err != nil && !errors.Is(err, io.ErrClosedPipe) {
			t.Error(err)
		}
	})
}

// TestServerStopsDuringList checks that Run does not wait for a client that has stopped reading a
// list.
func TestServerStopsDuringList(t *testing.T) {
	at := filepath.Join(t.TempDir(), "pipe")
	synctest.Test(t, func(t *testing.T) {
		f := newFake()
		release := make(chan struct{})
		stopped := make(chan struct{})
		close(release)
		f.pinsSeq = endless(release, stopped)
		s, err := New(Config{}, Deps{Daemon: f})
		if err != nil {
			t.Fatal(err)
		}

		p := &pipes{conns: make(chan net.Conn), done: make(chan struct{})}
		s.Listeners = httpserver.Listeners{{Listener: p, Rules: httpserver.Rules{Socket: true}, Addr: at}}
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- s.Run(ctx) }()
		c := p.dial()
		defer c.Close()

		if _, err := io.WriteString(c, "GET /allocations HTTP/1.1\r\nHost: x\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadFull(c, make([]byte, 1000)); err != nil {
			t.Fatal(err)
		}

		start := time.Now()
		stop()
		err = <-ended
		<-stopped
		if took := time.Since(start); err != nil || took > 10*time.Second {
			t.Errorf("stopping took %v: %v", took, err)
		}
	})
}
