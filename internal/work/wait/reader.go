package wait

import (
	"context"
	"io"
	"sync"
)

// Reader returns a reader that fails with the error of ctx as soon as ctx ends, even if r is silent.
// Go cannot interrupt a read, so the last one may go on in the background, and its data is dropped.
func Reader(ctx context.Context, r io.Reader) io.Reader { return &reader{ctx: ctx, r: r} }

type reader struct {
	ctx context.Context
	r   io.Reader
	buf []byte // a read that goes on in the background must not write into the caller's slice
}

func (r *reader) Read(p []byte) (int, error) {
	if err := r.ctx.Err(); err != nil {
		return 0, err
	}
	if len(r.buf) < len(p) {
		r.buf = make([]byte, len(p))
	}

	var n int
	buf := r.buf[:len(p)]
	done := make(chan error, 1)
	go func() {
		var err error
		n, err = r.r.Read(buf)
		done <- err
	}()

	select {
	case err := <-done:
		return copy(p, buf[:n]), err
	case <-r.ctx.Done():
		return 0, r.ctx.Err()
	}
}

// WriteTo copies in one goroutine, because handing over each piece takes longer than reading it from a file.
func (r *reader) WriteTo(w io.Writer) (n int64, err error) {
	out := &writer{ctx: r.ctx, w: w}
	done := make(chan error, 1)
	go func() {
		_, err := io.CopyBuffer(out, r.r, make([]byte, 256<<10))
		done <- err
	}()

	select {
	case err = <-done:
	case <-r.ctx.Done():
		err = r.ctx.Err()
	}

	out.mu.Lock()
	defer out.mu.Unlock()
	return out.written, err
}

// writer begins no write after its context has ended.
type writer struct {
	ctx     context.Context
	mu      sync.Mutex // held during a write
	w       io.Writer
	written int64
}

func (w *writer) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err := w.ctx.Err(); err != nil {
		return 0, err
	}

	n, err := w.w.Write(p)
	w.written += int64(n)
	return n, err
}
