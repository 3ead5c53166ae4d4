//go:build secondtier

package peers_test

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

// rawUpload is a request with a form, which a test sends in parts over a connection of its own.
type rawUpload struct {
	t       *testing.T
	conn    net.Conn
	in      *bufio.Reader
	chunked bool
}

const (
	formPart      = "--b\r\nContent-Disposition: form-data; name=file; filename=a\r\n\r\n"
	secondRequest = "GET /second HTTP/1.1\r\nHost: localhost\r\n\r\n"
)

// startUpload sends the headers. The body is chunked if length is 0.
func startUpload(t *testing.T, url, headers string, length int) *rawUpload {
	host, path, _ := strings.Cut(strings.TrimPrefix(url, "http://"), "/")
	conn, err := net.Dial("tcp", host)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(time.Minute))

	framing := "Transfer-Encoding: chunked"
	if length > 0 {
		framing = fmt.Sprint("Content-Length: ", length)
	}
	fmt.Fprintf(conn, "POST /%s HTTP/1.1\r\nHost: localhost\r\nContent-Type: multipart/form-data; boundary=b\r\n%s%s\r\n\r\n", path, headers, framing)
	return &rawUpload{t: t, conn: conn, in: bufio.NewReader(conn), chunked: length == 0}
}

func (u *rawUpload) send(text string) {
	if u.chunked {
		text = fmt.Sprintf("%x\r\n%s\r\n", len(text), text)
	}
	_, _ = io.WriteString(u.conn, text) // a failure shows in the response
}

// stream reads the headers of a streamed response, which must not say "Connection: close".
func (u *rawUpload) stream() *http.Response {
	u.t.Helper()
	r, err := http.ReadResponse(u.in, nil)
	if err != nil {
		u.t.Fatal(err)
	}
	u.t.Cleanup(func() { _ = r.Body.Close() })
	if r.StatusCode != http.StatusOK {
		u.t.Fatalf("status %d, want 200", r.StatusCode)
	}
	if r.Close {
		u.t.Error("the streamed response says Connection: close")
	}
	return r
}

// expectClosed sends a request as the rest of the body, and checks that it gets no answer.
func (u *rawUpload) expectClosed() {
	u.t.Helper()
	_, _ = io.WriteString(u.conn, secondRequest) // the connection may be closed already
	if text, err := u.in.ReadString('\n'); text != "" || errors.Is(err, os.ErrDeadlineExceeded) {
		u.t.Errorf("the rest of the body gets %q, %v, want a closed connection", text, err)
	}
}

// Node takes a broken connection for the end of a response that has said "Connection: close".
// Without that header, the rest of a body must still never be read as a request.
func TestUploadClosesItsConnectionOnlyAfterAnUnreadBody(t *testing.T) {
	tiertest.Second(t, "waits for connections to close, in real time")
	p := testnettest.StartPeerWith(t, testnettest.Settings("api.listen=127.0.0.1:0", "proxy.listen=127.0.0.1:0"))
	out := p.Output("token", "add", "test", "--scope", "add")
	auth := "Authorization: Bearer " + regexp.MustCompile(`pinfold-token-\w+`).FindString(out) + "\r\n"

	// The response begins with a report on the progress of this file.
	begin := formPart + strings.Repeat("x", 2<<20) + "\r\n"
	const malformed = "--b\r\nnot a header\r\n\r\n"
	lengths := map[string]int{"chunked": 0, "with a length": len(begin + malformed + secondRequest)}

	for name, url := range map[string]string{"proxy": p.Proxy + "/api/v0/add?progress=true", "REST": p.REST + "/add?progress=true"} {
		for framing, length := range lengths {
			t.Run(name+"/"+framing+"/late error in a trailer", func(t *testing.T) {
				u := startUpload(t, url, auth+"TE: trailers\r\n", length)
				u.send(begin)
				r := u.stream()
				u.send(malformed)
				if _, err := io.ReadAll(r.Body); err != nil || r.Trailer.Get("X-Stream-Error") == "" {
					t.Errorf("the response ends with %v and the trailer %q, want its last chunk and an error", err, r.Trailer)
				}
				u.expectClosed()
			})

			t.Run(name+"/"+framing+"/early error", func(t *testing.T) {
				u := startUpload(t, url, auth, length)
				u.send(malformed)
				r, err := http.ReadResponse(u.in, nil)
				if err != nil {
					t.Fatal(err)
				}
				defer r.Body.Close()
				if _, err := io.ReadAll(r.Body); err != nil || !r.Close {
					t.Errorf("the response ends with %v, and says Connection: close = %v, want true", err, r.Close)
				}
				u.expectClosed()
			})
		}

		t.Run(name+"/late error breaks off", func(t *testing.T) {
			u := startUpload(t, url, auth, 0)
			u.send(begin)
			r := u.stream()
			u.send(malformed)
			if text, err := io.ReadAll(r.Body); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("the response %q ends with %v, want a broken connection", text, err)
			}
		})

		t.Run(name+"/complete upload keeps the connection", func(t *testing.T) {
			u := startUpload(t, url, auth, 0)
			u.send(begin)
			r := u.stream()
			_, _ = io.WriteString(u.conn, "7\r\n--b--\r\n\r\n0\r\n\r\n")
			if _, err := io.ReadAll(r.Body); err != nil {
				t.Fatal(err)
			}

			_, _ = io.WriteString(u.conn, secondRequest)
			if line, err := u.in.ReadString('\n'); err != nil {
				t.Errorf("the next request gets %q, %v, want an answer", line, err)
			}
		})
	}
}
