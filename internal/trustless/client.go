// Package trustless fetches blocks from HTTPS gateways that nobody has to trust; see
// https://specs.ipfs.tech/http-gateways/trustless-gateway/.
//
// It hands over only blocks that the caller wants and whose hashes match. It limits the time and
// the traffic that a gateway can waste, and its transport reaches only public addresses. The
// caller walks the DAG, and asks again for what has not arrived.
package trustless

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"sync"
	"time"

	"github.com/ipfs/boxo/verifcid"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/pinset"
)

// Requests is the maximum number of concurrent requests to one host.
const Requests = 4

const (
	blockTime    = 30 * time.Second          // time that a gateway has for each wanted block
	maxUnwanted  = 4 << 20                   // bytes by which the unwanted part of an answer may exceed the wanted part
	maxSection   = pinset.MaxSentBlock + 256 // maximum size of a block with its CID
	maxRedirects = 3
	busyTries    = 5                // number of requests after which Fetch gives up on a busy gateway
	maxPause     = time.Minute      // maximum pause for a busy gateway
	noCARsTime   = 10 * time.Minute // how long a gateway that has sent no CAR is asked only for single blocks
)

// These errors say what a gateway has done. Each continues the sentence "the gateway".
var (
	ErrLacks  = errors.New("does not have the data")
	ErrLies   = errors.New("has sent wrong data")
	ErrStalls = errors.New("sends nothing, or too slowly")
	ErrFloods = errors.New("sends data that nobody has asked for")
	ErrBusy   = errors.New("is too busy")
)

// A Receiver takes the blocks of one call of Fetch.
type Receiver interface {
	// Wants reports whether the receiver waits for a block with the hash in k.
	Wants(k cid.Cid) bool
	// Take receives a wanted block whose hash matches. An error ends the request.
	Take(k cid.Cid, data []byte) error
}

// Client asks gateways. It is safe for concurrent use.
type Client struct {
	http  http.Client
	hosts sync.Map // maps the name of each host to its *host
}

// host is what all requests to one host share.
type host struct {
	slots chan struct{}

	mu          sync.Mutex
	pausedUntil time.Time
	noCARsUntil time.Time
}

// New returns a client. Outside tests, the transport must be PublicTransport.
func New(transport http.RoundTripper) *Client {
	return &Client{http: http.Client{Transport: transport, CheckRedirect: checkRedirect}}
}

func checkRedirect(next *http.Request, via []*http.Request) error {
	if next.URL.Scheme != "https" || len(via) > maxRedirects {
		return errors.New("it redirects too often, or to an address without HTTPS")
	}
	return nil
}

// AwaitTurn waits until fewer than Requests callers use the gateway's host. The caller of Fetch
// must have a turn, and must call end afterwards.
func (c *Client) AwaitTurn(ctx context.Context, gateway *url.URL) (end func(), err error) {
	h := c.hostOf(gateway)
	select {
	case h.slots <- struct{}{}:
		return func() { <-h.slots }, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

func (c *Client) hostOf(gateway *url.URL) *host {
	v, _ := c.hosts.LoadOrStore(gateway.Host, &host{slots: make(chan struct{}, Requests)})
	return v.(*host)
}

// Fetch passes the block k to the receiver. If below is true, it asks for the blocks below k in the
// same request, and passes on those that arrive. The error is nil if the receiver has got k, and
// has returned no error. Otherwise it names the gateway, unless it comes from ctx or the receiver.
func (c *Client) Fetch(ctx context.Context, gateway *url.URL, k cid.Cid, below bool, to Receiver) error {
	f := &fetch{client: c, host: c.hostOf(gateway), url: gateway.JoinPath("ipfs", k.String()).String(), root: k, to: to}
	err := f.run(ctx, below)
	switch {
	case f.refusal != nil:
		return f.refusal
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case f.wanted > 0:
		return nil
	}
	return fmt.Errorf("the gateway %s %w", gateway.Host, err)
}

// fetch is the state of one call of Fetch.
type fetch struct {
	client *Client
	host   *host
	url    string
	root   cid.Cid
	to     Receiver

	stall   *time.Timer // ends the current request
	wanted  uint64      // size of the blocks that the receiver has got, with their CIDs
	refusal error       // error of the receiver
}

func (f *fetch) run(ctx context.Context, below bool) error {
	f.host.mu.Lock()
	hasCARs := !time.Now().Before(f.host.noCARsUntil)
	f.host.mu.Unlock()
	if !below || !hasCARs || f.root.Type() == cid.Raw {
		return f.ask(ctx, "raw", f.readBlock)
	}

	err := f.ask(ctx, "car", f.readCAR)
	if f.wanted > 0 || errors.Is(err, ErrStalls) || errors.Is(err, ErrBusy) {
		return err
	}

	err = f.ask(ctx, "raw", f.readBlock)
	if err == nil {
		f.host.mu.Lock()
		f.host.noCARsUntil = time.Now().Add(noCARsTime)
		f.host.mu.Unlock()
	}
	return err
}

// ask repeats a request while the gateway is busy.
func (f *fetch) ask(ctx context.Context, format string, read func(io.Reader) error) error {
	for range busyTries {
		f.host.mu.Lock()
		pause := time.Until(f.host.pausedUntil)
		f.host.mu.Unlock()
		if err := wait.Sleep(ctx, max(pause, 0)); err != nil {
			return err
		}
		if err := f.request(ctx, format, read); !errors.Is(err, ErrBusy) {
			return err
		}
	}
	return ErrBusy
}

func (f *fetch) request(ctx context.Context, format string, read func(io.Reader) error) (err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	f.stall = time.AfterFunc(blockTime, func() { cancel(ErrStalls) })
	defer func() {
		f.stall.Stop()
		if err != nil && errors.Is(context.Cause(ctx), ErrStalls) {
			err = ErrStalls
		}
	}()

	req, err := http.NewRequestWithContext(ctx, http.MethodGet, f.url+"?format="+format, nil)
	if err != nil {
		return unreachable(err)
	}
	req.Header.Set("Accept", "application/vnd.ipld."+format)
	req.Header.Set("User-Agent", "pinfold")
	resp, err := f.client.http.Do(req)
	if err != nil {
		return unreachable(err)
	}
	defer resp.Body.Close()

	switch resp.StatusCode {
	case http.StatusOK:
		return read(resp.Body)
	case http.StatusNotFound, http.StatusGone:
		return ErrLacks
	case http.StatusTooManyRequests, http.StatusServiceUnavailable:
		f.host.pause(resp.Header.Get("Retry-After"))
		return ErrBusy
	}
	return fmt.Errorf("answers with status %d", resp.StatusCode)
}

func unreachable(err error) error {
	if request, ok := errors.AsType[*url.Error](err); ok {
		err = request.Err // leaves out the long URL
	}
	return fmt.Errorf("cannot be reached: %w", err)
}

// pause delays all further requests to the host.
func (h *host) pause(retryAfter string) {
	pause := 5 * time.Second
	if seconds, err := strconv.ParseUint(retryAfter, 10, 32); err == nil {
		pause = min(time.Duration(max(seconds, 1))*time.Second, maxPause)
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	if end := time.Now().Add(pause); end.After(h.pausedUntil) {
		h.pausedUntil = end
	}
}

func (f *fetch) readBlock(body io.Reader) error {
	data, err := io.ReadAll(io.LimitReader(body, pinset.MaxSentBlock+1))
	if err != nil {
		return fmt.Errorf("has broken off: %w", err)
	}
	if len(data) > pinset.MaxSentBlock {
		return ErrFloods
	}
	return f.take(f.root, data)
}

// readCAR reads a CAR file of version 1 until it ends, or until something is wrong. So it always
// returns an error.
func (f *fetch) readCAR(body io.Reader) error {
	r := bufio.NewReader(body)
	if _, err := readSection(r); err != nil { // the header says nothing that could be trusted
		return err
	}

	for unwanted := uint64(0); unwanted <= maxUnwanted+f.wanted; {
		section, err := readSection(r)
		if err != nil {
			return err
		}
		n, k, err := cid.CidFromBytes(section)
		if err != nil {
			return ErrLies
		}

		if !f.to.Wants(k) {
			unwanted += uint64(len(section))
		} else if err := f.take(k, section[n:]); err != nil {
			return err
		}
	}
	return ErrFloods
}

func readSection(r *bufio.Reader) ([]byte, error) {
	size, err := binary.ReadUvarint(r)
	if err != nil {
		return nil, err
	}
	if size > maxSection {
		return nil, ErrFloods
	}
	section := make([]byte, size)
	_, err = io.ReadFull(r, section)
	return section, err
}

// take checks a block, and passes it on. The time that the receiver needs is not the gateway's fault.
func (f *fetch) take(k cid.Cid, data []byte) error {
	if verifcid.ValidateCid(verifcid.DefaultAllowlist, k) != nil { // a weak or short hash proves nothing
		return fmt.Errorf("cannot be checked, because IPFS does not allow the hash function of %s", k)
	}
	sum, err := k.Prefix().Sum(data)
	if err != nil || !sum.Equals(k) || len(data) > pinset.MaxSentBlock {
		return ErrLies
	}

	f.stall.Stop()
	defer f.stall.Reset(blockTime)
	f.wanted += uint64(k.ByteLen() + len(data))
	f.refusal = f.to.Take(k, data)
	return f.refusal
}
