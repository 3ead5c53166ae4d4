package ipfsclient

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// pipes is a listener without a socket, for servers in a synctest bubble.
type pipes struct {
	conns chan net.Conn
	over  chan struct{}
	once  sync.Once
}

func (p *pipes) Accept() (net.Conn, error) {
	select {
	case c := <-p.conns:
		return c, nil
	case <-p.over:
		return nil, net.ErrClosed
	}
}

func (p *pipes) Close() error {
	p.once.Do(func() { close(p.over) })
	return nil
}

func (p *pipes) Addr() net.Addr { return &net.UnixAddr{Name: "pipe", Net: "unix"} }

func (p *pipes) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	a, b := net.Pipe()
	select {
	case p.conns <- a:
		return b, nil
	case <-p.over:
		return nil, &net.OpError{Op: "dial", Err: errors.New("connection refused")}
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// served starts a server in the same bubble and returns a client for it.
func served(t *testing.T, cfg Config, h http.Handler) (*Client, *http.Server) {
	t.Helper()
	p := &pipes{conns: make(chan net.Conn), over: make(chan struct{})}
	cfg.API = "http://kubo"
	c, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}

	c.conns.Load().DialContext = p.dial
	base, stop := context.WithCancel(t.Context())
	srv := &http.Server{Handler: h, ErrorLog: log.New(io.Discard, "", 0), BaseContext: func(net.Listener) context.Context { return base }}
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = srv.Serve(p)
	}()
	t.Cleanup(func() {
		stop() // ends handlers that hang
		c.Close()
		srv.Close()
		<-done
		time.Sleep(time.Second) // net/http closes connections with a delay
	})
	return c, srv
}

// kubo answers the command version, and leaves all others to h.
func kubo(h http.HandlerFunc) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /api/v0/version", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintln(w, `{"Version":"0.42.0","Commit":"","Repo":"18"}`)
	})
	mux.HandleFunc("/", h)
	return mux
}

// says returns a fixed response.
func says(status int, kind, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", kind)
		w.WriteHeader(status)
		io.WriteString(w, body)
	}
}

func message(status int, text string) http.HandlerFunc {
	return says(status, "application/json", fmt.Sprintf(`{"Message":%q,"Code":0,"Type":"error"}`+"\n", text))
}

// streams sends lines and then calls end.
func streams(end func(http.ResponseWriter, *http.Request), lines ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Trailer", "X-Stream-Error")
		w.Header().Set("X-Chunked-Output", "1")
		for _, l := range lines {
			io.WriteString(w, l)
			w.(http.Flusher).Flush()
		}
		end(w, r)
	}
}

// nothingPinned answers pin/ls when there are no pins.
func nothingPinned(w http.ResponseWriter, r *http.Request) {
	if k := r.FormValue("arg"); k != "" {
		message(http.StatusInternalServerError, fmt.Sprintf("path '%s' is not pinned", k))(w, r)
	}
}

func ends(http.ResponseWriter, *http.Request) {}

func tears(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }

func hangs(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }

func trailer(text string) func(http.ResponseWriter, *http.Request) {
	return func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("X-Stream-Error", text) }
}

var (
	testCID = cid.MustParse("bafkreie6dlcg2ohvkdwcyrzdpabpmy7qq72lnfcvqsgf5jxjj6pkxy3o7y")
	page    = says(200, "text/html", "<!DOCTYPE html>\n<html><title>Welcome to nginx!</title></html>\n")
)

func doPin(ctx context.Context, c *Client) error {
	return c.Pin(ctx, testCID, pinset.PinOptions{})
}
func doUnpin(ctx context.Context, c *Client) error {
	return c.Unpin(ctx, testCID, pinset.Recursive)
}
func doPinOf(ctx context.Context, c *Client) error {
	_, err := c.PinOf(ctx, testCID)
	return err
}
func doPins(ctx context.Context, c *Client) (last error) {
	for _, err := range c.Pins(ctx) {
		last = err
	}
	return last
}
func doGC(ctx context.Context, c *Client) (last error) {
	for _, err := range c.GC(ctx) {
		last = err
	}
	return last
}
func doID(ctx context.Context, c *Client) error {
	_, err := c.Identity(ctx)
	return err
}
func doStat(ctx context.Context, c *Client) error {
	_, err := c.RepoStat(ctx)
	return err
}
func doRead(ctx context.Context, c *Client) error {
	n, err := c.Open(ctx, testCID.String())
	if err != nil {
		return err
	}
	defer n.Close()
	_, err = io.ReadAll(n.(files.File))
	return err
}
func doAdd(ctx context.Context, c *Client) (last error) {
	dir := files.NewMapDirectory(map[string]files.Node{"f": files.NewBytesFile(make([]byte, 3<<20))})
	for _, err := range c.Add(ctx, dir, pinset.AddOptions{}, "name") {
		last = err
	}
	return last
}

func TestErrorsOfResponses(t *testing.T) {
	const none = pinset.KindInternal
	long := `{"Cid":"` + strings.Repeat("x", maxMessage) + `"}`
	pinned := `{"Cid":"` + testCID.String() + `","Name":"n","Type":"recursive"}` + "\n"
	for _, tc := range []struct {
		name string
		h    http.Handler
		call func(context.Context, *Client) error
		is   error // nil: no sentinel
		kind pinset.Kind
		text string
	}{
		{"web server", page, doPin, ErrNotIPFS, pinset.KindUnavailable, "Addresses.API"},
		{"HTML after version", kubo(page), doPin, ErrNotIPFS, pinset.KindUnavailable, "DOCTYPE"},
		{"not found anywhere", http.NotFoundHandler(), doID, ErrNotIPFS, pinset.KindUnavailable, "404"},
		{"command not found", kubo(http.NotFound), doID, ErrNotIPFS, pinset.KindUnavailable, "id: status 404"},
		{"redirect", http.RedirectHandler("https://elsewhere/", http.StatusFound), doID, ErrNotIPFS, pinset.KindUnavailable, "302"},
		{"json without version", says(200, "application/json", `{"hello":1}`), doID, ErrNotIPFS, pinset.KindUnavailable, `version ""`},
		{"version of something", says(200, "application/json", `{"Version":"two"}`), doID, ErrNotIPFS, pinset.KindUnavailable, "two"},
		{"empty", says(200, "application/json", ""), doID, ErrTruncated, pinset.KindUnavailable, "empty"},
		{"json error to version", message(500, "boo"), doID, ErrNotIPFS, pinset.KindUnavailable, "boo"},
		{"gateway in front", says(502, "text/html", "<html>Bad Gateway"), doID, nil, pinset.KindUnavailable, "Bad Gateway"},
		{"no response", http.HandlerFunc(hangs), doID, ErrTimeout, pinset.KindTimeout, "version"},
		{"too old", says(200, "application/json", `{"Version":"0.39.1"}`), doID, ErrTooOld, pinset.KindUnavailable, "version 0.39.1, want 0.40"},

		{"no secret", says(403, "text/plain", "Kubo RPC Access Denied: Please\n"), doID, ErrUnauthorized, pinset.KindUnavailable, "Access Denied"},
		{"no secret, in json", message(401, "token missing"), doID, ErrUnauthorized, pinset.KindUnavailable, "token missing"},
		{"secret not for all", kubo(says(403, "text/plain", "Denied")), doPin, ErrUnauthorized, pinset.KindUnavailable, "pin/add: Denied"},

		{"pin: not pinned at the end", kubo(streams(ends, "{}\n", `{"Progress":3,"Bytes":9}`+"\n")), doPin, ErrTruncated, pinset.KindUnavailable, "may not be pinned"},
		{"pin: trailer", kubo(streams(trailer("no route to block"), "{}\n", "{}\n")), doPin, nil, none, "no route to block"},
		{"pin: trailer after success", kubo(streams(trailer("disk: no space left on device"), `{"Pins":["x"]}`+"\n")), doPin, nil, pinset.KindUnavailable, "no space"},
		{"pin: truncated", kubo(streams(tears, "{}\n")), doPin, ErrTruncated, pinset.KindUnavailable, "pin/add"},
		{"pin: truncated after success", kubo(streams(tears, `{"Pins":["x"]}`+"\n")), doPin, ErrTruncated, pinset.KindUnavailable, ""},
		{"pin: half a line", kubo(streams(ends, `{"Progr`)), doPin, ErrNotIPFS, pinset.KindUnavailable, ""},
		{"pin: stalls", kubo(streams(hangs, "{}\n", "{}\n")), doPin, ErrTimeout, pinset.KindTimeout, "pin/add"},
		{"pin: never answers", kubo(hangs), doPin, ErrTimeout, pinset.KindTimeout, ""},
		{"pin: over a recursive one", kubo(message(500, "pin: x already pinned recursively")), doPin, nil, pinset.KindConflict, ""},
		{"pin: name", kubo(message(500, "pin name is 300 bytes (max 255 bytes)")), doPin, nil, pinset.KindInvalid, ""},
		{"pin: deadline there", kubo(message(500, "pin: context deadline exceeded")), doPin, nil, pinset.KindTimeout, ""},
		{"pin: argument", kubo(says(400, "text/plain", "argument \"ipfs-path\" is required\n")), doPin, nil, pinset.KindInvalid, "is required"},
		{"pin: unknown error", kubo(message(500, "the dog ate it")), doPin, nil, none, "pin/add: the dog ate it"},

		{"unpin: recursive", kubo(message(500, "x is pinned recursively")), doUnpin, nil, pinset.KindConflict, ""},
		{"unpin: page that says so", kubo(says(500, "text/html", "not pinned or pinned indirectly")), doUnpin, nil, pinset.KindUnavailable, ""},

		{"pin of: not pinned", kubo(message(500, "path 'x' is not pinned")), doPinOf, nil, pinset.KindNotFound, ""},
		{"pin of: something else", kubo(message(500, "datastore closed")), doPinOf, nil, none, "datastore closed"},
		{"pin of: another's", kubo(says(200, "application/json", `{"Cid":"QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn","Type":"recursive"}`)), doPinOf, ErrNotIPFS, pinset.KindUnavailable, "returned"},
		{"pin of: no type", kubo(says(200, "application/json", `{"Cid":"`+testCID.String()+`"}`)), doPinOf, ErrNotIPFS, pinset.KindUnavailable, "has no type"},

		{"pins: truncated", kubo(streams(tears, pinned, pinned)), doPins, ErrTruncated, pinset.KindUnavailable, ""},
		{"pins: trailer", kubo(streams(trailer("context canceled"), pinned)), doPins, nil, none, "context canceled"},
		{"pins: bad cid", kubo(streams(ends, `{"Cid":"Qm","Type":"direct"}`+"\n")), doPins, ErrNotIPFS, pinset.KindUnavailable, "Qm"},
		{"pins: bad type", kubo(streams(ends, strings.Replace(pinned, "recursive", "indirect through y", 1))), doPins, ErrNotIPFS, pinset.KindUnavailable, "indirect"},
		{"pins: endless line", kubo(streams(ends, long)), doPins, ErrNotIPFS, pinset.KindUnavailable, "a line has more"},
		{"pins: array", kubo(streams(ends, "[]\n")), doPins, ErrNotIPFS, pinset.KindUnavailable, ""},

		{"gc: some blocks not removed", kubo(streams(trailer("encountered errors during gc run"), `{"Key":null,"Error":"io"}`+"\n", `{"Key":null,"Error":"io2"}`+"\n")), doGC, nil, none, "could not remove some blocks: io"},
		{"gc: no cid", kubo(streams(ends, `{"Key":{}}`+"\n")), doGC, ErrNotIPFS, pinset.KindUnavailable, ""},
		{"gc: stalls", kubo(streams(hangs, `{"Key":{"/":"`+testCID.String()+`"}}`+"\n")), doGC, ErrTimeout, pinset.KindTimeout, ""},
		{"id: no peer id", kubo(says(200, "application/json", `{"ID":"nobody"}`)), doID, ErrNotIPFS, pinset.KindUnavailable, "nobody"},
		{"stat: too large a number", kubo(says(200, "application/json", `{"RepoSize":-1}`)), doStat, ErrNotIPFS, pinset.KindUnavailable, ""},
		{"read: too short", kubo(says(200, "text/plain", "short")), doRead, ErrTruncated, none, "does not match"},
		{"read: truncated", kubo(streams(tears, "some")), doRead, ErrTruncated, pinset.KindUnavailable, ""},
		{"read: trailer", kubo(streams(trailer("block was not found locally (offline)"), "some")), doRead, nil, pinset.KindNotFound, ""},
		{"read: stalls", kubo(streams(hangs, "some")), doRead, ErrTimeout, pinset.KindTimeout, "block/get"},

		{"add: refused unread", kubo(says(403, "text/plain", "Denied")), doAdd, ErrUnauthorized, pinset.KindUnavailable, ""},
		{"add: no response", kubo(hangs), doAdd, ErrTimeout, pinset.KindTimeout, "add"},
		{"add: truncated", kubo(streams(tears, `{"Name":"f","Hash":"`+testCID.String()+`","Size":"3"}`+"\n")), doAdd, ErrTruncated, pinset.KindUnavailable, ""},
		{"add: nothing added", kubo(reads(ends)), doAdd, ErrTruncated, pinset.KindUnavailable, "empty response"},
		{"add: trailer instead of sync", kubo(reads(streams(trailer("sync: no space left on device"), `{"Name":"f","Hash":"`+testCID.String()+`","Size":"3"}`+"\n"))), doAdd, nil, pinset.KindUnavailable, "no space"},
		{"add: bad size", kubo(reads(streams(ends, `{"Name":"f","Hash":"`+testCID.String()+`","Size":"-3"}`+"\n"))), doAdd, ErrNotIPFS, pinset.KindUnavailable, ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, _ := served(t, Config{IdleTimeout: time.Minute, SlowIdleTimeout: time.Hour}, tc.h)
				c.stores.until = time.Now().Add(time.Hour) // so that the first request is the one under test
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Hour)
				defer cancel()
				err := tc.call(ctx, c)
				if err == nil {
					t.Fatal("no error")
				}
				if tc.is != nil && !errors.Is(err, tc.is) {
					t.Errorf("%v: want it to wrap %q", err, tc.is)
				}
				if got := pinset.KindOf(err); got != tc.kind {
					t.Errorf("%v: kind %s, want %s", err, got.Info().Name, tc.kind.Info().Name)
				}
				if all := err.Error() + "; " + pinset.HintOf(err); !strings.Contains(all, tc.text) {
					t.Errorf("%q does not say %q", all, tc.text)
				}
			})
		})
	}
}

// reads reads the whole request before it calls h.
func reads(h http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		h(w, r)
	}
}

func TestSocketWithoutPermission(t *testing.T) {
	c, err := New(Config{API: "/unix/run/ipfs.sock"})
	if err != nil {
		t.Fatal(err)
	}
	denied := &net.OpError{Op: "dial", Net: "unix", Err: os.NewSyscallError("connect", syscall.EACCES)} // the test may run as root, who is never denied
	if err := c.transportError(t.Context(), "id", denied); !errors.Is(err, ErrUnauthorized) || !strings.Contains(pinset.HintOf(err), "socket") {
		t.Errorf("error = %v (hint %q), want ErrUnauthorized and a hint about the socket", err, pinset.HintOf(err))
	}
}
