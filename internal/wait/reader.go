package wait

import (
	"context"
	"io"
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
