package gossip

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net"
	"sync/atomic"
	"time"

	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"
	"github.com/libp2p/go-libp2p/p2p/net/gostream"

	"github.com/pinfold/pinfold/gossip/internal/wire"
)

// askProtocol is a libp2p protocol for requests between members. A request is one frame.
// The answer consists of any number of frames with content, an empty frame, and a final
// frame with the error text. This text is empty if there was no error.
const askProtocol protocol.ID = "/pinfold/ask/1"

const (
	maxAskRequest = 64 << 10         // in bytes
	maxAskFrame   = 1 << 20          // in bytes
	askTimeout    = 30 * time.Second // timeout of a request if the caller's context has no deadline
	answerTimeout = 10 * time.Minute // maximum time between two frames of an answer
	maxAsks       = 4                // maximum number of simultaneous requests to one member
	flushInterval = 100 * time.Millisecond
)

var errClosedEarly = errors.New("the other member closed the connection before it had answered. Perhaps it does not know yet that this computer is a member, too")

// Ask sends a request to a connected member and yields the frames of the answer. If there
// is an error, Ask yields it last. If ctx has no deadline, the timeout is 30 seconds.
func (n *Network) Ask(ctx context.Context, p peer.ID, req []byte) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		if _, ok := ctx.Deadline(); !ok {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, askTimeout)
			defer cancel()
		}
		if err := n.ask(ctx, p, req, func(b []byte) bool { return yield(b, nil) }); err != nil {
			if ctx.Err() == nil && errors.Is(err, network.ErrReset) {
				err = errClosedEarly
			}
			yield(nil, fmt.Errorf("ask %s: %w", p, err))
		}
	}
}

func (n *Network) ask(ctx context.Context, p peer.ID, req []byte, yield func([]byte) bool) error {
	if len(req) > maxAskRequest {
		return fmt.Errorf("%w: %d bytes, at most %d", wire.ErrTooLarge, len(req), maxAskRequest)
	}
	slots, _ := n.asks.LoadOrStore(p, make(chan struct{}, maxAsks))
	select {
	case slots.(chan struct{}) <- struct{}{}:
		defer func() { <-slots.(chan struct{}) }()
	case <-ctx.Done():
		return ctx.Err()
	}

	s, end, err := openStream(ctx, n.host, p, askProtocol)
	if err != nil {
		return err
	}
	defer end()

	if err = wire.WriteFrame(s, req); err == nil {
		err = s.CloseWrite()
	}
	r := bufio.NewReaderSize(s, 32<<10)
	for err == nil {
		var b []byte
		if b, err = wire.ReadFrame(r, maxAskFrame); err != nil {
			break
		}
		if len(b) == 0 {
			text, err := wire.ReadFrame(r, 4<<10)
			if err == nil && len(text) > 0 {
				err = fmt.Errorf("%w: %s", errRefused, text)
			}
			return err
		}
		if !yield(b) {
			return nil
		}
	}

	if ctx.Err() != nil {
		return ctx.Err()
	}
	if errors.Is(err, io.EOF) {
		err = wire.ErrCutOff
	}
	return err
}

func (n *Network) serveAsk(ctx context.Context, s wire.TimedStream) error {
	p := s.Conn().RemotePeer()
	if n.gater.Status(p) != memberPeer {
		return errNotMember
	}

	req, err := wire.ReadFrame(bufio.NewReader(s), maxAskRequest)
	if err != nil {
		return fmt.Errorf("read request: %w", err)
	}

	w := bufio.NewWriterSize(s, 32<<10)
	if err = n.reply(ctx, p, req, w); err == nil {
		err = w.Flush()
	}
	return err
}

// reply writes the answer to a request, or the error of the Answerer. It returns an error
// only if the connection fails.
func (n *Network) reply(ctx context.Context, p peer.ID, req []byte, w *bufio.Writer) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	timeout := time.AfterFunc(answerTimeout, cancel)
	defer timeout.Stop()

	var writeErr error
	flushed := time.Now()
	err := n.deps.Answerer.Answer(ctx, p, req, func(b []byte) error {
		timeout.Reset(answerTimeout)
		if b == nil {
			writeErr = w.Flush()
			flushed = time.Now()
			return writeErr
		}
		if len(b) == 0 || len(b) > maxAskFrame {
			return fmt.Errorf("reply of %d bytes: %w", len(b), wire.ErrTooLarge)
		}

		writeErr = wire.WriteFrame(w, b)
		if writeErr == nil && time.Since(flushed) > flushInterval {
			writeErr = w.Flush()
			flushed = time.Now()
		}
		return writeErr
	})
	if writeErr != nil {
		return writeErr
	}

	text := ""
	if err != nil {
		text = err.Error()
		text = text[:min(len(text), 1000)]
	}
	if err := w.WriteByte(0); err != nil {
		return err
	}
	return wire.WriteFrame(w, []byte(text))
}

// rpcProtocol carries HTTP/1.1 connections from a linked cluster to the IPFS proxy of a member.
const rpcProtocol protocol.ID = "/pinfold/rpc/1"

func (n *Network) dialProtocol(ctx context.Context, p peer.ID, proto protocol.ID) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(network.WithNoDial(ctx, noDial), openTimeout)
	defer cancel()
	return dialStream(ctx, n.host, p, proto)
}

func dialStream(ctx context.Context, h host.Host, p peer.ID, proto protocol.ID) (net.Conn, error) {
	c, err := gostream.Dial(ctx, h, p, proto)
	if err != nil {
		return nil, err
	}
	return &streamConn{Conn: c}, nil
}

// streamConn is a connection over libp2p whose Close never waits for the other peer.
type streamConn struct {
	net.Conn
	answered atomic.Bool // true after the other peer has sent data
}

func (c *streamConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.answered.Store(true)
	}
	return n, err
}

// Close closes the connection. It resets the stream if the other peer has not sent
// anything yet, because go-libp2p v0.55.0 would wait for an answer.
func (c *streamConn) Close() error {
	if s, ok := c.Conn.(interface{ Reset() error }); ok && !c.answered.Load() {
		return s.Reset()
	}
	return c.Conn.Close()
}

// ListenProxy returns a listener for connections that linked clusters open with
// Link.Dial. The remote address of a connection is the peer's ID. Only one listener may
// be open at a time.
func (n *Network) ListenProxy() net.Listener {
	return n.listenProtocol(rpcProtocol, n.gater.HasLink)
}

func (n *Network) listenProtocol(proto protocol.ID, allowed func(peer.ID) bool) net.Listener {
	l, err := gostream.Listen(restrictedHost{n.host, allowed}, proto)
	if err != nil {
		panic(err) // cannot happen, because Listen returns an error only for invalid options
	}
	return l
}

// restrictedHost wraps a libp2p host. It exchanges data only with allowed peers.
type restrictedHost struct {
	host.Host
	allowed func(peer.ID) bool
}

func (h restrictedHost) NewStream(ctx context.Context, p peer.ID, pids ...protocol.ID) (network.Stream, error) {
	if !h.allowed(p) {
		return nil, errNotMember
	}
	return h.Host.NewStream(ctx, p, pids...)
}

func (h restrictedHost) SetStreamHandler(pid protocol.ID, handle network.StreamHandler) {
	h.Host.SetStreamHandler(pid, func(s network.Stream) {
		if !h.allowed(s.Conn().RemotePeer()) {
			_ = s.Reset()
			return
		}
		handle(s)
	})
}
