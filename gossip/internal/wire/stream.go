package wire

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/libp2p/go-libp2p/core/network"
)

// A stream of blocks transfers deltas, or pieces of a snapshot. Each block is a frame.
// After the last block come an empty frame and a zero byte. The whole stream is
// compressed with zstd as one unit, because many strings occur in several blocks.

const (
	window     = 512 << 10 // size of the zstd window in bytes, which is also the memory that the receiver needs
	flushEvery = 256 << 10 // number of bytes between two flushes; a broken connection loses at most this much data
)

// NewBlockWriter returns a BlockWriter that writes to w.
func NewBlockWriter(w io.Writer) (*BlockWriter, error) {
	e, err := zstd.NewWriter(w, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedFastest),
		zstd.WithWindowSize(window), zstd.WithLowerEncoderMem(true))
	if err != nil {
		return nil, fmt.Errorf("create encoder: %w", err)
	}
	return &BlockWriter{enc: e}, nil
}

// NewBlockReader returns a BlockReader that reads from r.
func NewBlockReader(r io.Reader) (*BlockReader, error) {
	d, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(window), zstd.WithDecoderLowmem(true))
	if err != nil {
		return nil, fmt.Errorf("create decoder: %w", err)
	}
	return &BlockReader{r: bufio.NewReaderSize(d, 64<<10)}, nil
}

// BlockWriter writes blocks to a zstd stream.
type BlockWriter struct {
	enc       *zstd.Encoder
	unflushed int // how many bytes were written since the last flush
}

// Write adds one block to the stream. The block can stay in a buffer until End is called.
func (w *BlockWriter) Write(raw []byte) error {
	if len(raw) == 0 || len(raw) > MaxBlock {
		return fmt.Errorf("send block: %w: %d bytes", ErrTooLarge, len(raw))
	}
	var head [binary.MaxVarintLen64]byte
	if _, err := w.enc.Write(head[:binary.PutUvarint(head[:], uint64(len(raw)))]); err != nil {
		return err
	}
	if _, err := w.enc.Write(raw); err != nil {
		return err
	}

	w.unflushed += len(raw)
	if w.unflushed < flushEvery {
		return nil
	}

	w.unflushed = 0
	return w.enc.Flush()
}

// End marks the end of the stream and sends the buffered blocks.
func (w *BlockWriter) End() error {
	if _, err := w.enc.Write([]byte{0, 0}); err != nil {
		return err
	}
	return w.enc.Close()
}

// BlockReader reads the stream of a BlockWriter.
type BlockReader struct {
	r   *bufio.Reader
	end error // io.EOF or the error that ended the stream
}

// Next returns the next block, or io.EOF after the last one.
func (r *BlockReader) Next() ([]byte, error) {
	if r.end != nil {
		return nil, r.end
	}
	raw, err := ReadFrame(r.r, MaxBlock)
	if err == nil && len(raw) > 0 {
		return raw, nil
	}
	if err == nil {
		_, err = r.r.ReadByte()
	}
	if err == nil {
		r.end = io.EOF
		return nil, io.EOF
	}

	r.end = cutOff(err) // a complete stream ends with a zero byte, so even io.EOF is an error here
	if !errors.Is(r.end, ErrForm) && !errors.Is(r.end, ErrTooLarge) && !errors.Is(r.end, ErrCutOff) {
		r.end = fmt.Errorf("%w: %v", ErrForm, err) // the decoder has found invalid data
	}
	return nil, r.end
}

// Timeout is how long a read or write of a TimedStream may go without a byte.
const Timeout = 30 * time.Second

// writeSize is the maximum number of bytes that TimedStream writes with one deadline.
const writeSize = 16 << 10

// TimedStream is a stream in which each single read and write has a deadline. Errors of
// Read wrap ErrCutOff, except io.EOF.
type TimedStream struct{ network.Stream }

func (s TimedStream) Read(b []byte) (n int, err error) {
	if err = s.SetReadDeadline(time.Now().Add(Timeout)); err == nil {
		n, err = s.Stream.Read(b)
	}
	if err != nil && !errors.Is(err, io.EOF) {
		err = fmt.Errorf("%w: %w", ErrCutOff, err)
	}
	return n, err
}

func (s TimedStream) Write(b []byte) (n int, err error) {
	for err == nil && n < len(b) {
		if err = s.SetWriteDeadline(time.Now().Add(Timeout)); err != nil {
			break
		}
		var m int
		m, err = s.Stream.Write(b[n:min(n+writeSize, len(b))])
		n += m
		if m > 0 && os.IsTimeout(err) { // the line is slow, and not silent
			err = nil
		}
	}
	return n, err
}
