package httpproxy

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"

	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/internal/network/kuborpc"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// Versions of Kubo and of its repository format that pinfold reports to clients.
const (
	kuboVersion = "0.43.2"
	repoVersion = "18"
)

// errorTrailer is the HTTP trailer for an error that occurred after the response had begun.
const errorTrailer = "X-Stream-Error"

// retryAfter is the time until a client whose quota is used up should try again, in seconds.
const retryAfter = "900"

const exposedHeaders = "X-Stream-Output, X-Chunked-Output, X-Content-Length"

func (c *call) writeError(err error) {
	status := statusOf(err)
	if c.status != 0 {
		if status != http.StatusInternalServerError {
			c.header().Set(http.TrailerPrefix+kuborpc.StatusTrailer, strconv.Itoa(status))
		}
		c.abort(errorText(err))
		return
	}

	if text, ok := errors.AsType[*textError](err); ok {
		c.status = text.status
		http.Error(c.w, text.text, text.status)
		return
	}

	switch status {
	case http.StatusUnauthorized:
		c.header()["Www-Authenticate"] = []string{`Bearer realm="pinfold"`, `Basic realm="pinfold", charset="UTF-8"`}
	case http.StatusTooManyRequests:
		c.header()["Retry-After"] = []string{retryAfter}
	}

	code := 0
	if status == http.StatusBadRequest {
		code = 1 // Kubo's code for errors that the client has caused
	}

	c.begin(status, "application/json")
	_, _ = c.w.Write(errorLine(errorText(err), code))
}

func errorLine(message string, code int) []byte {
	return encodeJSON(struct {
		Message string
		Code    int
		Type    string
	}{message, code, "error"})
}

// abort reports an error that occurred after the response had begun; see httpserver.ReadsTrailers.
func (c *call) abort(message string) {
	c.suspect()
	h := c.header()
	if httpserver.ReadsTrailers(c.request) {
		h.Set(errorTrailer, strings.NewReplacer("\n", " ", "\r", " ").Replace(message))
		return
	}

	c.s.log.Debug("response aborted", "path", c.request.URL.Path, "err", message)
	var line []byte
	if h.Get("X-Chunked-Output") != "" && strings.HasPrefix(h.Get("Content-Type"), "application/json") {
		line = errorLine(message, 0)
	}
	httpserver.BreakOff(c.w, c.request, line)
}

// suspect requests a check of the copies that a failed command has read, because the node may have
// lost a block.
func (c *call) suspect() {
	if c.cmd == nil || !readsData(c.cmd.name) || c.request.Context().Err() != nil {
		return
	}
	for _, arg := range c.args {
		c.s.deps.Cluster.Suspect(c.request.Context(), arg)
	}
}

// begin sends the status and the headers that all of Kubo's responses have.
func (c *call) begin(status int, contentType string) {
	h := c.header()
	h["Access-Control-Allow-Headers"] = []string{exposedHeaders}
	h["Access-Control-Expose-Headers"] = []string{exposedHeaders}
	h["Trailer"] = []string{errorTrailer}
	h["Content-Type"] = []string{contentType}
	c.writeHeader(status)
}

func (c *call) header() http.Header { return c.w.Header() }

func (c *call) writeHeader(status int) {
	c.status = status
	c.w.WriteHeader(status)
}

func encodeJSON(v any) []byte {
	var out bytes.Buffer
	_ = json.NewEncoder(&out).Encode(v) // cannot fail, because all messages consist of strings and numbers
	return out.Bytes()
}

func (c *call) writeJSON(v any) error {
	c.begin(http.StatusOK, "application/json")
	_, err := c.w.Write(encodeJSON(v))
	return err
}

// startBytes begins a response with binary data. The size is -1 if it is not known.
func (c *call) startBytes(contentType string, size int64) io.Writer {
	if size >= 0 {
		c.header()["X-Content-Length"] = []string{strconv.FormatInt(size, 10)}
	}
	c.header()["X-Stream-Output"] = []string{"1"}
	c.begin(http.StatusOK, contentType)
	return flushWriter{c}
}

type flushWriter struct{ c *call }

func (w flushWriter) Write(p []byte) (int, error) {
	n, err := w.c.w.Write(p)
	if err != nil {
		return n, err
	}
	return n, w.c.rc.Flush()
}

// writeAfterBody sends the given lines and the error. It reads the rest of the request
// body first, because some clients stop sending when the response begins.
func (c *call) writeAfterBody(lines []byte, err error) error {
	if err == nil {
		err = c.body.drain()
	}
	s := c.newStream()
	if len(lines) > 0 {
		_ = s.Append(func(b []byte) []byte { return append(b, lines...) }) // ignore the error, because it means that the client has disconnected
	}
	return s.end(err)
}

// stream is a response with many JSON objects, one per line. It begins when the first lines
// are sent, or when end is called.
type stream struct{ *httpserver.LineWriter }

func (c *call) newStream() *stream {
	return c.newObject("X-Chunked-Output")
}

// newObject returns a stream for a single JSON object, which the caller appends in parts.
func (c *call) newObject(headers ...string) *stream {
	return &stream{httpserver.NewLineWriter(c.w, c.request, func() {
		if c.status != 0 {
			return
		}
		for _, name := range headers {
			c.header()[name] = []string{"1"}
		}
		c.begin(http.StatusOK, "application/json")
	})}
}

func (s *stream) send(v any) error {
	return s.Append(func(b []byte) []byte { return append(b, encodeJSON(v)...) })
}

// end ends the response and returns err. If nothing was sent yet, the caller can still
// send an HTTP error.
func (s *stream) end(err error) error {
	s.End(err == nil)
	return err
}

// textError is an error that Kubo sends as plain text instead of JSON.
type textError struct {
	status int
	text   string
}

func (e *textError) Error() string { return e.text }

func badRequest(format string, args ...any) error {
	return &textError{http.StatusBadRequest, fmt.Sprintf(format, args...)}
}

// clientError returns an error with status 400 that Kubo sends as JSON.
func clientError(text string) error {
	return &httpserver.StatusError{Status: http.StatusBadRequest, Err: errors.New(text)}
}

// errorf returns an error with status 500, which Kubo uses for most errors.
func errorf(format string, args ...any) error {
	return &httpserver.StatusError{Status: http.StatusInternalServerError, Err: pinset.Invalid(format, args...)}
}

// statusOf returns the HTTP status for an error. It is 500 for most errors, as in Kubo.
// Errors that Kubo does not have, such as a missing permission, can have another status.
func statusOf(err error) int {
	if e, ok := errors.AsType[*httpserver.StatusError](err); ok {
		return e.Status
	}
	switch k := pinset.KindOf(err); k {
	case pinset.KindForbidden, pinset.KindUnauthorised, pinset.KindRefused, pinset.KindUnavailable:
		return pinset.HTTPStatus(err)
	}
	return http.StatusInternalServerError
}

func errorText(err error) string {
	if hint := pinset.HintOf(err); hint != "" {
		return err.Error() + " (" + hint + ")"
	}
	return err.Error()
}

// plain returns an error of the IPFS node as Kubo would report it, without the prefixes
// that pinfold has added. Errors of pinfold itself, such as a full disk, stay as they are.
func plain(err error) error {
	fromKubo, isFromKubo := errors.AsType[*ipfsclient.RPCError](err)
	missing, isMissing := errors.AsType[ipld.ErrNotFound](err)
	kind := pinset.KindOf(err)
	switch {
	case err == nil, pinset.HintOf(err) != "", statusOf(err) != http.StatusInternalServerError:
		return err
	case isFromKubo:
		if fromKubo.Command == "" { // the error comes from another cluster, and the prefix says from which one
			return err
		}
		return errors.New(fromKubo.Message)
	case errors.Is(err, context.DeadlineExceeded):
		return context.DeadlineExceeded
	case isMissing: // only a request with --offline does not wait for a missing block
		return fmt.Errorf("block was not found locally (offline): %w", missing)
	case kind != pinset.KindNotFound && kind != pinset.KindInvalid:
		return err
	}

	for {
		e, ok := errors.AsType[*pinset.Error](err)
		switch {
		case !ok:
			return err
		case e.Err == nil:
			return e
		}
		err = e.Err
	}
}
