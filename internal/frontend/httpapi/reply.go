package httpapi

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"iter"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/pinset"
)

// fail responds with an error. It does nothing if the handler has already begun to respond.
func (c *call) fail(err error) {
	if c.code != 0 {
		return
	}
	status := 0
	special, isSpecial := errors.AsType[*httpserver.StatusError](err)
	tooLarge, isTooLarge := errors.AsType[*http.MaxBytesError](err)
	switch {
	case isSpecial:
		status = special.Status
	case isTooLarge:
		status = http.StatusRequestEntityTooLarge
		err = pinset.Invalid("the body is larger than %d bytes", tooLarge.Limit)
	case c.isForeign && errors.Is(err, pinset.ErrNotPinned):
		err = errNotInPinset
	}

	p := api.NewProblem(c.explainShutdown(err), status)
	if c.onlyStatus {
		_ = c.raw(p.Status, nil)
		return
	}
	if p.Status == http.StatusUnauthorized && c.r.Header.Get("Sec-Fetch-Site") == "" { // do not send this header to browsers, because they would ask for a user name and a password
		c.w.Header()["Www-Authenticate"] = []string{`Bearer realm="pinfold"`, `Basic realm="pinfold", charset="UTF-8"`}
	}

	body, _ := json.Marshal(p) // cannot fail, because a problem contains only strings and numbers
	c.w.Header().Set("Content-Type", "application/problem+json")
	_ = c.raw(p.Status, append(body, '\n'))
}

// explainShutdown replaces the error of a cancelled request. Unless the client has left, and so
// reads no answer, only the shutdown of the peer cancels a request.
func (c *call) explainShutdown(err error) error {
	if c.ctx().Err() == nil || !errors.Is(err, context.Canceled) || pinset.KindOf(err) != pinset.KindInternal {
		return err
	}
	return pinset.Errorf(pinset.KindUnavailable, "pinfold was stopped before it had finished").
		WithHint("check that it runs again (%s), then repeat the command", pinset.DoHealth)
}

// raw writes a complete response. Write errors only mean that the client has disconnected.
func (c *call) raw(status int, body []byte) error {
	c.code = status
	c.w.Header()["Content-Length"] = []string{strconv.Itoa(len(body))}
	c.w.WriteHeader(status)
	_, _ = c.w.Write(body)
	return nil
}

// json responds with a value. If err is set, it sends nothing, and returns err.
func (c *call) json(v any, err error) error {
	if err != nil {
		return err
	}
	body, err := api.Marshal(v)
	if err != nil {
		return pinset.Wrap(pinset.KindInternal, err, "encode the response")
	}
	c.w.Header().Set("Content-Type", "application/json")
	return c.raw(http.StatusOK, append(body, '\n'))
}

// done responds without a body, unless err is set.
func (c *call) done(err error) error {
	if err != nil {
		return err
	}
	c.code = http.StatusNoContent
	c.w.WriteHeader(c.code)
	return nil
}

// body decodes a JSON body, which must be small unless its type has a limit of its own. Unknown fields are errors.
func (c *call) body(into any) {
	if kind, _, _ := strings.Cut(c.r.Header.Get("Content-Type"), ";"); strings.TrimSpace(kind) != "application/json" {
		c.params.fail(&httpserver.StatusError{Status: http.StatusUnsupportedMediaType, Err: pinset.Invalid("Content-Type %q: want application/json", kind)})
	}
	limit := int64(maxBody)
	if large, ok := into.(interface{ MaxJSONBytes() int64 }); ok {
		limit = large.MaxJSONBytes()
	}

	d := json.NewDecoder(http.MaxBytesReader(c.w, c.r.Body, limit))
	d.DisallowUnknownFields()
	if err := d.Decode(into); err != nil {
		c.params.fail(pinset.Wrap(pinset.KindInvalid, err, "read the request body"))
	}
	if _, err := d.Token(); err != io.EOF {
		c.params.fail(pinset.Invalid("the request body contains more than one JSON value"))
	}
	c.setBodyDeadline(time.Time{}) // remove the deadline after the body was read
}

// stream is a response that consists of lines. The caller must call end.
type stream struct {
	*httpserver.LineWriter
	c *call
}

func (c *call) stream(contentType string) stream {
	return stream{httpserver.NewLineWriter(c.w, c.r, func() {
		h := c.w.Header()
		h.Set("Content-Type", contentType)
		h.Set("Trailer", api.TrailerError+", "+api.TrailerProblem+", "+api.TrailerCursor)
		c.code = http.StatusOK
		c.w.WriteHeader(http.StatusOK)
	}), c}
}

// end completes the response. If no line was sent yet, the caller can still respond to an error with
// an HTTP status. For later errors, see httpserver.ReadsTrailers.
func (st stream) end(err error) {
	c := st.c
	st.End(err == nil)
	switch {
	case c.code == 0:
	case err == nil || httpserver.ReadsTrailers(c.r) || c.isClusterCtlAdd():
		c.setTrailer(err)
	default:
		line := appendJSON(nil, api.NewProblem(c.explainShutdown(err), 0))
		httpserver.BreakOff(c.w, c.r, append(line, '\n'))
	}
}

func (c *call) setTrailer(err error) {
	h := c.w.Header()
	if err == nil {
		h.Set(api.TrailerError, "")
		return
	}
	err = c.explainShutdown(err)
	problem, _ := json.Marshal(api.NewProblem(err, 0))
	h.Set(api.TrailerError, oneLine(pinset.Message(err)))
	h.Set(api.TrailerProblem, oneLine(string(problem)))
}

// oneLine makes a text fit into an HTTP header.
func oneLine(s string) string {
	return strings.Map(func(r rune) rune {
		if r < ' ' || r == 0x7f {
			return ' '
		}
		return r
	}, s)
}

// lines responds with one line for each element. If the first element is an error, the
// response is problem JSON. If there are no elements, the status is 204, as in ipfs-cluster.
func lines[T any](c *call, seq iter.Seq2[T, error], write func([]byte, T) []byte) error {
	st := c.stream("application/json")
	empty := true
	for v, err := range seq {
		if err == nil {
			empty = false
			err = st.Append(func(b []byte) []byte { return append(write(b, v), '\n') })
		}
		if err != nil {
			st.end(err)
			return err
		}
	}

	if empty {
		return c.done(nil)
	}
	st.end(nil)
	return nil
}

// jsonLines converts each element, and responds with one line of JSON for it.
func jsonLines[T, O any](c *call, seq iter.Seq2[T, error], form func(T) O) error {
	return lines(c, seq, func(b []byte, v T) []byte { return appendJSON(b, form(v)) })
}

func appendJSON[T any](b []byte, v T) []byte {
	line, _ := api.Marshal(v) // cannot fail, because JSON supports all values of the API
	return append(b, line...)
}
