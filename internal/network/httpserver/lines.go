package httpserver

import (
	"cmp"
	"net/http"
	"sync"
	"time"
)

const (
	flushSize  = 64 << 10             // number of bytes at which a LineWriter sends its buffer at once
	flushDelay = 5 * time.Millisecond // maximum time for which a line stays in the buffer
)

// LineWriter writes a response that consists of many lines. It collects lines for a few
// milliseconds, because this is faster. It is safe for concurrent use.
type LineWriter struct {
	w     http.ResponseWriter
	r     *http.Request
	begin func()

	mu    sync.Mutex // protects the fields below
	buf   []byte
	timer *time.Timer // sends the buffer; nil if the buffer is empty
	begun bool
	ended bool
	err   error // first error that occurred while writing
}

// NewLineWriter returns a LineWriter that calls begin before it sends the first line.
// begin must send the headers.
func NewLineWriter(w http.ResponseWriter, r *http.Request, begin func()) *LineWriter {
	return &LineWriter{w: w, r: r, begin: begin}
}

// Append lets a function append a line to the buffer. It returns an error if the client
// has disconnected.
func (l *LineWriter) Append(line func([]byte) []byte) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.buf = line(l.buf)
	if len(l.buf) >= flushSize {
		l.flush()
	} else if l.timer == nil {
		l.timer = time.AfterFunc(flushDelay, func() {
			l.mu.Lock()
			defer l.mu.Unlock()
			if !l.ended {
				l.flush()
			}
		})
	}
	return l.err
}

// flush sends the lines that Append has collected. l.mu must be held.
func (l *LineWriter) flush() {
	if l.timer != nil {
		l.timer.Stop()
		l.timer = nil
	}
	if l.err = cmp.Or(l.err, l.r.Context().Err()); l.err == nil && len(l.buf) > 0 {
		l.start()
		if _, l.err = l.w.Write(l.buf); l.err == nil {
			l.err = http.NewResponseController(l.w).Flush()
		}
	}
	l.buf = l.buf[:0]
}

func (l *LineWriter) start() {
	if !l.begun {
		l.begun = true
		l.begin()
	}
}

// End sends the remaining lines. It sends a response without lines only if evenEmpty is
// true.
func (l *LineWriter) End(evenEmpty bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.flush()
	if evenEmpty {
		l.start()
	}
	l.ended = true
}
