//go:build secondtier

package clients

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pinfold/pinfold/ipfsclient/kubotest"
)

// overBoth runs a test with Kubo and with the embedded node.
func overBoth(t *testing.T, test func(t *testing.T, p *peer)) {
	t.Run("embedded", func(t *testing.T) { test(t, startPeer(t, nil)) })
	t.Run("kubo", func(t *testing.T) { test(t, startPeer(t, kubotest.Start(t))) })
}

const partHead = "--b\r\nContent-Disposition: form-data; name=\"file\"; filename=\"f%d\"\r\nContent-Type: application/octet-stream\r\n\r\n"

// upload starts a request whose body the test writes in parts.
func upload(t *testing.T, ctx context.Context, p *peer, path string) (*io.PipeWriter, func() (*http.Response, error)) {
	t.Helper()
	in, out := io.Pipe()
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, p.api+"/api/v0/"+path, in)
	if err != nil {
		t.Fatal(err)
	}

	r.Header.Set("Content-Type", "multipart/form-data; boundary=b")
	type result struct {
		r   *http.Response
		err error
	}
	done := make(chan result, 1)
	go func() {
		resp, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true}}).Do(r)
		done <- result{resp, err}
	}()
	return out, func() (*http.Response, error) { d := <-done; return d.r, d.err }
}

func TestProgressIsSentDuringUpload(t *testing.T) {
	overBoth(t, func(t *testing.T, p *peer) {
		out, answer := upload(t, t.Context(), p, "add?progress=true")
		fmt.Fprintf(out, partHead, 1)
		piece := strings.Repeat("0123456789abcdef", 1<<16) // 1 MiB
		go func() { _, _ = io.WriteString(out, piece+piece) }()
		r, err := answer()
		if err != nil {
			t.Fatal(err)
		}
		defer r.Body.Close()

		lines := bufio.NewScanner(r.Body)
		if !lines.Scan() || !strings.Contains(lines.Text(), `"Bytes":`) {
			t.Fatalf("first line %q, %v", lines.Text(), lines.Err())
		}

		_, _ = io.WriteString(out, "\r\n--b--\r\n")
		out.Close()
		last := ""
		for lines.Scan() {
			last = lines.Text()
		}

		if !strings.Contains(last, `"Hash":"Qm`) || lines.Err() != nil {
			t.Errorf("last line %q, %v", last, lines.Err())
		}
	})
}

// Go's reverse proxy stops sending when the response begins, and would lose blocks.
func TestBlockPutRespondsAfterWholeBody(t *testing.T) {
	overBoth(t, func(t *testing.T, p *peer) {
		conn, err := net.Dial("tcp", strings.TrimPrefix(p.api, "http://"))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()

		chunk := func(s string) { fmt.Fprintf(conn, "%x\r\n%s\r\n", len(s), s) }
		fmt.Fprintf(conn, "POST /api/v0/block/put HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\nContent-Type: multipart/form-data; boundary=b\r\n\r\n")
		for i := range 50 {
			chunk(fmt.Sprintf(partHead, i) + fmt.Sprintf("block %d\r\n", i))
		}

		_ = conn.SetReadDeadline(time.Now().Add(300 * time.Millisecond))
		if n, err := conn.Read(make([]byte, 1)); n > 0 || !errors.Is(err, context.DeadlineExceeded) && !isTimeout(err) {
			t.Fatalf("answered before the body's end: %d bytes, %v", n, err)
		}

		chunk("--b--\r\n")
		chunk("")
		_ = conn.SetReadDeadline(time.Now().Add(testTimeout))
		r, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil {
			t.Fatal(err)
		}
		defer r.Body.Close()

		body, err := io.ReadAll(r.Body)
		if n := strings.Count(string(body), `"Key"`); err != nil || n != 50 {
			t.Errorf("%d of 50 keys, %v", n, err)
		}
	})
}

func isTimeout(err error) bool {
	ne, ok := errors.AsType[net.Error](err)
	return ok && ne.Timeout()
}

// It leaves no goroutine running either.
func TestBrokenUploadPinsNothing(t *testing.T) {
	overBoth(t, func(t *testing.T, p *peer) {
		for range 10 {
			ctx, cancel := context.WithCancel(t.Context())
			out, answer := upload(t, ctx, p, "add?progress=true")
			fmt.Fprintf(out, partHead, 1)
			_, _ = io.WriteString(out, strings.Repeat("x", 300<<10))
			cancel()
			out.CloseWithError(errors.New("gone"))
			if r, err := answer(); err == nil {
				r.Body.Close()
			}
		}

		if r := ask(t, p.api, request{path: "pin/ls?type=recursive"}); r.body != "{}\n" {
			t.Errorf("pinned: %s", r.body)
		}
		kubotest.Eventually(t, testTimeout, "nothing runs any more", idle)
	})
}

// Package multipart does not notice a body that ends between two files.
func TestTruncatedFormIsAnError(t *testing.T) {
	overBoth(t, func(t *testing.T, p *peer) {
		body := fmt.Sprintf(partHead, 1) + "some text"
		r := ask(t, p.api, request{path: "add", body: strings.NewReader(body), header: map[string]string{"Content-Type": "multipart/form-data; boundary=b"}})
		if r.status == 200 && r.trailer == "" {
			t.Errorf("add answers %d %q, want an error", r.status, r.body)
		}
		if r := ask(t, p.api, request{path: "pin/ls?type=recursive"}); r.body != "{}\n" {
			t.Errorf("pinned: %s", r.body)
		}
	})
}

// 200 slow uploads and many fast requests succeed at the same time.
func TestConcurrentSlowAdds(t *testing.T) {
	p := startPeer(t, nil)
	const slow = 200
	var wg sync.WaitGroup
	outs := make([]*io.PipeWriter, slow)
	failed := make(chan error, slow)
	for i := range slow {
		out, answer := upload(t, t.Context(), p, "add")
		outs[i] = out
		wg.Go(func() {
			r, err := answer()
			if err == nil {
				var body []byte
				body, err = io.ReadAll(r.Body)
				r.Body.Close()
				if err == nil && !strings.Contains(string(body), `"Hash"`) {
					err = fmt.Errorf("add answers %d %s %s, want a hash", r.StatusCode, body, r.Trailer)
				}
			}
			failed <- err
		})

		fmt.Fprintf(out, partHead, i)
		_, _ = io.WriteString(out, strings.Repeat("s", 1<<10))
	}

	for i := range 20 {
		if r := ask(t, p.api, request{path: "pin/ls?type=recursive"}); r.status != 200 {
			t.Fatalf("pin/ls answers %d %s, want 200", r.status, r.body)
		}
		r := ask(t, p.api, request{path: "add", files: []file{{"beside", fmt.Sprint("beside them ", i), false}}})
		if r.status != 200 || !strings.Contains(r.body, `"Hash"`) {
			t.Fatalf("add answers %d %s %s, want 200 with a hash", r.status, r.body, r.trailer)
		}

		select {
		case err := <-failed:
			t.Fatalf("one ends before its body does: %v", err)
		default:
		}

		for _, out := range outs {
			_, _ = io.WriteString(out, strings.Repeat("s", 64))
		}
	}

	for i, out := range outs {
		fmt.Fprintf(out, "%d\r\n--b--\r\n", i)
		out.Close()
	}

	wg.Wait()
	for range slow {
		if err := <-failed; err != nil {
			t.Fatal(err)
		}
	}
}
