package httpproxy

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/pinset"
)

func (c *call) forward() error {
	r, err := c.send(c.query(), false)
	if err != nil {
		return err
	}
	return c.relay(r)
}

// activeCommands answers diag/cmds. Only an admin sees the arguments and options of other
// clients' commands, because they can contain secrets, as in `ipfs pin remote service add`.
func (c *call) activeCommands() error {
	if c.grant.Has(pinset.ScopeAdmin) {
		return c.forward()
	}
	var all []struct {
		StartTime, EndTime time.Time
		Active             bool
		Command            string
		ID                 int
	}
	if err := c.askKubo(c.cmd.name, nil, &all); err != nil {
		return err
	}
	return c.writeJSON(all)
}

// query returns the query parameters for Kubo, with the arguments from the URL's path.
func (c *call) query() url.Values {
	q, _ := url.ParseQuery(c.request.URL.RawQuery) // ignore the error, because Kubo ignores malformed parameters too
	if len(c.args) > 0 {
		q["arg"] = c.args
	}
	q.Del("pinfold-wait")
	q.Del(splitOption)
	return q
}

// send forwards the request to Kubo. If pinned is true, uploaded data counts towards the
// disk quota as part of a pin, and otherwise as unpinned data.
func (c *call) send(query url.Values, pinned bool) (*http.Response, error) {
	var body io.Reader
	if c.request.Body != nil && c.request.Body != http.NoBody {
		body = c.body
	}
	return c.sendBody(query, body, c.request.Header.Get("Content-Type"), pinned)
}

func (c *call) sendBody(query url.Values, body io.Reader, contentType string, pinned bool) (*http.Response, error) {
	h := http.Header{}
	if contentType != "" {
		h.Set("Content-Type", contentType)
	}
	return c.s.deps.Kubo.Forward(c.ctx, c.cmd.name, query.Encode(), h, body, pinned)
}

func (c *call) relay(r *http.Response) error {
	defer r.Body.Close()
	h := c.header()
	for _, name := range []string{"Content-Type", "Content-Length", "X-Stream-Output", "X-Chunked-Output", "X-Content-Length", "X-Content-Type-Options",
		"Content-Disposition", "Allow", "Access-Control-Allow-Headers", "Access-Control-Expose-Headers", "Suborigin", "X-Ipfs-Path"} {
		if v := r.Header[name]; len(v) > 0 {
			h[name] = v
		}
	}

	if len(r.Trailer) > 0 {
		h["Trailer"] = []string{errorTrailer}
	}
	c.writeHeader(r.StatusCode)
	if _, err := io.Copy(flushWriter{c}, r.Body); err != nil {
		return responseError(err)
	}
	if text := r.Trailer.Get(errorTrailer); text != "" {
		c.abort(text)
	}
	return nil
}

func (c *call) askKubo(command string, query url.Values, v any) error {
	r, err := c.s.deps.Kubo.Forward(c.ctx, command, query.Encode(), nil, nil, false)
	if err != nil {
		return err
	}
	text, err := readResponse(r)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, v)
}

func readResponse(r *http.Response) ([]byte, error) {
	defer r.Body.Close()
	text, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, responseError(err)
	}
	if r.StatusCode != http.StatusOK {
		var m struct{ Message string }
		if json.Unmarshal(text, &m) != nil {
			m.Message = strings.TrimSpace(string(text))
		}
		return nil, &httpserver.StatusError{Status: r.StatusCode, Err: errors.New(m.Message)}
	}
	if failed := r.Trailer.Get(errorTrailer); failed != "" {
		return nil, errors.New(failed)
	}
	return text, nil
}

func responseError(err error) error {
	if pinset.KindOf(err) == pinset.KindRefused { // the disk quota has no space for the client's data
		return err
	}
	return pinset.Wrap(pinset.KindUnavailable, err, "read the IPFS node's response")
}
