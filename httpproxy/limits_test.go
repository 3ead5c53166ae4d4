package httpproxy

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/pinner"
	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// inVirtualTime runs a server over pipes in a synctest bubble. The bubble fails the test
// if a goroutine is left.
func inVirtualTime(t *testing.T, test func(t *testing.T, d *pipeServer)) {
	synctest.Test(t, func(t *testing.T) {
		d := &pipeServer{conns: make(chan net.Conn), gone: make(chan struct{})}
		s := &Server{cfg: Config{Anonymous: []pinset.Scope{pinset.ScopeRead, pinset.ScopePin, pinset.ScopeAdd}}, log: discard()}
		s.deps = Deps{Cluster: d, Pinner: d, Embedded: many{}}
		s.commands = s.commandTable()
		ctx, stop := context.WithCancel(t.Context())
		done := make(chan error, 1)
		listeners := httpserver.Listeners{{Listener: d, Rules: httpserver.Rules{Port: "9095"}, Addr: "pipes"}}
		go func() {
			done <- listeners.Serve(ctx, s.log, func(g httpserver.Rules) http.Handler { return handler{s, g} })
		}()
		test(t, d)
		stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

// pipeServer is a listener whose connections are pipes, and the dependencies of its server: an
// add that discards the data, many pins, and a pin whose data never arrives.
type pipeServer struct {
	Cluster
	Pinner
	conns chan net.Conn
	gone  chan struct{}

	adding, waiting atomic.Int32 // under way
	pins            atomic.Int32 // made
	many, listed    int          // pins to list, and those that were
	deaf            bool         // it lists on for who has gone
}

func (d *pipeServer) Accept() (net.Conn, error) {
	select {
	case c := <-d.conns:
		return c, nil
	case <-d.gone:
		return nil, net.ErrClosed
	}
}

func (d *pipeServer) Close() error {
	select {
	case <-d.gone:
	default:
		close(d.gone)
	}
	return nil
}

func (d *pipeServer) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 9095} }

var held = cid.MustParse("bafkreihdwdcefgh4dqkjv67uzcmw7ojee6xedzdetojuzjevtenxquvyku")

func (d *pipeServer) Add(_ context.Context, dir files.Directory, _ pinset.AddOptions, _ pinset.Pin) iter.Seq2[pinset.Added, error] {
	return func(yield func(pinset.Added, error) bool) {
		d.adding.Add(1)
		defer d.adding.Add(-1)
		it := dir.Entries()
		for it.Next() {
			n, err := io.Copy(io.Discard, it.Node().(files.File))
			if err != nil {
				yield(pinset.Added{}, err)
				return
			}
			if !yield(pinset.Added{Path: it.Name(), CID: held, Size: uint64(n)}, nil) {
				return
			}
		}

		if err := it.Err(); err != nil {
			yield(pinset.Added{}, err)
		}
	}
}

func (d *pipeServer) StatusAll(ctx context.Context, _ bool) iter.Seq2[pinset.Summary, error] {
	return func(yield func(pinset.Summary, error) bool) {
		for range d.many {
			d.listed++
			if ctx.Err() != nil && !d.deaf || !yield(pinset.Summary{CID: held, Pins: []pinset.Pin{{CID: held}}, Copies: 1}, nil) {
				return
			}
		}
	}
}

func (d *pipeServer) CountsAsPinned(context.Context, pinset.Summary) bool { return true }

func (d *pipeServer) Pin(_ context.Context, r pinner.Request) (pinner.Result, error) {
	d.pins.Add(1)
	return pinner.Result{Pin: pinset.Pin{CID: r.CID}}, nil
}

// Wait reports each second that the data is still missing.
func (d *pipeServer) Wait(ctx context.Context, _ pinner.Result, _ pinner.Goal, report func(pinner.Progress) error) error {
	d.waiting.Add(1)
	defer d.waiting.Add(-1)
	for {
		if err := cmp.Or(report(pinner.Progress{Want: 1}), wait.Sleep(ctx, time.Second)); err != nil {
			return err
		}
	}
}

func (d *pipeServer) ClientPin(context.Context, cid.Cid, string) (pinset.Pin, error) {
	return pinset.Pin{}, pinset.NotFound("no pin")
}

// dial opens a connection.
func (d *pipeServer) dial() *line {
	near, far := net.Pipe()
	d.conns <- far
	return &line{Conn: near, in: bufio.NewReader(near)}
}

// line is the client's end of a connection.
type line struct {
	net.Conn
	in *bufio.Reader
}

const partOfForm = "--b\r\nContent-Disposition: form-data; name=\"file\"; filename=\"f\"\r\nContent-Type: application/octet-stream\r\n\r\n"

// begin sends the header of a request with a chunked body.
func (l *line) begin(call string) error {
	_, err := fmt.Fprintf(l, "POST /api/v0/%s HTTP/1.1\r\nHost: localhost:9095\r\nTE: trailers\r\nTransfer-Encoding: chunked\r\nContent-Type: multipart/form-data; boundary=b\r\n\r\n", call)
	return err
}

func (l *line) chunk(text string) error {
	_, err := fmt.Fprintf(l, "%x\r\n%s\r\n", len(text), text)
	return err
}

// finish sends the end of the body.
func (l *line) finish() error { return errors.Join(l.chunk("\r\n--b--\r\n"), l.chunk("")) }

// meanwhile reads the response while the body is sent, as HTTP clients do.
func (l *line) meanwhile() func() (int, string, error) {
	type result struct {
		code int
		body string
		err  error
	}
	done := make(chan result, 1)
	go func() {
		code, body, err := l.answer()
		done <- result{code, body, err}
	}()
	return func() (int, string, error) { r := <-done; return r.code, r.body, r.err }
}

// answer reads a response.
func (l *line) answer() (int, string, error) {
	r, err := http.ReadResponse(l.in, nil)
	if err != nil {
		return 0, "", err
	}
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	return r.StatusCode, string(body) + r.Trailer.Get(errorTrailer), err
}

// call sends a request without a body and reads the response.
func (l *line) call(method, path string) (int, string, error) {
	if _, err := fmt.Fprintf(l, "%s /api/v0/%s HTTP/1.1\r\nHost: localhost:9095\r\n\r\n", method, path); err != nil {
		return 0, "", err
	}
	return l.answer()
}

// endsAfter returns how long it takes until the server closes an idle connection.
func (l *line) endsAfter(t *testing.T, from time.Time) time.Duration {
	t.Helper()
	_ = l.SetReadDeadline(time.Now().Add(time.Hour))
	if _, err := io.Copy(io.Discard, l.in); err != nil {
		t.Errorf("the connection does not end: %v", err)
	}
	return time.Since(from)
}

// 200 clients upload 1 KiB per second for a long time. Other requests still get immediate
// responses.
func TestSlowClientsDoNotDelayOthers(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, d *pipeServer) {
		const slow, seconds = 200, int(httpserver.StallTime/time.Second) + 10
		done := make(chan error, slow)
		for range slow {
			go func() { done <- slowAdd(d.dial(), seconds) }()
		}

		for range 10 {
			time.Sleep(time.Duration(seconds) * time.Second / 12)
			synctest.Wait()
			if n := d.adding.Load(); n != slow {
				t.Fatalf("%d are under way, want %d", n, slow)
			}

			for _, path := range []string{"pin/ls", "version"} {
				start := time.Now()
				l := d.dial()
				if code, body, err := l.call("POST", path); code != 200 || err != nil || time.Since(start) != 0 {
					t.Fatalf("%s beside them: %d %s %v after %s", path, code, body, err, time.Since(start))
				}
				l.Close()
			}

			start := time.Now()
			if err := slowAdd(d.dial(), 0); err != nil || time.Since(start) != 0 {
				t.Fatalf("an add beside them: %v after %s", err, time.Since(start))
			}
		}

		for range slow {
			if err := <-done; err != nil {
				t.Fatal(err)
			}
		}
	})
}

// slowAdd uploads 1 KiB per second.
func slowAdd(l *line, seconds int) error {
	defer l.Close()
	answer := l.meanwhile()
	if err := errors.Join(l.begin("add"), l.chunk(partOfForm)); err != nil {
		return err
	}

	for range seconds {
		time.Sleep(time.Second)
		if err := l.chunk(strings.Repeat("s", 1<<10)); err != nil {
			return err
		}
	}

	if err := l.finish(); err != nil {
		return err
	}
	code, body, err := answer()
	if want := fmt.Sprintf(`"Size":"%d"`, seconds<<10); code != 200 || !strings.Contains(body, want) {
		return fmt.Errorf("answer = %d %s, want 200 with %s: %w", code, body, want, err)
	}
	return err
}

// A connection is closed exactly at its timeout if the client sends its header too slowly, stops
// sending its body, does not read the response, or sends no further request.
func TestTimeouts(t *testing.T) {
	for _, tc := range []struct {
		name  string
		limit time.Duration
		begin func(l *line) error // what is sent before nothing more is
	}{
		{"no header", httpserver.HeaderTimeout, func(*line) error { return nil }},
		{"half a header", httpserver.HeaderTimeout, func(l *line) error {
			_, err := io.WriteString(l, "POST /api/v0/version HTTP/1.1\r\nHost:")
			return err
		}},
		{"half a body that is read", httpserver.StallTime, func(l *line) error { return errors.Join(l.begin("add"), l.chunk(partOfForm+"text")) }},
		{"half a body of arguments", httpserver.StallTime, func(l *line) error { return errors.Join(l.begin("pin/rm"), l.chunk(partOfForm+"Qm")) }},
		{"a body whose end does not come", httpserver.StallTime, func(l *line) error {
			return errors.Join(l.begin("pin/add?arg="+held.String()), l.chunk("--b--\r\n"))
		}},
		{"nothing after an answer", httpserver.IdleTimeout, func(l *line) error {
			_, _, err := l.call("POST", "version")
			return err
		}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, d *pipeServer) {
				l := d.dial()
				defer l.Close()
				if err := tc.begin(l); err != nil {
					t.Fatal(err)
				}
				if took := l.endsAfter(t, time.Now()); took < tc.limit || took > tc.limit+time.Second {
					t.Errorf("it ends after %s, want %s", took, tc.limit)
				}
			})
		})
	}

	t.Run("a header, byte by byte", func(t *testing.T) {
		inVirtualTime(t, func(t *testing.T, d *pipeServer) {
			l := d.dial()
			start := time.Now()
			defer l.Close()
			go func() { _, _ = io.Copy(io.Discard, l.in) }()
			for err := error(nil); err == nil && time.Since(start) < time.Hour; time.Sleep(time.Second) {
				_, err = io.WriteString(l, "P")
			}
			if took := time.Since(start); took > httpserver.HeaderTimeout+2*time.Second {
				t.Errorf("it ends after %s, want %s", took, httpserver.HeaderTimeout)
			}
		})
	})

	t.Run("an answer that is not taken", func(t *testing.T) {
		inVirtualTime(t, func(t *testing.T, d *pipeServer) {
			d.many = 20000
			l := d.dial()
			start := time.Now()
			defer l.Close()
			if _, err := io.WriteString(l, "POST /api/v0/pin/ls?stream=true HTTP/1.1\r\nHost: localhost:9095\r\n\r\n"); err != nil {
				t.Fatal(err)
			}
			if _, err := l.in.Peek(1); err != nil { // it begins
				t.Fatal(err)
			}

			time.Sleep(httpserver.StallTime + time.Second)
			synctest.Wait()
			if took := l.endsAfter(t, start); took > httpserver.StallTime+2*time.Second {
				t.Errorf("it ends after %s, want %s", took, httpserver.StallTime)
			}
		})
	})
}

// A timeout of one request does not affect the next one on the same connection.
func TestTimeoutsApplyToEachRequest(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, d *pipeServer) {
		l := d.dial()
		defer l.Close()
		if code, body, err := l.call("POST", "version"); code != 200 || err != nil {
			t.Fatalf("version answers %d %s, %v; want 200", code, body, err)
		}

		time.Sleep((httpserver.StallTime + httpserver.IdleTimeout) / 2)
		if code, body, err := l.call("GET", "version"); code != 405 || err != nil { // an answer that sets no limit of its own
			t.Errorf("after a pause: %d %s %v", code, body, err)
		}
		if code, body, err := l.call("POST", "pin/add?timeout=1h&arg="+held.String()); code != 500 || err != nil || !strings.Contains(body, "deadline exceeded") {
			t.Errorf("a pin that waits an hour: %d %s %v", code, body, err)
		}

		answer := l.meanwhile()
		if err := errors.Join(l.begin("pin/add?timeout=1h&arg="+held.String()), l.finish()); err != nil {
			t.Fatal(err)
		}
		if code, body, err := answer(); code != 500 || err != nil || !strings.Contains(body, "deadline exceeded") {
			t.Errorf("with a body, as ipfs sends one: %d %s %v", code, body, err)
		}
	})
}

// The pin stays in the pinset.
func TestPinAddEndsWhenClientDisconnects(t *testing.T) {
	for name, begin := range map[string]func(l *line, path string) error{
		"without a body": func(l *line, path string) error {
			_, err := fmt.Fprintf(l, "POST /api/v0/%s HTTP/1.1\r\nHost: localhost:9095\r\n\r\n", path)
			return err
		},
		"with an empty form":  func(l *line, path string) error { return errors.Join(l.begin(path), l.chunk("--b--\r\n"), l.chunk("")) },
		"with an unread body": func(l *line, path string) error { return errors.Join(l.begin(path), l.chunk("--b--\r\n")) },
		"with a form's arguments": func(l *line, path string) error {
			return errors.Join(l.begin(path), l.chunk(partOfForm+held.String()), l.finish())
		},
	} {
		for _, progress := range []string{"false", "true"} {
			t.Run(name+", progress "+progress, func(t *testing.T) {
				inVirtualTime(t, func(t *testing.T, d *pipeServer) {
					l := d.dial()
					go func() { _, _ = io.Copy(io.Discard, l.in) }()
					go func() { _ = begin(l, "pin/add?progress="+progress+"&arg="+held.String()) }() // the end of it may wait for who reads it
					time.Sleep(10 * time.Second)
					synctest.Wait()
					if d.waiting.Load() == 0 || d.pins.Load() != 1 {
						t.Fatalf("%d wait, %d pins", d.waiting.Load(), d.pins.Load())
					}

					l.Close()
					time.Sleep(time.Second)
					synctest.Wait()
					if n := d.waiting.Load(); n != 0 {
						t.Errorf("it is still waited for")
					}
				})
			})
		}
	}
}

func TestPinLsEndsWhenClientDisconnects(t *testing.T) {
	for _, deaf := range []bool{false, true} {
		inVirtualTime(t, func(t *testing.T, d *pipeServer) {
			d.many = 1 << 22
			d.deaf = deaf
			l := d.dial()
			if _, err := io.WriteString(l, "POST /api/v0/pin/ls?stream=true HTTP/1.1\r\nHost: localhost:9095\r\n\r\n"); err != nil {
				t.Fatal(err)
			}
			if _, err := l.in.Discard(200 << 10); err != nil {
				t.Fatal(err)
			}

			l.Close()
			synctest.Wait()
			if d.listed == d.many {
				t.Errorf("deaf: %v: all was listed for nobody", deaf)
			}
		})
	}
}

func (*pipeServer) CheckPinset() error { return nil }
