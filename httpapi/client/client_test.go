package client

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/ipfs/boxo/files"

	"github.com/pinfold/pinfold/pinset"
)

// TestDaemonStopsDuringResponse checks that the client explains the error if
// the daemon is killed and cannot send one.
func TestDaemonStopsDuringResponse(t *testing.T) {
	const head = "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nTransfer-Encoding: chunked\r\n\r\n"
	for _, tc := range []struct {
		name, sent string
		reset      bool
	}{
		{"before it", "", false},
		{"in it", head + "5\r\n{\"a\":\r\n", false},
		{"in a piece of it", head + "50\r\n{\"a\":\r\n", false},
		{"reset before it", "", true},
		{"reset in it", head + "5\r\n{\"a\":\r\n", true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				conn, _, err := http.NewResponseController(w).Hijack()
				if err != nil {
					t.Error(err)
					return
				}
				defer conn.Close()
				_, _ = conn.Write([]byte(tc.sent))
				if tc.reset {
					_ = conn.(*net.TCPConn).SetLinger(0)
				}
			}))
			defer srv.Close()

			c := New(srv.Listener.Addr().String(), "")
			var into any
			for name, err := range map[string]error{
				"ask":    c.doJSON(t.Context(), request{method: http.MethodPost, path: "/x"}, &into),
				"ignore": c.doJSON(t.Context(), request{method: http.MethodPost, path: "/x"}, nil),
				"lines":  firstError(t, c),
			} {
				if pinset.KindOf(err) != pinset.KindUnavailable || !strings.Contains(err.Error(), "disconnected in the middle") ||
					strings.Contains(err.Error(), "->") || !strings.Contains(pinset.HintOf(err), "pinfold health") {
					t.Errorf("%s: %v (hint %q)", name, err, pinset.HintOf(err))
				}
			}
		})
	}
}

func TestHintWhenUserMayNotOpenTheSocket(t *testing.T) {
	err := New("/x/api.sock", "").sendError(t.Context(), &net.OpError{Op: "dial", Err: syscall.EACCES})
	if pinset.KindOf(err) != pinset.KindForbidden || !strings.Contains(err.Error(), "you may not access") || !strings.Contains(pinset.HintOf(err), "--token") {
		t.Errorf("%v (hint %q)", err, pinset.HintOf(err))
	}
}

// firstError returns the first error in a list.
func firstError(t *testing.T, c *Client) error {
	for _, err := range eachLine(t.Context(), c, request{method: http.MethodPost, path: "/x"}, func([]byte) (int, error) { return 0, nil }) {
		if err != nil {
			return err
		}
	}
	return nil
}

// TestAddReportsFilesThatCannotBeRead checks that the client does not mistake an error of
// a local file for an error of the daemon.
func TestAddReportsFilesThatCannotBeRead(t *testing.T) {
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.Copy(io.Discard, r.Body) }))
	defer srv.Close()
	secret := files.NewReaderFile(iotest.ErrReader(&os.PathError{Op: "open", Path: "secret", Err: os.ErrPermission}))
	for _, err := range New(srv.URL, "").Add(t.Context(), files.NewMapDirectory(map[string]files.Node{"secret": secret}), nil) {
		if pinset.KindOf(err) != pinset.KindInvalid || err.Error() != "read the files to add: open secret: permission denied" {
			t.Errorf("got %v", err)
		}
		return
	}
	t.Error("no error")
}

// delayedAnswer is a transport that answers after the given time.
type delayedAnswer time.Duration

func (d delayedAnswer) RoundTrip(*http.Request) (*http.Response, error) {
	time.Sleep(time.Duration(d))
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader("{}"))}, nil
}

func TestNotifyWhenAnAnswerIsLate(t *testing.T) {
	for delay, want := range map[time.Duration]int{time.Second: 0, time.Hour: 1} {
		synctest.Test(t, func(t *testing.T) {
			calls := 0
			c := New("http://peer", "")
			c.http.Transport = delayedAnswer(delay)
			c.Notify = func() { calls++ }
			if _, err := c.StateInfo(t.Context()); err != nil || calls != want {
				t.Errorf("after %s: %d calls, want %d, error %v", delay, calls, want, err)
			}
		})
	}
}
