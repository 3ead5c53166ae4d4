package ipfsclient

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/network/kuborpc"
	"github.com/pinfold/pinfold/pinset"
)

// These errors say why a Kubo node cannot be used. Errors that wrap them have the kind
// pinset.KindTimeout for ErrTimeout, and pinset.KindUnavailable for all others.
var (
	ErrNotRunning   = errors.New("cannot connect to this address")
	ErrNotIPFS      = errors.New("the program at this address does not offer Kubo's RPC API")
	ErrUnauthorized = errors.New("access denied")
	ErrTooOld       = errors.New("this version of Kubo is too old")
	ErrTimeout      = errors.New("no response in time")
	ErrTruncated    = errors.New("the connection broke before the response was complete")
	ErrCertificate  = errors.New("the TLS certificate of the server is not trusted")
	ErrNoMember     = errors.New("none of its members can be reached")
)

// RPCError is an error that Kubo has reported in a response.
type RPCError struct {
	Command string // name of the command, such as "pin/add"
	Status  int    // HTTP status of the response; 200 if the error occurred after the response had begun
	Message string
}

func (e *RPCError) Error() string {
	if e.Command == "" {
		return e.Message
	}
	if e.Message == "" {
		return fmt.Sprintf("%s: status %d", e.Command, e.Status)
	}
	return e.Command + ": " + e.Message
}

// IsLost reports whether the error of a node's LocalBlock says that the block is missing, damaged
// or unreadable. That is every error, unless the node has not answered or not tried to read.
func IsLost(err error) bool {
	if err == nil || errors.Is(err, context.Canceled) {
		return false
	}
	kind := pinset.KindOf(err)
	return kind == pinset.KindNotFound || kind == pinset.KindInternal || errors.Is(err, pinset.ErrReadOnly)
}

func isKuboError(err error) bool {
	_, ok := errors.AsType[*RPCError](err)
	return ok
}

func isNotFound(err error) bool {
	return isKuboError(err) && pinset.KindOf(err) == pinset.KindNotFound
}

// pinError adds the CID to an error from Kubo. Errors from another pinfold cluster stay
// as they are.
func (c *Client) pinError(k cid.Cid, err error) error {
	if c.isCluster() {
		return err
	}
	return onCID("pin", k, err)
}

func onCID(action string, k cid.Cid, err error) error { return fmt.Errorf("%s %s: %w", action, k, err) }

func (c *Client) unusable(reason error, detail string) *pinset.Error {
	kind := pinset.KindUnavailable
	if reason == ErrTimeout {
		kind = pinset.KindTimeout
	}
	if c.isCluster() && reason == ErrNotRunning {
		reason = ErrNoMember
	}

	e := pinset.Errorf(kind, "%s: %w: %s", c.name(), reason, detail)
	if c.isCluster() && reason == ErrUnauthorized {
		return e.WithHint("ask an admin of that cluster for a new link, and use it with: %s", pinset.DoLinkJoin)
	}

	switch reason {
	case ErrNoMember:
		return e.WithHint("check your connection to the Internet. If the members have new addresses, ask an admin of that cluster for a new link, and use it with: %s",
			pinset.DoLinkJoin)
	case ErrNotRunning:
		return e.WithHint("start it with: ipfs daemon\nif it listens at another address, type: %s", pinset.DoConfigSet.With("ipfs.api", "/ip4/…/tcp/5001"))
	case ErrNotIPFS:
		return e.WithHint("set the address of the RPC API (Addresses.API in Kubo's configuration, not the gateway): %s", pinset.DoConfigSet.With("ipfs.api", "/ip4/…/tcp/5001"))
	case ErrUnauthorized:
		return e.WithHint("Kubo's API needs a secret. Choose one in Kubo's configuration, under API.Authorizations, that has access to /api/v0. Then type: %s",
			pinset.DoConfigSet.With("ipfs.auth", "bearer:TOKEN"))
	case ErrCertificate:
		return e.WithHint("set the environment variable SSL_CERT_FILE to a file with the server's certificate. In ipfs.api, use a host name for which the certificate is valid")
	case ErrTooOld:
		return e.WithHint("update Kubo to 0.%d or later", minMinor)
	}
	return e
}

func (c *Client) transportError(ctx context.Context, command string, err error) error {
	cause := context.Cause(ctx)
	op, isOp := errors.AsType[*net.OpError](err)
	cert, isCert := errors.AsType[*tls.CertificateVerificationError](err)
	switch {
	case errors.Is(cause, ErrTimeout):
		return c.unusable(ErrTimeout, command)
	case cause != nil:
		return fmt.Errorf("ipfs %s: %w", command, cause)
	case isOp && op.Op == "dial" && errors.Is(err, fs.ErrPermission):
		return c.unusable(ErrUnauthorized, op.Err.Error()).WithHint("give the user who runs pinfold write access to the socket and access to its directory")
	case isOp && op.Op == "dial":
		return c.unusable(ErrNotRunning, op.Err.Error())
	case isCert:
		return c.unusable(ErrCertificate, cert.Err.Error())
	case containsAny(err.Error(), "malformed HTTP", "first record does not look like a TLS handshake", "readLoopPeekFailLocked"):
		return c.unusable(ErrNotIPFS, strings.ReplaceAll(err.Error(), "\n", " "))
	}
	return c.unusable(ErrTruncated, command+": "+err.Error())
}

func (c *Client) statusError(command string, r *http.Response) error {
	body, _ := io.ReadAll(io.LimitReader(r.Body, maxMessage))
	text, isJSON := decodeError(body)
	switch {
	case r.StatusCode == http.StatusForbidden, r.StatusCode == http.StatusUnauthorized:
		if !isJSON {
			text = firstLine(body)
		}
		if c.isCluster() {
			return c.unusable(ErrUnauthorized, text)
		}
		if c.auth == "" {
			text += " (no secret is set)"
		}
		return c.unusable(ErrUnauthorized, command+": "+text)
	case isJSON:
		return c.rpcError(&RPCError{command, r.StatusCode, text})
	case r.StatusCode == http.StatusBadRequest && strings.HasPrefix(r.Header.Get("Content-Type"), "text/plain"):
		return pinset.Wrap(pinset.KindInvalid, &RPCError{command, r.StatusCode, firstLine(body)}, "ipfs")
	case r.StatusCode >= 300 && r.StatusCode < 500:
		return c.unusable(ErrNotIPFS, fmt.Sprintf("%s: status %s", command, r.Status))
	}
	return pinset.Wrap(pinset.KindUnavailable, &RPCError{command, r.StatusCode, firstLine(body)}, "ipfs")
}

// rpcError adds a pinset.Kind to an error in a response. If the error comes from another
// cluster, rpcError also adds the name of that cluster.
func (c *Client) rpcError(e *RPCError) error {
	err := kuboError(e)
	if !c.isCluster() {
		return err
	}
	e.Command = "" // the text from the other cluster already says what has failed
	return pinset.Wrap(pinset.KindOf(err), e, "%s", c.name())
}

// kuboError derives the kind of an error from its text, because Kubo has no error codes.
func kuboError(e *RPCError) error {
	kind := pinset.KindInternal
	switch {
	case e.Status == http.StatusLoopDetected:
		kind = pinset.KindConflict
	case e.Status == http.StatusInsufficientStorage, e.Status == http.StatusTooManyRequests: // a linked cluster is full, or the quota in it
		return pinset.NoSpace("ipfs: %w", e)
	case e.Status == http.StatusServiceUnavailable:
		kind = pinset.KindUnavailable
	case containsAny(e.Message, "no link named"):
		return pinset.NotFound("ipfs: %w", e).WithCause(pinset.ErrNoSuchPath)
	case containsAny(e.Message, "is not pinned", "not pinned or pinned indirectly", "called on wrong kind", "could not find", "not found locally", "file does not exist"):
		kind = pinset.KindNotFound
	case containsAny(e.Message, "is pinned recursively", "already pinned recursively"):
		kind = pinset.KindConflict
	case containsAny(e.Message, "invalid path", "invalid cid", "selected encoding not supported", "unrecognized", "pin name is", "expected a file argument", "already has entry by that name"):
		kind = pinset.KindInvalid
	case containsAny(e.Message, "no space left on device", "disk quota exceeded", "not enough space on the disk"):
		return pinset.Errorf(pinset.KindUnavailable, "ipfs: %w: %w", pinset.ErrDiskFull, e).
			WithHint("free disk space on the IPFS node's computer. This removes unpinned data: ipfs repo gc")
	case containsAny(e.Message, "read-only file system", "permission denied"):
		return pinset.Errorf(pinset.KindUnavailable, "ipfs: %w: %w", pinset.ErrReadOnly, e).
			WithHint("give the user who runs the IPFS node write access to its repository. This shows where it is: ipfs repo stat")
	case containsAny(e.Message, "context deadline exceeded"):
		kind = pinset.KindTimeout
	}
	return pinset.Wrap(kind, e, "ipfs")
}

func containsAny(s string, parts ...string) bool {
	return slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(s, part) })
}

func firstLine(body []byte) string {
	line, _, _ := strings.Cut(strings.TrimSpace(string(body)), "\n")
	return strings.ToValidUTF8(line[:min(len(line), 200)], "")
}

func decodeError(body []byte) (text string, ok bool) {
	var e struct{ Message *string }
	if json.Unmarshal(body, &e) != nil || e.Message == nil {
		return "", false
	}
	return *e.Message, true
}

func decodeCID(s string) (cid.Cid, error) {
	c, err := cid.Decode(s)
	if err != nil {
		return cid.Undef, fmt.Errorf("cid %q: %w", firstLine([]byte(s)), err)
	}
	return c, nil
}

func nodePin(m kuborpc.Pin) (pinset.NodePin, error) {
	c, err := decodeCID(m.Cid)
	if err != nil {
		return pinset.NodePin{}, err
	}
	if m.Type == "" {
		return pinset.NodePin{}, fmt.Errorf("pin %s has no type", c)
	}
	mode, err := pinset.ParseMode(m.Type)
	if err != nil {
		return pinset.NodePin{}, fmt.Errorf("pin %s of type %q", c, firstLine([]byte(m.Type)))
	}
	return pinset.NodePin{CID: c, Mode: mode, Name: m.Name, Incomplete: m.Incomplete, Via: pinset.Via(m.Via)}, nil
}

func addedOf(m kuborpc.Added) (pinset.Added, error) {
	a := pinset.Added{Path: m.Name, Bytes: m.Bytes, Mode: m.Mode, Mtime: m.Mtime, MtimeNsecs: m.MtimeNsecs}
	if m.Hash == "" {
		return a, nil
	}

	var err error
	if a.CID, err = decodeCID(m.Hash); err != nil {
		return a, err
	}
	if m.Size != "" {
		if a.Size, err = strconv.ParseUint(m.Size, 10, 64); err != nil {
			return a, fmt.Errorf("invalid size: %w", err)
		}
	}
	return a, nil
}
