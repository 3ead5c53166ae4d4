package restclient_test

import (
	"bufio"
	"context"
	"errors"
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

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/restclient"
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
		{"in a piece of it", head + "50\r\n{\"a\":", false},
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

			c := restclient.New(srv.Listener.Addr().String(), "")
			_, asked := c.StateInfo(t.Context())
			for name, err := range map[string]error{
				"ask":    asked,
				"ignore": c.RemovePeer(t.Context(), "bob"),
				"lines":  firstError(t, c),
			} {
				switch {
				case pinset.KindOf(err) != pinset.KindUnavailable:
					t.Errorf("%s: error = %v, want KindUnavailable", name, err)
				case !strings.Contains(err.Error(), "disconnected in the middle"):
					t.Errorf("%s: error = %v, want it to say that the peer disconnected in the middle", name, err)
				case strings.Contains(err.Error(), "->"):
					t.Errorf("%s: error = %v, want no socket addresses in it", name, err)
				case !strings.Contains(pinset.HintOf(err), "pinfold health"):
					t.Errorf("%s: hint = %q, want pinfold health in it", name, pinset.HintOf(err))
				}
			}
		})
	}
}

func TestHintWhenUserMayNotOpenTheSocket(t *testing.T) {
	c := restclient.NewWithDialer("http://peer", func(context.Context, string, string) (net.Conn, error) {
		return nil, &net.OpError{Op: "dial", Err: syscall.EACCES}
	})

	_, err := c.StateInfo(t.Context())
	if pinset.KindOf(err) != pinset.KindForbidden || !strings.Contains(err.Error(), "you may not access") || !strings.Contains(pinset.HintOf(err), "--token") {
		t.Errorf("%v (hint %q)", err, pinset.HintOf(err))
	}
}

// firstError returns the first error in a list.
func firstError(t *testing.T, c *restclient.Client) error {
	for _, err := range c.QueryPins(t.Context(), nil, nil) {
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
	for _, err := range restclient.New(srv.URL, "").Add(t.Context(), files.NewMapDirectory(map[string]files.Node{"secret": secret}), nil) {
		if pinset.KindOf(err) != pinset.KindInvalid || err.Error() != "read the files to add: open secret: permission denied" {
			t.Errorf("got %v", err)
		}
		return
	}
	t.Error("no error")
}

// delayedAnswer is a peer that answers after the given time.
type delayedAnswer time.Duration

func (d delayedAnswer) dial(context.Context, string, string) (net.Conn, error) {
	near, far := net.Pipe()
	go func() {
		defer far.Close()
		_, _ = http.ReadRequest(bufio.NewReader(far)) // the client reports any error
		time.Sleep(time.Duration(d))
		_, _ = io.WriteString(far, "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 2\r\n\r\n{}")
	}()
	return near, nil
}

func TestNotifyWhenAnAnswerIsLate(t *testing.T) {
	for delay, want := range map[time.Duration]int{time.Second: 0, time.Hour: 1} {
		synctest.Test(t, func(t *testing.T) {
			calls := 0
			c := restclient.NewWithDialer("http://peer", delayedAnswer(delay).dial)
			c.Notify = func() { calls++ }
			if _, err := c.StateInfo(t.Context()); err != nil || calls != want {
				t.Errorf("after %s: %d calls, want %d, error %v", delay, calls, want, err)
			}
		})
	}
}

func TestSilentInputEndsWithTheContext(t *testing.T) {
	for name, call := range map[string]func(context.Context, *restclient.Client, io.Reader) error{
		"Add": func(ctx context.Context, c *restclient.Client, in io.Reader) (last error) {
			for _, err := range c.Add(ctx, files.NewMapDirectory(map[string]files.Node{"f": files.NewReaderFile(in)}), nil) {
				last = err
			}
			return last
		},
		"AddToFolder": func(ctx context.Context, c *restclient.Client, in io.Reader) error {
			_, err := c.AddToFolder(ctx, api.FolderAdd{}, files.NewMapDirectory(map[string]files.Node{"f": files.NewReaderFile(in)}))
			return err
		},
		"Import": func(ctx context.Context, c *restclient.Client, in io.Reader) error {
			_, err := c.Import(ctx, in, pinset.ImportOptions{})
			return err
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := restclient.NewWithDialer("http://peer", func(context.Context, string, string) (net.Conn, error) {
				near, far := net.Pipe()
				go func() { _, _ = io.Copy(io.Discard, far) }()
				return near, nil
			})
			silent, _ := io.Pipe()
			defer silent.Close()
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()

			done := make(chan error, 1)
			go func() { done <- call(ctx, c, silent) }()
			select {
			case err := <-done:
				if !errors.Is(err, context.DeadlineExceeded) {
					t.Errorf("%s: error = %v, want the deadline", name, err)
				}
			case <-time.After(time.Minute):
				t.Errorf("%s ignores its deadline", name)
			}
		})
	}
}
