// Package ask defines how members send each other requests, and answers that are streams of
// frames. Receivers ignore unknown fields, so newer versions can add fields.
//
// Each package declares its own kinds of request, and registers their handlers with the Mux.
// Package members sends the requests, and package gossip transports them.
package ask

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"unicode"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/text/cbor"
	"github.com/pinfold/pinfold/pinset"
)

// Kind is the name of a request. In is the type of its arguments, and Out is the type of each
// frame of its answer.
//
// If In has a method Check() error, the handler gets only arguments that pass it. If *Out has
// a method Clean(), the sender and the receiver of a frame call it. It must make all texts
// safe to print; see Clean.
type Kind[In, Out any] string

// None stands for no arguments, or for an answer without content.
type None struct{}

// Item contains the arguments of a request about one CID.
type Item struct {
	CID cid.Cid `cbor:"c,omitempty"`
}

// Check returns an error if the CID is missing.
func (i Item) Check() error {
	if !i.CID.Defined() {
		return errors.New("the CID is missing")
	}
	return nil
}

// Items contains the arguments of a request about several CIDs.
type Items struct {
	CIDs []cid.Cid `cbor:"c,omitempty"`
}

// Check returns an error if a CID is missing, or if there are more than BatchStatuses.
func (i Items) Check() error {
	if len(i.CIDs) > BatchStatuses || slices.Contains(i.CIDs, cid.Undef) {
		return fmt.Errorf("want at most %d valid CIDs", BatchStatuses)
	}
	return nil
}

type request[In any] struct {
	Name string `cbor:"q"`
	Args In     `cbor:"a"`
}

// Request encodes a request of this kind.
func (k Kind[In, Out]) Request(args In) ([]byte, error) {
	return cbor.Marshal(request[In]{string(k), args})
}

// Frame decodes a frame of the answer.
func (k Kind[In, Out]) Frame(b []byte) (out Out, err error) {
	if err := cbor.Unmarshal(b, &out); err != nil {
		return *new(Out), fmt.Errorf("read answer: %w", err)
	}
	return cleaned(out), nil
}

func cleaned[Out any](frame Out) Out {
	if c, ok := any(&frame).(interface{ Clean() }); ok {
		c.Clean()
	}
	return frame
}

// Reply sends the frames of an answer. Its methods fail if the member has disconnected.
type Reply[Out any] struct{ yield func([]byte) error }

// Send sends a frame. It can stay in a buffer until Flush is called or the answer ends.
func (r Reply[Out]) Send(frame Out) error {
	b, err := cbor.Marshal(cleaned(frame))
	if err != nil {
		return err
	}
	return r.yield(b)
}

// Flush sends the frames in the buffer.
func (r Reply[Out]) Flush() error { return r.yield(nil) }

// Mux passes each request to the handler for its name. The zero value has no handlers. A Mux
// is safe for concurrent use, so the network may run before all handlers are registered.
type Mux struct {
	handlers sync.Map // maps the name of each request to its handler
}

type handler func(ctx context.Context, from peer.ID, raw []byte, yield func([]byte) error) error

// Handle registers the handler of a request whose answer is a single frame.
func (m *Mux) Handle[In, Out any](k Kind[In, Out], answer func(ctx context.Context, from peer.ID, args In) (Out, error)) {
	m.HandleStream(k, func(ctx context.Context, from peer.ID, args In, r Reply[Out]) error {
		out, err := answer(ctx, from, args)
		if err != nil {
			return err
		}
		return r.Send(out)
	})
}

// HandleStream registers the handler of a request whose answer has any number of frames. It
// panics if the name already has a handler.
func (m *Mux) HandleStream[In, Out any](k Kind[In, Out], answer func(ctx context.Context, from peer.ID, args In, r Reply[Out]) error) {
	var h handler = func(ctx context.Context, from peer.ID, raw []byte, yield func([]byte) error) error {
		var r request[In]
		err := cbor.Unmarshal(raw, &r)
		if c, ok := any(r.Args).(interface{ Check() error }); ok && err == nil {
			err = c.Check()
		}
		if err != nil {
			return fmt.Errorf("read request %s: %w", k, err)
		}
		return answer(ctx, from, r.Args, Reply[Out]{yield})
	}
	if _, exists := m.handlers.LoadOrStore(string(k), h); exists {
		panic("ask: two handlers for the request " + string(k))
	}
}

// Answer answers a request of another member. It calls yield with each frame, and with nil
// to flush.
func (m *Mux) Answer(ctx context.Context, from peer.ID, raw []byte, yield func([]byte) error) error {
	var r request[None]
	if err := cbor.Unmarshal(raw, &r); err != nil {
		return fmt.Errorf("read request: %w", err)
	}
	h, ok := m.handlers.Load(r.Name)
	if !ok {
		return pinset.Errorf(pinset.KindUnavailable, "unknown request %q: pinfold is still starting, or has an older version of pinfold", Clean(r.Name))
	}
	return h.(handler)(ctx, from, raw, yield)
}

const maxText = 500 // maximum length of a text in bytes

// Clean shortens a text, and replaces control characters and invalid UTF-8.
func Clean(s string) string {
	s = strings.Map(func(r rune) rune {
		if unicode.IsControl(r) || r == '\u2028' || r == '\u2029' {
			return ' '
		}
		return r
	}, strings.ToValidUTF8(s, "?"))
	if len(s) > maxText {
		s = strings.ToValidUTF8(s[:maxText], "")
	}
	return s
}
