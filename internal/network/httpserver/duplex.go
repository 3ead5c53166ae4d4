package httpserver

import (
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const drainTime = 200 * time.Millisecond // maximum time that Duplex.Close spends on reading

// Duplex reads the body of a request, and writes a response that can begin before the body has
// ended. Each read has a time limit, but the whole upload can take any time.
// The handler must call Close before it returns.
type Duplex struct {
	http.ResponseWriter
	rc       *http.ResponseController
	request  *http.Request // a handler that looks ahead replaces its Body
	complete atomic.Bool   // whether Read has reached the end of the body
	begun    atomic.Bool   // whether WriteHeader was called

	mu     sync.Mutex // keeps Read from extending the deadline that Close has set
	closed bool
}

// NewDuplex returns a Duplex that the handler uses instead of w and r.Body.
func NewDuplex(w http.ResponseWriter, r *http.Request) *Duplex {
	d := &Duplex{ResponseWriter: w, rc: http.NewResponseController(w), request: r}
	if r.Body == nil || r.Body == http.NoBody {
		d.complete.Store(true)
		return d
	}
	_ = d.rc.EnableFullDuplex()                         // fails only for a writer that has no connection
	_ = d.rc.SetReadDeadline(time.Now().Add(StallTime)) // limits how long a body can stay unread
	return d
}

// Unwrap lets http.ResponseController find the methods of the original writer.
func (d *Duplex) Unwrap() http.ResponseWriter { return d.ResponseWriter }

// Complete reports whether the body was read to its end.
func (d *Duplex) Complete() bool { return d.complete.Load() }

func (d *Duplex) Read(p []byte) (int, error) {
	if d.Complete() {
		return 0, io.EOF
	}
	d.mu.Lock()
	if d.closed {
		d.mu.Unlock()
		return 0, http.ErrBodyReadAfterClose
	}
	_ = d.rc.SetReadDeadline(time.Now().Add(StallTime)) // if the connection is closed, the read fails too
	d.mu.Unlock()

	n, err := d.request.Body.Read(p)
	if err == io.EOF {
		_ = d.rc.SetReadDeadline(time.Time{})
		d.complete.Store(true)
	}
	return n, err
}

// WriteHeader tells the client to stop sending if a part of the body is unread. It never does so
// with status 200: after "Connection: close", Node takes BreakOff for the end of a good response.
func (d *Duplex) WriteHeader(status int) {
	if status != http.StatusOK && !d.Complete() {
		d.Header().Set("Connection", "close")
	}
	d.begun.Store(true)
	d.ResponseWriter.WriteHeader(status)
}

// Close ends all reads. It briefly discards what the client is still sending, because the client could
// otherwise get a connection reset instead of the response. If the body has not ended by then, the
// connection is closed after the response, so that the rest is never read as a request.
func (d *Duplex) Close() {
	d.mu.Lock()
	d.closed = true
	d.mu.Unlock()
	if !d.Complete() && d.drain() != nil {
		closeAfterResponse(d.ResponseWriter)
	}
}

func (d *Duplex) drain() error {
	// The short deadline also ends a read that another goroutine has begun.
	if err := d.rc.SetReadDeadline(time.Now().Add(drainTime)); err != nil {
		return err
	}
	if d.begun.Load() {
		_ = d.rc.Flush() // some clients wait for the response before they send more
	}
	_, err := io.Copy(io.Discard, d.request.Body)
	return err
}

// closeAfterResponse makes net/http close the connection after the last chunk and the trailers. Once the
// headers are sent, the only way in Go 1.27 to ask for that is to exceed a MaxBytesReader of net/http's
// own writer.
func closeAfterResponse(w http.ResponseWriter) {
	if wrapper, ok := w.(interface{ Unwrap() http.ResponseWriter }); ok {
		closeAfterResponse(wrapper.Unwrap())
		return
	}
	_, _ = io.Copy(io.Discard, http.MaxBytesReader(w, io.NopCloser(strings.NewReader("x")), 0))
}
