package httpapi

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net"
	"net/http"
	"net/url"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

// endless yields pins without end. Before each pin except the first, it waits for
// release.
func endless(release <-chan struct{}, stopped chan<- struct{}) iter.Seq2[pinset.Pin, error] {
	return func(yield func(pinset.Pin, error) bool) {
		defer close(stopped)
		for i := 0; yield(pinset.Pin{CID: testCID(fmt.Sprint(i))}, nil); i++ {
			<-release
		}
	}
}

func within(t *testing.T, what string, done <-chan struct{}) {
	t.Helper()
	select {
	case <-done:
	case <-time.After(time.Minute):
		t.Fatalf("%s: not within a minute", what)
	}
}

// TestFirstLineArrivesAtOnce checks that the server sends a line without waiting for the next
// one.
func TestFirstLineArrivesAtOnce(t *testing.T) {
	s := serve(t, Config{})
	release := make(chan struct{})
	stopped := make(chan struct{})
	s.pinsSeq = endless(release, stopped)
	c := restclient.New(s.socket, "")
	defer c.Close()

	came := make(chan struct{})
	go func() {
		defer close(came)
		for range c.Pins(context.Background()) {
			break
		}
	}()

	within(t, "the first line", came)
	close(release)
	within(t, "the list ends when its reader has disconnected", stopped)
}

// TestDisconnectedClientsLeaveNoGoroutines checks that no goroutines of this package and of net/http
// are left after clients have disconnected.
func TestDisconnectedClientsLeaveNoGoroutines(t *testing.T) {
	s := serve(t, Config{})
	for _, addr := range []string{s.socket, s.tcp} { // make sure that both listeners are running before counting goroutines
		c := restclient.New(addr, "admin")
		if _, err := c.Version(context.Background()); err != nil {
			t.Fatal(err)
		}
		c.Close()
	}

	before := goroutines()
	for i := range 20 {
		release := make(chan struct{})
		stopped := make(chan struct{})
		s.pinsSeq = endless(release, stopped)
		c := restclient.New([]string{s.socket, s.tcp}[i%2], "admin")
		ctx, cancel := context.WithCancel(context.Background())
		for _, err := range c.Pins(ctx) {
			if err != nil {
				t.Fatal(err)
			}
			if i%4 < 2 {
				cancel()
			}
			break
		}

		close(release)
		within(t, "list", stopped)
		cancel()
		c.Close()
	}

	for deadline := time.Now().Add(time.Minute); goroutines() > before && time.Now().Before(deadline); {
		runtime.Gosched()
	}
	if n := goroutines(); n > before {
		buf := make([]byte, 1<<20)
		t.Errorf("%d goroutines, before %d\n%s", n, before, buf[:runtime.Stack(buf, true)])
	}
}

func goroutines() int {
	buf := make([]byte, 4<<20)
	n := 0
	for g := range strings.SplitSeq(string(buf[:runtime.Stack(buf, true)]), "\n\n") {
		if strings.Contains(g, "pinfold/httpapi") || strings.Contains(g, "net/http") {
			n++
		}
	}
	return n
}

// TestAddIsFullDuplex checks that the server begins its response before the request has
// ended, and then reads the rest of the request.
func TestAddIsFullDuplex(t *testing.T) {
	s := serve(t, Config{})
	in, out := io.Pipe()
	form := func(text string) {
		if _, err := io.WriteString(out, text); err != nil {
			t.Errorf("the body is no longer read: %v", err)
		}
	}

	r, err := http.NewRequest("POST", s.tcp+"/add", in)
	if err != nil {
		t.Fatal(err)
	}

	r.Header.Set("Authorization", "Bearer adder")
	r.Header.Set("Content-Type", "multipart/form-data; boundary=b")
	sent := make(chan struct{})
	go func() {
		form("--b\r\nContent-Disposition: form-data; name=\"f\"; filename=\"one\"\r\n\r\nabc\r\n--b\r\n")
		close(sent)
	}()
	resp, err := http.DefaultClient.Do(r) // returns when the header of the response arrives, while the request is still being sent
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()

	lines := bufio.NewReader(resp.Body)
	if line, err := lines.ReadString('\n'); err != nil || !strings.Contains(line, `"one"`) {
		t.Fatalf("first line %q, %v", line, err)
	}

	within(t, "first part", sent)
	big := strings.Repeat("x", 1<<20)
	go func() {
		form("Content-Disposition: form-data; name=\"f\"; filename=\"two\"\r\n\r\n" + big + "\r\n--b--\r\n")
		_ = out.Close()
	}()
	if line, err := lines.ReadString('\n'); err != nil || !strings.Contains(line, `"two"`) {
		t.Fatalf("second line %q, %v", line, err)
	}
	if _, err := lines.ReadString('\n'); err != io.EOF || resp.Trailer.Get(api.TrailerError) != "" {
		t.Errorf("end: %v, trailer %q", err, resp.Trailer)
	}
	if s.files["two"] != big {
		t.Errorf("%d bytes arrived of %d", len(s.files["two"]), len(big))
	}
}

// zeros is a file that consists of n zero bytes.
type zeros struct {
	files.File
	n int
}

func (z *zeros) Read(p []byte) (int, error) {
	if z.n == 0 {
		return 0, io.EOF
	}
	k := min(len(p), z.n)
	clear(p[:k])
	z.n -= k
	return k, nil
}

// TestAddThatFailsEarly checks that a client receives the error even if it is still
// sending.
func TestAddThatFailsEarly(t *testing.T) {
	s := serve(t, Config{})
	full := pinset.Errorf(pinset.KindRefused, "the lent disk is full").WithHint("lend more")
	for name, before := range map[string][]pinset.Added{"at once": nil, "under way": {{Path: "a", CID: testCID("a")}}} {
		s.addSeq = func(files.Directory) iter.Seq2[pinset.Added, error] { return sequence(before, full) }
		for range 10 {
			c := restclient.New(s.tcp, "adder")
			big := &zeros{File: files.NewBytesFile(nil), n: 64 << 20}
			dir := files.NewMapDirectory(map[string]files.Node{"big": big})
			n, err := last(c.Add(context.Background(), dir, nil))
			if n != len(before) || pinset.KindOf(err) != pinset.KindRefused || pinset.HintOf(err) != "lend more" {
				t.Errorf("%s: %d lines, %v", name, n, err)
			}
			c.Close()
		}
	}
}

func TestAddWithoutStream(t *testing.T) {
	s := serve(t, Config{})
	s.addSeq = func(files.Directory) iter.Seq2[pinset.Added, error] {
		return sequence([]pinset.Added{{Path: "f", Bytes: 5}, {Path: "f", CID: testCID("f"), Size: 9}}, nil)
	}
	for query, want := range map[string]string{
		"?stream-channels=false": `[{"name":"f","cid":"` + testCID("f").String() + `","size":9}]` + "\n",
		"?progress=true":         `{"name":"f","cid":null,"bytes":5}` + "\n" + `{"name":"f","cid":"` + testCID("f").String() + `","size":9}` + "\n",
	} {
		code, body, _ := bare(t, "POST", s.tcp+"/add"+query, "--b--", "Content-Type: multipart/form-data; boundary=b", "Authorization: Bearer adder")
		if code != 200 || body != want {
			t.Errorf("%s: %d %s\nwant %s", query, code, body, want)
		}
	}
}

// bare sends a request and returns the unchanged body of the response.
func bare(t *testing.T, method, address, body string, header ...string) (int, string, error) {
	t.Helper()
	r, err := http.NewRequest(method, address, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}

	r.Header.Set("Accept", "*/*")
	for _, h := range header {
		name, value, _ := strings.Cut(h, ": ")
		if value == "" {
			r.Header.Del(name)
		} else {
			r.Header.Set(name, value)
		}
	}

	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return 0, "", err
	}
	defer resp.Body.Close()

	raw, err := io.ReadAll(resp.Body)
	return resp.StatusCode, string(raw), err
}

// broken is a file that returns an error after its first bytes.
type broken struct {
	io.Reader
	files.File
}

func (b broken) Read(p []byte) (int, error) { return b.Reader.Read(p) }

type brokenData struct{ *fake }

func (brokenData) Open(context.Context, string) (files.Node, error) {
	return broken{io.MultiReader(strings.NewReader("some"), errReader{}), files.NewBytesFile([]byte("something"))}, nil
}

type errReader struct{}

func (errReader) Read([]byte) (int, error) {
	return 0, pinset.Errorf(pinset.KindUnavailable, "block x: nobody has it").WithHint("wait")
}

// TestInterruptedDownloads checks downloads that fail in the middle. The client of pinfold
// must return the server's error, and other HTTP clients must notice that the data is
// incomplete.
func TestInterruptedDownloads(t *testing.T) {
	s, err := New(Config{Listen: []string{"127.0.0.1:0"}}, Deps{Daemon: brokenData{newFake()}, Authorise: grants})
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	defer func() { cancel(); <-done }()

	c := restclient.New(s.Addrs()[0], "reader")
	body, _, err := c.Read(ctx, testCID("f").String())
	if err != nil {
		t.Fatal(err)
	}

	raw, err := io.ReadAll(body)
	switch {
	case string(raw) != "some":
		t.Errorf("body = %q, want %q", string(raw), "some")
	case pinset.KindOf(err) != pinset.KindUnavailable:
		t.Errorf("error = %v, want KindUnavailable", err)
	case pinset.HintOf(err) != "wait":
		t.Errorf("hint = %q, want %q", pinset.HintOf(err), "wait")
	case !strings.Contains(fmt.Sprint(err), "nobody has it"):
		t.Errorf("error = %v, want %q in it", err, "nobody has it")
	}

	_ = body.Close()
	for _, format := range []string{"", "?format=tar"} {
		code, got, err := bare(t, "GET", s.Addrs()[0]+"/data/"+testCID("f").String()+format, "", "Authorization: Bearer reader")
		if err == nil {
			t.Errorf("%q: %d %q, %v: it looks complete", format, code, got, err)
		}
	}
}

func TestHealthAnswers(t *testing.T) {
	s := serve(t, Config{})
	secret := health.Finding{Code: "ipfs-offline", Severity: health.Error, Title: "alice's node", Detail: "secret"}
	for _, row := range []struct {
		name    string
		entries []health.Finding
		method  string
		query   string
		header  []string
		code    int
		says    string
	}{
		{"well", nil, "GET", "", nil, 200, `{"ok":true,"ready":true,"verdict":"ok","entries":[]}`},
		{"well, ready", nil, "GET", "?ready=true", nil, 200, `{"ok":true`},
		{"ill, to a stranger", []health.Finding{secret}, "GET", "", nil, 200, `{"ok":false,"ready":false,"verdict":"attention","entries":[{"code":"ipfs-offline","severity":"error","title":""}]}`},
		{"ill, to a friend", []health.Finding{secret}, "GET", "", []string{"Authorization: Bearer reader"}, 200, "secret"},
		{"ill, not ready", []health.Finding{secret}, "GET", "?ready=true", nil, 503, "ipfs-offline"},
		{"warned, but ready", []health.Finding{{Code: "clock", Severity: health.Warning}}, "GET", "?ready=true", nil, 200, `"attention"`},
		{"warned, strictly", []health.Finding{{Code: "clock", Severity: health.Warning}}, "GET", "?strict=true", nil, 503, "clock"},
		{"to ipfs-cluster's client", nil, "GET", "", []string{"Accept: "}, 204, ""},
		{"to a load balancer", nil, "GET", "?ready=true", []string{"Accept: "}, 200, ""},
		{"to an uptime monitor", nil, "GET", "?strict=true", []string{"Accept: "}, 200, ""},
		{"watched", nil, "HEAD", "", nil, 200, ""},
	} {
		s.entries = row.entries
		code, body, err := bare(t, row.method, s.tcp+"/health"+row.query, "", row.header...)
		if code != row.code || err != nil || !strings.Contains(body, row.says) {
			t.Errorf("%s: response = %d %s, %v; want %d with %q", row.name, code, body, err, row.code, row.says)
		}
		if row.header == nil && strings.Contains(body, "secret") {
			t.Errorf("%s: told %s", row.name, body)
		}
	}
}

func TestLargeHeaders(t *testing.T) {
	s := serve(t, Config{})
	code, _, _ := bare(t, "GET", s.tcp+"/version", "", "X: "+strings.Repeat("x", 2*httpserver.MaxHeader))
	if code != http.StatusRequestHeaderFieldsTooLarge {
		t.Errorf("%d, want 431", code)
	}
}

// many yields the same pin n times.
func many(n int) iter.Seq2[pinset.Pin, error] {
	p := pinset.Pin{CID: testCID("x"), Name: "item-000001", Replication: pinset.Replication{Min: 2, Max: 3}, Created: time.Unix(1.7e9, 0).UTC()}
	return func(yield func(pinset.Pin, error) bool) {
		for range n {
			if !yield(p, nil) {
				return
			}
		}
	}
}

// TestLongListsUseLittleMemory checks that the memory use of the server does not depend on the length
// of a list.
func TestLongListsUseLittleMemory(t *testing.T) {
	tiertest.Second(t, "streams 100,000 pins")
	s := serve(t, Config{})
	s.pinsSeq = many(100_000)
	c := restclient.New(s.socket, "")
	defer c.Close()

	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	n := 0
	peak := uint64(0)
	for _, err := range c.Pins(context.Background()) {
		if err != nil {
			t.Fatal(err)
		}
		n++
		if n%25_000 == 0 {
			runtime.ReadMemStats(&after)
			peak = max(peak, after.HeapInuse)
		}
	}

	if n != 100_000 {
		t.Errorf("%d pins", n)
	}
	if peak > before.HeapInuse+16<<20 {
		t.Errorf("heap grew from %d to %d bytes", before.HeapInuse, peak)
	}
}

// BenchmarkList measures a list of 100,000 pins over one connection. It uses the client
// of pinfold, and a simple client that only counts lines.
func BenchmarkList(b *testing.B) {
	const n = 100_000
	s := serve(b, Config{})
	s.pinsSeq = many(n)
	for _, addr := range []string{s.socket, s.tcp} {
		c := restclient.New(addr, "admin")
		defer c.Close()
		b.Run(addr[:1]+"/client", func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				got, err := last(c.Pins(context.Background()))
				if err != nil || got != n {
					b.Fatalf("read %d pins, %v; want %d", got, err, n)
				}
			}
			b.ReportMetric(float64(n)*float64(b.N)/b.Elapsed().Seconds(), "pins/s")
		})
	}

	b.Run("lines", func(b *testing.B) {
		for b.Loop() {
			r, _ := http.NewRequest("GET", s.tcp+"/allocations", nil)
			r.Header.Set("Authorization", "Bearer admin")
			resp, err := http.DefaultClient.Do(r)
			if err != nil {
				b.Fatal(err)
			}

			lines := 0
			buf := make([]byte, 128<<10)
			for err == nil {
				var k int
				k, err = resp.Body.Read(buf)
				lines += bytes.Count(buf[:k], []byte("\n"))
			}

			_ = resp.Body.Close()
			if lines != n || !errors.Is(err, io.EOF) {
				b.Fatalf("read %d lines, %v; want %d and EOF", lines, err, n)
			}
		}
		b.ReportMetric(float64(n)*float64(b.N)/b.Elapsed().Seconds(), "pins/s")
	})
}

// BenchmarkPin measures POST /pins/{path} with 1, 16 and 256 connections, and one request
// at a time on each. The client does not encode or decode anything, so that the server
// takes most of the time.
func BenchmarkPin(b *testing.B) {
	for _, conns := range []int{1, 16, 256} {
		b.Run(fmt.Sprint(conns), func(b *testing.B) {
			s := serve(b, Config{})
			questions := make([][]byte, 1024)
			for i := range questions {
				questions[i] = fmt.Appendf(nil, "POST /pins/%s?name=item-%d HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer admin\r\nContent-Length: 0\r\n\r\n", testCID(fmt.Sprint(i)), i)
			}

			var left atomic.Int64
			left.Store(int64(b.N))
			var running sync.WaitGroup
			b.ReportAllocs()
			b.ResetTimer()
			for range conns {
				running.Go(func() {
					if err := pinAway(strings.TrimPrefix(s.tcp, "http://"), questions, &left); err != nil {
						b.Error(err)
					}
				})
			}

			running.Wait()
			b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "pins/s")
		})
	}
}

// pinAway sends requests on one connection until the counter left reaches zero.
func pinAway(addr string, questions [][]byte, left *atomic.Int64) error {
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		return err
	}
	defer conn.Close()

	buf := make([]byte, 8192)
	for {
		i := left.Add(-1)
		if i < 0 {
			return nil
		}
		if _, err := conn.Write(questions[int(i)%len(questions)]); err != nil {
			return err
		}

		n, err := conn.Read(buf)
		if err != nil {
			return err
		}
		if !bytes.HasPrefix(buf[:n], []byte("HTTP/1.1 200")) || !bytes.HasSuffix(buf[:n], []byte("}\n")) {
			return fmt.Errorf("answer %q", buf[:n])
		}
	}
}

// A browser can show a file as an image or video, but never as a page with scripts.
func TestMediaForWebPages(t *testing.T) {
	s := serve(t, Config{})
	s.files["/ipfs/"+testCID("film").String()] = "0123456789"
	for _, row := range []struct {
		kind, part string
		code       int
		body       string
	}{
		{"video/mp4", "", 200, "0123456789"},
		{"video/mp4", "bytes=4-6", 206, "456"},
		{"image/svg+xml", "", 400, "type"},
		{"text/html", "", 400, "type"},
	} {
		code, body, err := bare(t, "GET", s.tcp+"/data/"+testCID("film").String()+"?type="+url.QueryEscape(row.kind), "", "Authorization: Bearer reader", "Range: "+row.part)
		if code != row.code || err != nil || !strings.Contains(body, row.body) {
			t.Errorf("%s %s: response = %d %s, %v; want %d with %q", row.kind, row.part, code, body, err, row.code, row.body)
		}
	}
}
