package ipfsclient

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/boxo/pinning/remote/client/openapi"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"

	"github.com/pinfold/pinfold/internal/unixfs"
	"github.com/pinfold/pinfold/pinset"
)

// PinningServiceAgent is the agent in the identity of a PinningService.
const PinningServiceAgent = "Pinning Service"

// PinningService uses an account at a remote Pinning Service as an IPFS node. The service
// fetches data from other IPFS nodes and keeps it. It cannot add or read data, so the
// methods for this return an error. It does not report how much space it has.
//
// Documentation of the API: https://ipfs.github.io/pinning-services-api-spec/
type PinningService struct {
	cfg  Config
	pins *openapi.PinsApiService
	key  crypto.PrivKey

	mu      sync.Mutex
	origins []string // addresses of IPFS nodes that could have the data, the latest one first
}

var _ Node = (*PinningService)(nil)

const (
	requestTimeout = 30 * time.Second // timeout of a request to a Pinning Service
	maxOrigins     = 20               // maximum number of origins in a request, according to the specification
	pageSize       = 1000             // maximum number of pins in a response, according to the specification
)

// NewPinningService returns a client for the Pinning Service at the URL cfg.API. It uses
// only the fields API, Auth and PinPrefix of cfg. It does not connect until the first
// request.
func NewPinningService(cfg Config) (*PinningService, error) {
	if !strings.HasPrefix(cfg.API, "https://") && !strings.HasPrefix(cfg.API, "http://") {
		return nil, pinset.Invalid("address of the Pinning Service %q: want a URL such as https://api.example.com/psa", cfg.API)
	}
	auth, err := parseAuth(cfg.Auth)
	if err != nil {
		return nil, err
	}

	cfg.API = strings.TrimSuffix(cfg.API, "/")
	seed := sha256.Sum256([]byte("pinfold pinning service " + cfg.API)) // all accounts at this service get the same key, so that their copies count as one: a failure can affect all of them
	key, _, err := crypto.GenerateEd25519Key(bytes.NewReader(seed[:]))
	if err != nil {
		return nil, err
	}

	api := openapi.NewConfiguration()
	api.UserAgent, api.HTTPClient = "pinfold", &http.Client{Timeout: requestTimeout}
	api.Servers = openapi.ServerConfigurations{{URL: cfg.API}}
	api.AddDefaultHeader("Authorization", auth)
	return &PinningService{cfg: cfg, pins: openapi.NewAPIClient(api).PinsApi, key: key}, nil
}

// Pin asks the service to pin a DAG. If the service has not fetched the data after a few
// seconds, the error wraps pinset.ErrQueued. The service continues, and the caller must
// call Pin again later to get the result.
func (s *PinningService) Pin(ctx context.Context, c cid.Cid, opts pinset.PinOptions) error {
	if opts.Mode == pinset.Direct && c.Type() != cid.Raw {
		return pinset.Invalid("pin %s: a Pinning Service can only pin a whole DAG, not a single block", c)
	}
	all, err := s.list(ctx, c, time.Time{})
	if err != nil {
		return err
	}

	var r *openapi.PinStatus
	if own := s.own(all.Results); len(own) > 0 {
		r = &own[0]
	}

	switch {
	case r == nil, r.Status == openapi.FAILED, r.Pin.GetName() != opts.Name:
	case r.Status == openapi.PINNED:
		return nil
	case !s.hasNewOrigins(r):
		return queued(r)
	}

	if r, err = s.send(ctx, r, c, opts.Name); err != nil {
		return err
	}
	for wait := 100 * time.Millisecond; r.Status != openapi.PINNED; wait *= 2 {
		if r.Status == openapi.FAILED {
			return fmt.Errorf("the Pinning Service cannot pin the data%s", details(r))
		}
		if wait > time.Second {
			return queued(r)
		}

		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return ctx.Err()
		}

		latest, resp, err := s.pins.PinsRequestidGet(ctx, r.Requestid).Execute()
		if err != nil {
			return s.failed(resp, err)
		}
		r = &latest
	}
	return nil
}

func queued(r *openapi.PinStatus) error { return fmt.Errorf("%w%s", pinset.ErrQueued, details(r)) }

func details(r *openapi.PinStatus) string {
	if text := r.GetInfo()["status_details"]; text != "" {
		return ": " + text
	}
	return ""
}

// send asks the service to pin a CID. If old is an earlier request for this CID, the new
// request replaces it.
func (s *PinningService) send(ctx context.Context, old *openapi.PinStatus, c cid.Cid, name string) (*openapi.PinStatus, error) {
	if len(s.latestOrigins()) == 0 {
		select { // wait for the addresses of the members' IPFS nodes, because perhaps only these nodes have the data
		case <-time.After(time.Second):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}

	pin := openapi.Pin{Cid: c.String()}
	pin.SetName(name)
	pin.SetOrigins(s.latestOrigins())
	pin.SetMeta(map[string]string{"app": "pinfold"})
	var r openapi.PinStatus
	var resp *http.Response
	var err error
	if old == nil {
		r, resp, err = s.pins.PinsPost(ctx).Pin(pin).Execute()
	} else {
		r, resp, err = s.pins.PinsRequestidPost(ctx, old.Requestid).Pin(pin).Execute()
	}
	if err != nil {
		return nil, s.failed(resp, err)
	}
	return &r, nil
}

// latestOrigins returns the current addresses of the members' IPFS nodes, from which the
// service can fetch the data. Public addresses come first, because the service can hardly
// reach others.
func (s *PinningService) latestOrigins() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := append([]string{}, s.origins...)
	slices.SortStableFunc(out, func(a, b string) int { return isPrivate(a) - isPrivate(b) })
	return out[:min(len(out), maxOrigins)]
}

func isPrivate(addr string) int {
	if a, err := multiaddr.NewMultiaddr(addr); err == nil && manet.IsPublicAddr(a) {
		return 0
	}
	return 1
}

func (s *PinningService) hasNewOrigins(r *openapi.PinStatus) bool {
	return slices.ContainsFunc(s.latestOrigins(), func(a string) bool { return !slices.Contains(r.Pin.GetOrigins(), a) })
}

// Connect implements Swarm. Clients cannot make the service open connections, so Connect
// only remembers the addresses. Pin passes them to the service.
func (s *PinningService) Connect(_ context.Context, addrs ...string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	kept := slices.DeleteFunc(s.origins, func(a string) bool { return slices.Contains(addrs, a) })
	s.origins = append(slices.Clone(addrs), kept...)
	s.origins = s.origins[:min(len(s.origins), 5*maxOrigins)]
	return nil
}

// Unpin removes pinfold's requests for a CID. It keeps the requests that the owner of the
// account has made.
func (s *PinningService) Unpin(ctx context.Context, c cid.Cid, _ pinset.Mode) error {
	all, err := s.list(ctx, c, time.Time{})
	for _, r := range s.own(all.Results) {
		if resp, err := s.pins.PinsRequestidDelete(ctx, r.Requestid).Execute(); err != nil && (resp == nil || resp.StatusCode != http.StatusNotFound) {
			return s.failed(resp, err)
		}
	}
	return err
}

// PinOf implements Pinner. A pin is incomplete while the service fetches the data.
func (s *PinningService) PinOf(ctx context.Context, c cid.Cid) (pinset.NodePin, error) {
	all, err := s.list(ctx, c, time.Time{})
	if err != nil {
		return pinset.NodePin{}, err
	}
	found := s.own(all.Results)
	if len(found) == 0 { // pinfold has not pinned the CID, so look for pins by the owner of the account
		found = slices.DeleteFunc(all.Results, func(r openapi.PinStatus) bool { return r.Status != openapi.PINNED })
	}
	if len(found) == 0 {
		return pinset.NodePin{}, pinset.NotFound("pin %s: not pinned at the Pinning Service", c)
	}
	return pinset.NodePin{CID: c, Name: found[0].Pin.GetName(), Incomplete: found[0].Status != openapi.PINNED}, nil
}

// own returns the requests that pinfold has made. Those that are pinned come first.
func (s *PinningService) own(all []openapi.PinStatus) []openapi.PinStatus {
	var pinned, others []openapi.PinStatus
	for _, r := range all {
		switch {
		case !strings.HasPrefix(r.Pin.GetName(), s.cfg.PinPrefix):
		case r.Status == openapi.PINNED:
			pinned = append(pinned, r)
		default:
			others = append(others, r)
		}
	}
	return append(pinned, others...)
}

// list returns up to pageSize of this account's pin requests, the latest first. If c is
// cid.Undef, it returns the completed requests for all CIDs, otherwise all requests for
// c. To get the next page, pass the creation time of the last request.
func (s *PinningService) list(ctx context.Context, c cid.Cid, before time.Time) (openapi.PinResults, error) {
	q := s.pins.PinsGet(ctx).Limit(pageSize).Status([]openapi.Status{openapi.PINNED})
	if c.Defined() {
		q = q.Cid([]string{c.String()}).Status([]openapi.Status{openapi.QUEUED, openapi.PINNING, openapi.PINNED, openapi.FAILED})
	}
	if !before.IsZero() {
		q = q.Before(before)
	}

	out, resp, err := q.Execute()
	if c.Defined() { // check the CIDs, because a service could ignore the filter, and Unpin removes all pins in this list
		out.Results = slices.DeleteFunc(out.Results, func(r openapi.PinStatus) bool {
			k, err := cid.Decode(r.Pin.Cid)
			return err != nil || !pinset.V1(k).Equals(pinset.V1(c))
		})
	}
	return out, s.failed(resp, err)
}

func (s *PinningService) Pins(ctx context.Context) iter.Seq2[pinset.NodePin, error] {
	return func(yield func(pinset.NodePin, error) bool) {
		var before time.Time
		for {
			page, err := s.list(ctx, cid.Undef, before)
			if err != nil {
				yield(pinset.NodePin{}, err)
				return
			}

			for _, r := range page.Results {
				c, err := cid.Decode(r.Pin.Cid)
				if err == nil && !yield(pinset.NodePin{CID: c, Name: r.Pin.GetName()}, nil) {
					return
				}
				before = r.Created
			}

			if len(page.Results) == 0 || len(page.Results) >= int(page.Count) {
				return
			}
		}
	}
}

// failed adds the address of the service and a hint to an error. resp is nil if the
// service has not answered.
func (s *PinningService) failed(resp *http.Response, err error) error {
	if err == nil {
		return nil
	}
	var answer openapi.GenericOpenAPIError
	if errors.As(err, &answer) {
		if f, ok := answer.Model().(openapi.Failure); ok {
			err = errors.New(strings.TrimSuffix(f.Error.Reason+": "+f.Error.GetDetails(), ": "))
		}
	}

	var noAnswer *url.Error
	if errors.As(err, &noAnswer) {
		err = noAnswer.Err // without the address of the request, which the message below contains anyway
	}

	kind, hint := pinset.KindConflict, ""
	switch {
	case resp == nil, resp.StatusCode >= 500, resp.StatusCode == http.StatusTooManyRequests, resp.StatusCode < 300:
		kind, hint = pinset.KindUnavailable, "check the address of the service, and the connection to the Internet"
	case resp.StatusCode == http.StatusUnauthorized, resp.StatusCode == http.StatusForbidden:
		kind, hint = pinset.KindUnavailable, "set a valid token: pinfold config set ipfs.auth bearer:TOKEN"
	}
	return pinset.Errorf(kind, "Pinning Service %s: %w", s.cfg.API, err).WithHint("%s", hint)
}

// Identity implements Swarm. It also checks that the service accepts requests. All
// accounts at a service have the same identity.
func (s *PinningService) Identity(ctx context.Context) (pinset.NodeID, error) {
	if _, resp, err := s.pins.PinsGet(ctx).Limit(1).Execute(); err != nil {
		return pinset.NodeID{}, s.failed(resp, err)
	}
	id, err := peer.IDFromPrivateKey(s.key)
	return pinset.NodeID{Peer: id, Agent: PinningServiceAgent}, err
}

func (s *PinningService) Sign(_ context.Context, data []byte) ([]byte, error) {
	return s.key.Sign(append([]byte("libp2p-key signed message:"), data...))
}

func (s *PinningService) RepoStat(context.Context) (pinset.RepoStat, error) {
	return pinset.RepoStat{}, nil
}

func (s *PinningService) Sync(context.Context) error { return nil }

func (s *PinningService) GC(context.Context) iter.Seq2[cid.Cid, error] {
	return func(func(cid.Cid, error) bool) {}
}

func (s *PinningService) Verify(context.Context) iter.Seq2[cid.Cid, error] {
	return func(yield func(cid.Cid, error) bool) { yield(cid.Undef, errNoReading) }
}

var (
	errNoReading = pinset.Errorf(pinset.KindConflict, "this peer stores its data at a Pinning Service, from which pinfold cannot read").
			WithHint("run the command on another member's peer, or use an IPFS gateway")
	errNoAdding = pinset.Errorf(pinset.KindConflict, "this peer stores its data at a Pinning Service, to which pinfold cannot add files").
			WithHint("add the files on another member's peer. This peer then pins them")
)

func (s *PinningService) Add(_ context.Context, dir files.Directory, _ pinset.AddOptions, _ string) iter.Seq2[pinset.Added, error] {
	return func(yield func(pinset.Added, error) bool) {
		_ = dir.Close()
		yield(pinset.Added{}, errNoAdding)
	}
}

func (s *PinningService) PinAdded(context.Context, cid.Cid, string, pinset.Base) error {
	return errNoAdding
}

func (s *PinningService) ImportCAR(context.Context, io.Reader) error { return errNoAdding }

func (s *PinningService) Open(context.Context, string) (files.Node, error) { return nil, errNoReading }

func (s *PinningService) List(context.Context, string) iter.Seq2[pinset.Link, error] {
	return func(yield func(pinset.Link, error) bool) { yield(pinset.Link{}, errNoReading) }
}

func (s *PinningService) DAGSize(context.Context, cid.Cid, pinset.Mode) (pinset.Progress, error) {
	return pinset.Progress{}, errNoReading
}

func (s *PinningService) LocalBlock(context.Context, cid.Cid) ([]byte, error) {
	return nil, errNoReading
}

func (s *PinningService) LocalLinks(context.Context, cid.Cid) ([]pinset.Link, uint64, error) {
	return nil, 0, errNoReading
}

func (s *PinningService) ExportCAR(context.Context, cid.Cid) (io.ReadCloser, error) {
	return nil, errNoReading
}

func (s *PinningService) Reader(context.Context) ipld.DAGService {
	return unixfs.NewReader(1, s.LocalBlock)
}
