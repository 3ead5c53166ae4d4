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
	"strings"
	"sync"
	"time"

	"github.com/ipfs/boxo/verifcid"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// A Manner says how a gateway is asked.
type Manner int

const (
	// Brief asks for a block that the gateway has at hand.
	Brief Manner = iota
	// BriefTree is like Brief, and also asks for the blocks below.
	BriefTree
	// Patient lets the gateway search for a block. Such a request yields to all brief ones.
	Patient
)

const (
	briefTime    = 3 * time.Second           // time without a byte after which a brief request ends
	blockTime    = time.Minute               // time that a gateway has for each wanted block
	maxUnwanted  = 4 << 20                   // bytes by which the unwanted part of an answer may exceed the wanted part
	maxSection   = pinset.MaxSentBlock + 256 // maximum size of a block with its CID
	maxRedirects = 3
	busyTries    = 5 // number of requests after which Fetch gives up on a busy gateway
)

// These errors say what a gateway has done. Each continues the sentence "the gateway".
var (
	ErrLacks  = errors.New("does not have the data")
	ErrLies   = errors.New("has sent wrong data")
	ErrStalls = errors.New("sends nothing, or too slowly")
	ErrFloods = errors.New("sends data that nobody has asked for")
	ErrBusy   = errors.New("is too busy")
	ErrDenies = errors.New("denies access")

	ErrUnreachable = errors.New("cannot be reached")

	errNotCached = fmt.Errorf("%w at hand", ErrLacks)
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

func (c *Client) hostOf(gateway *url.URL) *host {
	v, _ := c.hosts.LoadOrStore(strings.TrimSuffix(gateway.Host, ":443"), &host{})
	return v.(*host)
}

// Fetch waits for a slot at the gateway's host, and passes the block k to the receiver. With BriefTree,
// it also passes on the blocks below k that arrive. The error is nil if the receiver has got a block, and
// has returned no error. Otherwise it names the gateway, unless it comes from ctx or the receiver.
func (c *Client) Fetch(ctx context.Context, gateway *url.URL, k cid.Cid, how Manner, to Receiver) error {
	h := c.hostOf(gateway)
	release, err := h.slots.take(ctx, how)
	if err != nil {
		return err
	}
	defer release()

	f := &fetch{client: c, host: h, url: gateway.JoinPath("ipfs", k.String()).String(), root: k, how: how, to: to}
	err = f.run(ctx)
	switch {
	case f.refusal != nil:
		return f.refusal
	case ctx.Err() != nil:
		return context.Cause(ctx)
	}

	h.noteResult(err)
	if f.wanted > 0 {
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
	how    Manner
	to     Receiver

	stall   *time.Timer // ends the current request
	wanted  uint64      // size of the blocks that the receiver has got, with their CIDs
	refusal error       // error of the receiver
}

func (f *fetch) run(ctx context.Context) error {
	if f.how != BriefTree || f.root.Type() == cid.Raw {
		return f.ask(ctx, "raw", f.readBlock)
	}

	triesCAR := f.host.hasCARs()
	if triesCAR {
		err := f.ask(ctx, "car", f.readCAR)
		if f.wanted > 0 || errors.Is(err, errNotCached) || errors.Is(err, ErrBusy) {
			return err
		}
	}
	if !f.to.Wants(f.root) {
		return ErrLacks
	}

	// A gateway can hold back a whole CAR file while it searches for one of its blocks.
	err := f.ask(ctx, "raw", f.readBlock)
	if err == nil && triesCAR {
		f.host.noteNoCARs()
	}
	return err
}

// ask repeats a request while the gateway is busy.
func (f *fetch) ask(ctx context.Context, format string, read func(io.Reader) error) error {
	for range busyTries {
		if err := f.host.awaitPause(ctx); err != nil {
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
		return fmt.Errorf("cannot be asked: %w", err)
	}
	req.Header.Set("Accept", "application/vnd.ipld."+format)
	req.Header.Set("User-Agent", "pinfold")
	timeout := blockTime
	if f.how != Patient {
		req.Header.Set("Cache-Control", "only-if-cached")
		timeout = briefTime
	}

	silence := time.AfterFunc(timeout, func() { cancel(ErrStalls) })
	resp, err := f.client.http.Do(req)
	silence.Stop()
	if err != nil {
		return unreachable(req, err)
	}
	defer resp.Body.Close()

	switch resp.StatusCode {
	case http.StatusOK:
		return read(timedReader{resp.Body, silence, timeout})
	case http.StatusPreconditionFailed:
		return errNotCached
	case http.StatusNotFound, http.StatusGone, http.StatusGatewayTimeout:
		return ErrLacks
	case http.StatusUnauthorized, http.StatusPaymentRequired, http.StatusForbidden:
		return fmt.Errorf("%w (status %d)", ErrDenies, resp.StatusCode)
	case http.StatusTooManyRequests, http.StatusServiceUnavailable:
		f.host.noteBusy(resp.Header.Get("Retry-After"))
		return ErrBusy
	}
	return fmt.Errorf("answers with status %d", resp.StatusCode)
}

// unreachable explains why a request has got no answer. A bad redirect concerns only its block, so it
// is not ErrUnreachable.
func unreachable(req *http.Request, err error) error {
	if failed, ok := errors.AsType[*url.Error](err); ok {
		err = failed.Err // leaves out the long URL
		if failed.URL != req.URL.String() {
			return fmt.Errorf("cannot be reached: %w", withoutAddresses(err))
		}
	}
	return fmt.Errorf("%w: %w", ErrUnreachable, withoutAddresses(err))
}

// timedReader runs a timer while it waits for bytes.
type timedReader struct {
	from  io.Reader
	timer *time.Timer
	limit time.Duration
}

func (r timedReader) Read(b []byte) (int, error) {
	r.timer.Reset(r.limit)
	defer r.timer.Stop()
	return r.from.Read(b)
}

func (f *fetch) readBlock(body io.Reader) error {
	data, err := io.ReadAll(io.LimitReader(body, pinset.MaxSentBlock+1))
	if err != nil {
		return fmt.Errorf("has broken off: %w", withoutAddresses(err))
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
