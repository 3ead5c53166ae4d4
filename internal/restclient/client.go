package restclient

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"iter"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/internal/work/progress"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// Client is a client of the daemon's REST API. It is safe for concurrent use.
type Client struct {
	base    string // URL of the API in the form scheme://host, without a slash at the end
	token   string
	cluster string // value of api.ClusterHeader, or ""
	address string // address of the daemon as shown in error messages
	http    *http.Client

	decrypts bool // see WithDecryption

	// Notify is called if the server takes longer than lateAfter to respond, except to requests
	// that are meant to wait. It may be nil.
	Notify func()
}

const lateAfter = 5 * time.Second

// New returns a client for a daemon. The address is the path of a Unix socket, host:port or a
// URL. New does not connect. The token may be "".
func New(address, token string) *Client {
	dial := (&net.Dialer{Timeout: 10 * time.Second}).DialContext
	base := "http://" + address
	switch {
	case strings.HasPrefix(address, "http://"), strings.HasPrefix(address, "https://"):
		base = strings.TrimSuffix(address, "/")
	case strings.ContainsAny(address, `/\`), strings.HasSuffix(address, ".sock"):
		base = "http://pinfold"
		path := strings.TrimPrefix(address, "unix:")
		tcp := dial
		dial = func(ctx context.Context, _, _ string) (net.Conn, error) {
			return disk.WithSocketPath(path, func(at string) (net.Conn, error) { return tcp(ctx, "unix", at) })
		}
	}

	c := NewWithDialer(base, dial)
	c.token = token
	c.address = address
	return c
}

// WithToken returns a client that has the same connections, and sends this token.
func (c *Client) WithToken(token string) *Client {
	other := *c
	other.token = token
	return &other
}

// WithCluster returns a client that has the same connections, and names this cluster in its requests.
func (c *Client) WithCluster(name string) *Client {
	other := *c
	other.cluster = name
	return &other
}

// WithDecryption returns a client that has the same connections, and says whether it wants the plain files of private items.
func (c *Client) WithDecryption(decrypts bool) *Client {
	other := *c
	other.decrypts = decrypts
	return &other
}

// NewWithDialer returns a client that calls the given function to open its connections.
func NewWithDialer(base string, dial func(ctx context.Context, network, addr string) (net.Conn, error)) *Client {
	transport := &http.Transport{
		MaxIdleConnsPerHost: 256, IdleConnTimeout: time.Minute, DisableCompression: true,
		WriteBufferSize: 64 << 10, ReadBufferSize: 64 << 10, // with the default, each piece of a body takes three system calls
		TLSHandshakeTimeout: 10 * time.Second, ExpectContinueTimeout: time.Second, DialContext: dial,
	}
	return &Client{base: base, address: base, http: &http.Client{
		Transport: transport, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
}

// LoginLinks returns new links to the web page, one for each of its addresses.
func (c *Client) LoginLinks(ctx context.Context) ([]string, error) {
	return c.Get(ctx, api.LoginLinks)
}

// Close closes idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

type request struct {
	method, path string
	query        url.Values
	kind         string // Content-Type of the request's body
	body         io.Reader
	trailer      http.Header               // is sent after the body, whose last read fills it in
	trailers     bool                      // ask the server to report errors in the trailer of its response
	ended        func(trailer http.Header) // called with the trailer of the response after the last line; may be nil
}

// send sends a request to the API, and returns the response, whose body the caller must
// close. If the response has an error status, send returns this error instead.
func (c *Client) send(ctx context.Context, q request) (*http.Response, error) {
	address := c.base + q.path
	if len(q.query) > 0 {
		address += "?" + q.query.Encode()
	}

	r, err := http.NewRequestWithContext(ctx, q.method, address, q.body)
	if err != nil {
		return nil, pinset.Wrap(pinset.KindInvalid, err, "api address %q", c.address)
	}
	if r.Body != nil && r.GetBody == nil { // the body is not in memory, and net/http waits for its read even after ctx has ended
		r.Body = io.NopCloser(wait.Reader(ctx, r.Body))
	}

	r.Trailer = q.trailer
	r.Header.Set("Accept", "application/json")
	r.Header.Set("User-Agent", "pinfold")
	if c.token != "" {
		r.Header.Set("Authorization", "Bearer "+c.token)
	}
	if c.cluster != "" {
		r.Header.Set(api.ClusterHeader, c.cluster)
	}
	if c.decrypts {
		r.Header.Set(api.DecryptHeader, "true")
	}
	if d := progress.DownloadOf(ctx); d != nil {
		r.Header.Set(api.DownloadHeader, d.String())
	}
	if q.kind != "" {
		r.Header.Set("Content-Type", q.kind)
	}
	if q.trailers {
		r.Header.Set("TE", "trailers")
	}
	if c.Notify != nil && q.body == nil && !q.query.Has("wait") && !q.query.Has("follow") {
		defer time.AfterFunc(lateAfter, c.Notify).Stop()
	}

	resp, err := c.http.Do(r)
	if err != nil {
		return nil, c.sendError(ctx, err)
	}
	if resp.StatusCode >= 300 {
		defer resp.Body.Close()
		body, _ := io.ReadAll(io.LimitReader(resp.Body, 64<<10))
		return nil, api.DecodeProblem(resp.StatusCode, body)
	}
	return resp, nil
}

func (c *Client) sendError(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return pinset.Wrap(pinset.KindOf(ctx.Err()), ctx.Err(), "send the request to pinfold")
	}
	if urlErr, ok := errors.AsType[*url.Error](err); ok {
		err = urlErr.Err
	}

	if mine, ok := errors.AsType[*pinset.Error](err); ok {
		return mine // the files in the request's body could not be read
	}

	op, isOp := errors.AsType[*net.OpError](err)
	switch {
	case isOp && op.Op != "dial":
		return c.readError(err)
	case errors.Is(err, io.EOF):
		return c.readError(io.ErrUnexpectedEOF)
	}

	if errors.Is(err, os.ErrPermission) {
		return pinset.Errorf(pinset.KindForbidden, "you may not access pinfold at %s: %w", c.address, err).
			WithHint("Run this as the user who runs pinfold, or pass a token: %s", pinset.DoWithAPI.With("127.0.0.1:9094", "--token", "TOKEN"))
	}

	return pinset.Errorf(pinset.KindUnavailable, "pinfold does not answer at %s: %w", c.address, err).
		WithHint("start it with: %s", pinset.DoUp)
}

func (c *Client) doJSON(ctx context.Context, q request, value any) error {
	resp, err := c.send(ctx, q)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if value == nil {
		_, err = io.Copy(io.Discard, resp.Body)
	} else {
		err = json.NewDecoder(resp.Body).Decode(value)
	}
	return c.readError(err)
}

func (c *Client) readError(err error) error {
	op, isOp := errors.AsType[*net.OpError](err)
	switch {
	case err == nil:
		return nil
	case isOp:
		err = op.Err // show only the cause, because the addresses in err are empty for a Unix socket
	case !errors.Is(err, io.ErrUnexpectedEOF):
		return pinset.Errorf(pinset.KindUnavailable, "the program at %s is not pinfold, or has another version: %w", c.address, err)
	}
	return pinset.Errorf(pinset.KindUnavailable, "pinfold at %s disconnected in the middle of its answer: %w", c.address, err).
		WithHint("check that it runs (%s), then repeat the command; that is safe", pinset.DoHealth)
}

func get[T any](ctx context.Context, c *Client, path string, query url.Values) (out T, err error) {
	err = c.doJSON(ctx, request{method: http.MethodGet, path: path, query: query}, &out)
	return out, err
}

func post[T any](ctx context.Context, c *Client, path string, query url.Values) (out T, err error) {
	err = c.doJSON(ctx, request{method: http.MethodPost, path: path, query: query}, &out)
	return out, err
}

func (c *Client) delete(ctx context.Context, path string) error {
	return c.doJSON(ctx, request{method: http.MethodDelete, path: path}, nil)
}

// eachLine yields the decoded lines of a response. It stops at the first error.
func eachLine[T any](ctx context.Context, c *Client, q request, decode func([]byte) (T, error)) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		var none T
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		resp, err := c.send(ctx, q)
		if err != nil {
			yield(none, err)
			return
		}
		defer resp.Body.Close()

		lines := bufio.NewReaderSize(resp.Body, 128<<10)
		for {
			line, err := lines.ReadBytes('\n')
			isWhole := err == nil || err == io.EOF // half a line would hide why the answer has ended
			if line = bytes.TrimRight(line, "\n"); isWhole && len(line) > 0 {
				v, err := decode(line)
				if !yield(v, err) || err != nil {
					return
				}
			}
			if err == nil {
				continue
			}
			if err = c.streamError(ctx, resp, err); err != nil {
				yield(none, err)
			} else if q.ended != nil {
				q.ended(resp.Trailer)
			}
			return
		}
	}
}

// streamError returns the error that ended a response early, or nil.
func (c *Client) streamError(ctx context.Context, resp *http.Response, err error) error {
	if err != io.EOF {
		if ctx.Err() != nil {
			return pinset.Wrap(pinset.KindOf(ctx.Err()), ctx.Err(), "read pinfold's answer")
		}
		return c.readError(err)
	}

	text := resp.Trailer.Get(api.TrailerError)
	if text == "" {
		return nil
	}
	if problem := resp.Trailer.Get(api.TrailerProblem); problem != "" {
		return api.DecodeProblem(http.StatusInternalServerError, []byte(problem))
	}
	return pinset.Errorf(pinset.KindInternal, "%s", text)
}

func decodeJSON[T any](line []byte) (v T, err error) {
	err = json.Unmarshal(line, &v)
	return v, pinset.Wrap(pinset.KindInternal, err, "read pinfold's answer")
}

func decodeStatus(line []byte) (pinset.Summary, error) {
	s, err := decodeJSON[api.Status](line)
	if err != nil {
		return pinset.Summary{}, err
	}
	return s.Value()
}
