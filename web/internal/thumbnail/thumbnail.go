// Package thumbnail makes small, upright copies of pictures that anybody may have written.
//
// It reads JPEG, PNG, GIF, WebP and BMP. It works out from the header how much memory a picture
// needs, and refuses it before that memory is allocated. All pictures that are decoded at the same
// time share one budget. Thumbnails are kept in memory only.
package thumbnail

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"image"
	_ "image/gif"
	"image/jpeg"
	_ "image/png"
	"io"
	"math"
	"runtime"
	"sync"

	"github.com/hashicorp/golang-lru/v2/simplelru"
	_ "golang.org/x/image/bmp"
	"golang.org/x/image/draw"
	_ "golang.org/x/image/webp"
	"golang.org/x/sync/semaphore"
)

// Side is the width and height of a thumbnail in pixels. Smaller pictures are not enlarged.
const Side = 320

const (
	maxMemory  = 192 << 20 // bytes for all pictures that are decoded at the same time
	maxFile    = 256 << 20 // size of the largest file, in bytes
	maxScans   = 100       // each scan of a progressive JPEG passes over all pixels; usual files have 10
	entryBytes = 200       // memory that an entry of the cache needs besides its data

	// A picture may need freeMemory bytes, and maxGrowth more for each byte of its file. Only a
	// file that was built to do harm grows more.
	freeMemory = 48 << 20
	maxGrowth  = 100
)

// ErrUnusable means that a file is broken, too large, or no picture in a known format.
var ErrUnusable = errors.New("not a usable picture")

// Maker makes and caches thumbnails. It is safe for concurrent use.
type Maker struct {
	workers, memory *semaphore.Weighted

	mu          sync.Mutex
	cache       *simplelru.LRU[string, []byte] // nil stands for an unusable file
	used, limit int                            // size of the cache in bytes
}

// NewMaker returns a Maker whose cache holds at most the given number of bytes.
func NewMaker(cacheBytes int) *Maker {
	m := &Maker{limit: cacheBytes, memory: semaphore.NewWeighted(maxMemory), workers: semaphore.NewWeighted(int64(min(runtime.GOMAXPROCS(0), 4)))}
	m.cache, _ = simplelru.NewLRU(math.MaxInt, func(_ string, data []byte) { m.used -= len(data) + entryBytes }) // fails only for a size below 1
	return m
}

// File is a file from which a thumbnail is made.
type File struct {
	Key  string // the same for files with the same content, and only for those
	Size uint64 // in bytes
	Open func() (io.ReadCloser, error)
}

// Get returns the middle of a picture as a square JPEG. The caller must not change it. An error
// other than ErrUnusable comes from ctx or from reading the file, so another call may succeed.
func (m *Maker) Get(ctx context.Context, f File) ([]byte, error) {
	data, known := m.cached(f.Key)
	if !known {
		if err := m.workers.Acquire(ctx, 1); err != nil {
			return nil, err
		}
		defer m.workers.Release(1)
		data, known = m.cached(f.Key)
	}
	if !known {
		var err error
		if data, err = m.make(ctx, f); err != nil && !errors.Is(err, ErrUnusable) {
			return nil, err
		}
		m.remember(f.Key, data)
	}
	if data == nil {
		return nil, ErrUnusable
	}
	return data, nil
}

func (m *Maker) cached(key string) ([]byte, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.cache.Get(key)
}

func (m *Maker) remember(key string, data []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.cache.Remove(key)
	m.cache.Add(key, data)
	for m.used += len(data) + entryBytes; m.used > m.limit; {
		m.cache.RemoveOldest()
	}
}

func (m *Maker) make(ctx context.Context, f File) (_ []byte, err error) {
	if f.Size > maxFile {
		return nil, ErrUnusable
	}
	file, err := f.Open()
	if err != nil {
		return nil, err
	}
	defer file.Close()
	in := &source{ctx: ctx, r: io.LimitReader(file, maxFile)}
	h, err := readHeader(in)
	if err != nil {
		return nil, err
	}
	memory := h.memory()
	if memory > min(maxMemory, freeMemory+maxGrowth*int64(f.Size)) {
		return nil, ErrUnusable
	}
	if err := m.memory.Acquire(ctx, memory); err != nil {
		return nil, err
	}
	defer m.memory.Release(memory)
	defer func() {
		if p := recover(); p != nil { // a fault in a decoder
			err = fmt.Errorf("%w: %v", ErrUnusable, p)
		}
	}()
	whole := io.MultiReader(bytes.NewReader(h.raw), in)
	if h.format == "jpeg" {
		whole = &scanLimit{r: whole, skip: len(h.raw)}
	}
	picture, _, err := image.Decode(whole)
	if err != nil {
		return nil, in.explain(err)
	}
	var out bytes.Buffer
	err = jpeg.Encode(&out, upright(shrink(picture), h.orientation), &jpeg.Options{Quality: 80})
	return bytes.Clone(out.Bytes()), err
}

// source remembers whether reading has failed, because decoders do not tell that from a broken file.
type source struct {
	ctx context.Context
	r   io.Reader
	err error
}

func (s *source) Read(p []byte) (int, error) {
	if s.err = errors.Join(s.err, s.ctx.Err()); s.err != nil {
		return 0, s.err
	}
	n, err := s.r.Read(p)
	if err != io.EOF {
		s.err = err
	}
	return n, err
}

// explain returns the cause of a decoder's error.
func (s *source) explain(err error) error {
	if s.err != nil {
		return s.err
	}
	return fmt.Errorf("%w: %v", ErrUnusable, err)
}

// scanLimit fails after maxScans scans of a JPEG file.
type scanLimit struct {
	r     io.Reader
	skip  int // number of bytes at the beginning that do not count
	scans int
	last  byte
}

func (s *scanLimit) Read(p []byte) (int, error) {
	n, err := s.r.Read(p)
	skipped := min(n, s.skip)
	s.skip -= skipped
	for _, b := range p[skipped:n] {
		if s.last == 0xff && b == startOfScan {
			s.scans++
		}
		s.last = b
	}
	if s.scans > maxScans {
		return 0, errors.New("too many scans")
	}
	return n, err
}

// shrink returns the square in the middle of a picture, on white.
func shrink(picture image.Image) *image.RGBA {
	size := picture.Bounds().Size()
	side := min(size.X, size.Y)
	square := image.Rect(0, 0, side, side).Add(picture.Bounds().Min).Add(size.Sub(image.Pt(side, side)).Div(2))
	if side > 3*Side { // the exact method alone would take longer than decoding
		rough := image.NewRGBA(image.Rect(0, 0, 3*Side, 3*Side))
		draw.ApproxBiLinear.Scale(rough, rough.Rect, picture, square, draw.Src, nil)
		picture, square = rough, rough.Rect
	}
	out := image.NewRGBA(image.Rect(0, 0, min(side, Side), min(side, Side)))
	draw.Draw(out, out.Rect, image.White, image.Point{}, draw.Src)
	draw.BiLinear.Scale(out, out.Rect, picture, square, draw.Over, nil)
	return out
}

// upright turns and mirrors a square as an EXIF orientation from 1 to 8 demands.
func upright(square *image.RGBA, orientation int) *image.RGBA {
	if orientation < 2 || orientation > 8 {
		return square
	}
	out, last := image.NewRGBA(square.Rect), square.Rect.Dx()-1
	for y := range last + 1 {
		for x := range last + 1 {
			from := [...]image.Point{2: {last - x, y}, 3: {last - x, last - y}, 4: {x, last - y}, 5: {y, x}, 6: {y, last - x}, 7: {last - y, last - x}, 8: {last - y, x}}[orientation]
			out.SetRGBA(x, y, square.RGBAAt(from.X, from.Y))
		}
	}
	return out
}
